"""The reports of a run, and the medians and ratios that follow from them."""

import dataclasses
import itertools
import statistics
from typing import Any

from loads import Case

Report = dict[str, Any]  # the line of JSON that a program prints


def medians(repetitions: list[Report]) -> Report:
    """Of each number that most repetitions have; of anything else, the first that is no number."""
    out = {}
    for key in repetitions[0]:
        values = [report.get(key) for report in repetitions]
        numbers = [v for v in values if isinstance(v, (int, float)) and not isinstance(v, bool)]
        others = [v for v in values if v not in numbers]
        out[key] = statistics.median(numbers) if len(numbers) > len(others) else others[0]
    return out


# The key of the histogram behind each p99; see FormatTail in bench/common/report.h.
TAILS = {"p99_us": "tail_us", "small_p99_us": "small_tail_us"}


def pooled_p99(repetitions: list[Report], key: str) -> float | None:
    """Over the calls of all repetitions. None if `key` is no p99, or if the reports have no histogram for it."""
    if key not in TAILS:
        return None
    pairs = (pair.split(":") for report in repetitions for pair in report.get(TAILS[key], "").split())
    buckets = sorted((float(micros), int(count)) for micros, count in pairs)
    sums = list(itertools.accumulate(count for _, count in buckets))
    return next((micros for (micros, _), seen in zip(buckets, sums) if 100 * seen >= 99 * sums[-1]), None)


def ratio(value: float | None, base: float | None) -> float | None:
    return value / base if value is not None and base else None


def per_call(report: Report, count: str) -> float | None:
    """Of the client and the server together."""
    client, server = report.get(f"client_{count}"), report.get(f"server_{count}")
    return None if client is None or server is None else ratio(client + server, report.get("requests"))


def add_derived(report: Report) -> Report:
    """Adds the figures for each call, and the payload of one direction in 10⁶ bytes."""
    requests, size = report.get("requests"), report.get("size")
    if not requests:
        return report
    derived = {f"{side}_cpu_us": ratio(report.get(f"{side}_cpu_s"), requests / 1e6) for side in ("client", "server")}
    derived["cpu_us"] = ratio(per_call(report, "cpu_s"), 1e-6)
    derived.update({f"{count}_per_call": per_call(report, count) for count in ("switches", "allocations")})
    derived["client_allocations_per_call"] = ratio(report.get("client_allocations"), requests)
    if size:
        derived["mb_per_s"] = report["rps"] * size / 1e6
        derived["mb_per_server_cpu_s"] = ratio(requests * size / 1e6, report.get("server_cpu_s"))
    return {**report, **{key: value for key, value in derived.items() if value is not None}}


@dataclasses.dataclass(frozen=True)
class Spread:
    """A value over the rounds."""

    median: float
    low: float
    high: float


def spread(values: list[float | None]) -> Spread | None:
    known = [value for value in values if value is not None]
    return Spread(statistics.median(known), min(known), max(known)) if known else None


@dataclasses.dataclass
class Run:
    machine: dict[str, Any]
    command: str
    duration: str
    notes: list[str]
    rounds: int = 0
    reports: dict[Case, list[Report]] = dataclasses.field(default_factory=dict)  # one for each round
    failures: dict[Case, str] = dataclasses.field(default_factory=dict)
    counts: dict[Case, Report] = dataclasses.field(default_factory=dict)  # from runs of their own

    def measured(self) -> list[Case]:
        return [case for case in self.reports if case not in self.failures]

    def median(self, case: Case) -> Report:
        """Empty if the case was not measured."""
        if case not in self.reports or case in self.failures:
            return {}
        figures = {key: pooled_p99(self.reports[case], key) or value
                   for key, value in medians(self.reports[case]).items() if key not in TAILS.values()}
        return {**figures, **self.counts.get(case, {})}

    def values(self, case: Case, key: str) -> list[float | None]:
        """One for each round, but only one in all for a count or a pooled p99."""
        if key in self.counts.get(case, {}):
            return [self.counts[case][key]]
        reports = [] if case in self.failures else self.reports.get(case, [])
        pooled = pooled_p99(reports, key)
        return [pooled] if pooled else [report.get(key) for report in reports]

    def ratio(self, case: Case, base: Case, key: str) -> Spread | None:
        """Each round gives one ratio, so that a slow phase of the machine affects both of its sides."""
        return spread(list(map(ratio, self.values(case, key), self.values(base, key))))
