"""Decides where a library is clearly worse than the reference, from their runs of one plan.

For each measure, the library's best run is compared with the reference's worst. Further runs can therefore only
clear a library.
"""

import dataclasses
from collections.abc import Iterator
from typing import NamedTuple

# A difference counts if it affects more than this share of a class.
SHARE = 0.02
# A difference in failures, losses or repetitions also counts above this number, however large the class is.
FEW = 10
LATENCY_FACTOR, LATENCY_SLACK_MICROS = 1.5, 5_000
HEAP_FACTOR, HEAP_SLACK_BYTES = 1.5, 16 << 20


@dataclasses.dataclass(frozen=True)
class Tally:
    """The result of one class of traffic. Latencies are in microseconds."""

    begun: int
    expected: int  # arrivals: one for each message and receiver
    completed: list[int]  # the latency of each operation that has succeeded, sorted
    arrived: dict[str, int]  # the latency of each first arrival, by message and receiver
    repeated: int
    errors: dict[str, int]  # by status code
    premature: int = 0  # operations that were OK before each receiver had the message; not in `completed`


@dataclasses.dataclass(frozen=True)
class Run:
    peak_heap: int
    classes: dict[str, Tally]


class Finding(NamedTuple):
    traffic_class: str  # empty for the whole run
    measure: str
    text: str


def more(tested: list[int], reference: list[int], total: int) -> str | None:
    """Compares counts of bad outcomes. The margin grows with the reference's count, but a total failure exceeds it."""
    best, worst = min(tested), max(reference)
    margin = min(FEW, SHARE * total) + max(0, min(worst, total - worst)) / 4
    return f"{best} of {total}, against {worst}" if best > worst + margin else None


def slower(tested: list[list[int]], reference: list[list[int]], total: int) -> str | None:
    """Compares the latencies rank by rank, and describes the largest difference.

    Failed operations rank last, so a late success is no worse than a failure. The reference's rank is higher by SHARE,
    so a few more operations that meet a fault are no finding.
    """
    best = [min(latencies) for latencies in zip(*tested)]
    worst = [max(latencies) for latencies in zip(*reference)]
    found = [(ours / (theirs + LATENCY_SLACK_MICROS), rank)
             for rank, (ours, theirs) in enumerate(zip(best, worst[int(SHARE * total):]))
             if ours > LATENCY_FACTOR * theirs + LATENCY_SLACK_MICROS]
    if not found:
        return None
    _, rank = max(found)
    return f"p{100 * (rank + 1) // total} is {best[rank] / 1000:.0f} ms, against {worst[rank] / 1000:.0f} ms"


def compare_class(tested: list[Tally], reference: list[Tally]) -> Iterator[tuple[str, str | None]]:
    begun, expected = reference[0].begun, reference[0].expected
    sides = tested, reference
    # A premature OK is a failure too, so a library that reports an error in its place is not worse.
    ours, theirs = ([tally.begun - len(tally.completed) for tally in side] for side in sides)
    if text := more(ours, theirs, begun):
        yield "failures", f"{text}; errors: {tested[0].errors}, against {reference[0].errors}"
    ours, theirs = ([tally.premature for tally in side] for side in sides)
    yield "premature OKs", more(ours, theirs, begun)
    ours, theirs = ([tally.expected - len(tally.arrived) for tally in side] for side in sides)
    yield "lost messages", more(ours, theirs, expected)
    ours, theirs = ([tally.repeated for tally in side] for side in sides)
    yield "repeated messages", more(ours, theirs, expected)
    yield "latency of completion", slower([tally.completed for tally in tested],
                                          [tally.completed for tally in reference], begun)
    # Compare only messages that arrived in every run. After an outage the latency depends on when a message was sent,
    # so a library that loses other messages would look slower.
    common = set.intersection(*(set(tally.arrived) for tally in tested + reference))
    latencies = [[sorted(tally.arrived[key] for key in common) for tally in side] for side in sides]
    yield "latency of arrival", slower(latencies[0], latencies[1], expected)


def findings(tested: list[Run], reference: list[Run]) -> list[Finding]:
    found = [Finding(name, measure, text) for name in reference[0].classes
             for measure, text in compare_class([run.classes[name] for run in tested],
                                                [run.classes[name] for run in reference]) if text]
    best, worst = min(run.peak_heap for run in tested), max(run.peak_heap for run in reference)
    if best > HEAP_FACTOR * worst + HEAP_SLACK_BYTES:
        found.append(Finding("", "peak heap", f"{best >> 20} MiB, against {worst >> 20} MiB"))
    return found
