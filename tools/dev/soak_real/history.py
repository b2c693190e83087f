"""Checks what the members of a soak run have printed. Each function returns the violations that it finds."""

import collections
from collections.abc import Iterable
from typing import NamedTuple


class Increment(NamedTuple):
    """An acknowledged increment of a counter, and the value that it returned."""
    counter: str
    began: float
    ended: float
    value: int


class Holding(NamedTuple):
    """The holder of `counter` with this epoch had a valid lease token at this time."""
    time: float
    counter: str
    epoch: int


class Disturbance(NamedTuple):
    hosts: frozenset[int]
    began: float
    ended: float


def lost_writes(increments: Iterable[Increment], final: dict[str, int]) -> list[str]:
    """Each increment must return a value of its own, above those acknowledged before it began."""
    by_counter = collections.defaultdict(list)
    for increment in increments:
        by_counter[increment.counter].append(increment)
    found = []
    for counter, done in by_counter.items():
        done.sort(key=lambda increment: increment.value)
        last_began = 0.0
        for earlier, increment in zip([None, *done], done):
            if earlier is not None and earlier.value == increment.value:
                found.append(f"{counter}: two increments returned {increment.value}")
            if increment.ended < last_began:
                found.append(f"{counter}: a smaller value was returned after {increment.value}")
            last_began = max(last_began, increment.began)
        if final.get(counter, -1) < done[-1].value:
            found.append(f"{counter}: ends at {final.get(counter)}, after {done[-1].value} was acknowledged")
    return found


def double_holders(holdings: Iterable[Holding]) -> list[str]:
    newest: dict[str, int] = {}
    found = []
    for time, counter, epoch in sorted(holdings):
        if epoch < newest.get(counter, 0):
            found.append(f"{counter}: epoch {epoch} was valid at {time:.3f}, after epoch {newest[counter]}")
        newest[counter] = max(epoch, newest.get(counter, 0))
    return found


def innocent_kills(kills: Iterable[tuple[int, float]], disturbances: list[Disturbance]) -> list[str]:
    """`kills` are hosts and times. A host may lose actors only while it is disturbed itself."""
    return [f"host {host} lost an actor at {time:.3f}" for host, time in kills
            if not any(host in one.hosts and one.began <= time <= one.ended for one in disturbances)]
