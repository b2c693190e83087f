"""The rule for the healthy classes of a workload.

The reference is the release that serves the whole workload best. That is one release for all classes, because releases
divide a link differently, and no library can give each class the most.

A class that succeeds to 99 % with that release succeeds to 98 % with the tested library. It also gets half the rate,
and at most three times the median latency plus 20 ms. Calls that are slow only while TCP recovers from an outage are
no miss, because their latency depends on which packets were lost.
"""

import math
from typing import NamedTuple

from run_results import Result, Results

References = dict[str, Results]  # by release

# A class that both libraries miss equally often has so many more misses in eight runs with a chance of about 1 %.
MARGIN = 5


class Miss(NamedTuple):
    reason: str  # "failures", "rate" or "latency"
    release: str  # that does better


def served(results: Results) -> set[int]:
    return {number for number, result in enumerate(results) if result.succeeds(99)}


def judged(references: References) -> set[int]:
    return served(references[best_release(references)])


def latency_limit(reference: Result) -> float:
    return 3 * reference.latency + 0.020


def best_release(references: References) -> str:
    """The release that serves most classes. Among equals, the product of their rates over their latencies decides."""
    def merit(release: str) -> tuple[int, float]:
        good = [references[release][number] for number in served(references[release])]
        return len(good), math.prod(result.rate / latency_limit(result) for result in good)

    return max(references, key=merit)


def find_miss(references: References, number: int, tested: Result) -> Miss | None:
    best = best_release(references)
    if number not in judged(references):
        return None
    if not tested.succeeds(98):
        return Miss("failures", best)
    if tested.rate < references[best][number].rate / 2:
        return Miss("rate", best)
    if min(tested.latency, tested.undisturbed_latency) > latency_limit(references[best][number]):
        return Miss("latency", best)
    return None


def misses(references: References, runs: list[Results]) -> dict[int, Miss]:
    """The classes that break the rule in every run, each with the miss of the last run."""
    found = {}
    for number, of_class in enumerate(zip(*runs)):
        *earlier, last = (find_miss(references, number, result) for result in of_class)
        if last and all(earlier):
            found[number] = last
    return found


def count_misses(references: References, number: int, like: Miss, runs: list[Results]) -> int:
    """The runs in which a class misses. If its miss was failures, a run that is only slow does not count."""
    found = (find_miss(references, number, run[number]) for run in runs)
    return sum(miss is not None and (miss.reason == "failures" or like.reason != "failures") for miss in found)


def is_far_worse(tested: Result, control: Result) -> bool:
    return (tested.success_share() < control.success_share() / 2 or tested.rate < control.rate / 2
            or control.success_share() > 0 and min(tested.latency, tested.undisturbed_latency) > latency_limit(control))


def does_worse(references: References, number: int, miss: Miss, tested: list[Results], controls: list[Results]) -> bool:
    """Compares equally many runs of a class that the release misses too.

    The tested library does worse if it misses far more often, or if each of its runs is far worse than each control.
    """
    ours, theirs = (count_misses(references, number, miss, runs) for runs in (tested, controls))
    return ours >= theirs + MARGIN or all(
        is_far_worse(run[number], control[number]) for run in tested for control in controls)
