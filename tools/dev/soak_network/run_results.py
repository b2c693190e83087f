"""The outcomes, rate and latency of each healthy class in a run."""

import collections
import dataclasses
import re
import statistics

from workloads import CallClass

OK = "OK"


@dataclasses.dataclass(frozen=True)
class Result:
    outcomes: dict[str, int]  # the number of calls by OK, or by the text of their error
    rate: float  # successful calls/s
    latency: float  # the median of the successful calls in seconds; 0 without any
    undisturbed_latency: float  # the same, without the calls that overlap an outage or the recovery from it

    def succeeds(self, percent: int) -> bool:
        return 100 * self.outcomes.get(OK, 0) >= percent * sum(self.outcomes.values()) > 0

    def success_share(self) -> float:
        return self.outcomes.get(OK, 0) / max(1, sum(self.outcomes.values()))

    def __str__(self) -> str:
        """Errors that differ only in their numbers are counted together."""
        similar = collections.defaultdict(list)
        for error in sorted(self.outcomes.keys() - {OK}):
            similar[re.sub(r"\d+", "", error)].append(error)
        failures = (f"{sum(self.outcomes[error] for error in errors)} x {errors[0]}" for errors in similar.values())
        return "; ".join([f"{self.outcomes.get(OK, 0)} of {sum(self.outcomes.values())} succeeded, "
                          f"{self.rate:.3g} calls/s, median {1000 * self.latency:.0f} ms", *failures])


Results = list[Result]


def parse(classes: tuple[CallClass, ...], lines: list[str], disturbance: tuple[float, float]) -> Results:
    """Reads the output of bench/network/main.cc. A class lasts as planned, or until its last success."""
    records = [line.split(" ", 3) for line in lines]
    results = []
    for number, calls in enumerate(classes):
        own = [record[1:] for record in records if int(record[0]) == number]
        times = [(float(start), float(end)) for start, end, outcome in own if outcome == OK]
        undisturbed = [end - start for start, end in times if end <= disturbance[0] or start >= disturbance[1]]
        seconds = max([calls.end, *(end for _, end in times)]) - calls.start
        results.append(Result(dict(collections.Counter(outcome for _, _, outcome in own)), len(times) / seconds,
                              statistics.median([end - start for start, end in times] or [0]),
                              statistics.median(undisturbed or [0])))
    return results


def combine(runs: list[Results]) -> Results:
    """Adds up the outcomes, and takes the medians of the rates and latencies."""
    return [Result(sum((collections.Counter(result.outcomes) for result in of_class), collections.Counter[str]()),
                   statistics.median(result.rate for result in of_class),
                   statistics.median(result.latency for result in of_class),
                   statistics.median(result.undisturbed_latency for result in of_class)) for of_class in zip(*runs)]
