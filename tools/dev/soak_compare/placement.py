"""Draws the streams of a group and the faults of its replicas, and decides whether they are placed clearly worse.

bench/cluster/group_streams.h runs such a workload. All times are in seconds.
"""

import dataclasses
import random
import statistics
from collections.abc import Iterator
from typing import NamedTuple

import rule

# Avoiding a replica can overload the others, and not avoiding it can fail streams. No rule wins everywhere, so this
# share of the workloads may be clearly worse.
TOLERATED_SHARE = 0.01
FAILURE_FACTOR, TIME_FACTOR, IMBALANCE_FACTOR = 1.3, 1.3, 1.3

# These limits keep a run near a tenth of a second of CPU time.
JOBS, LONGEST = 800, 600.0
# The balance is measured in each of so many parts of a run.
PERIODS = 5
# A watch that has ended is opened again so often.
REOPENINGS = 12
ALL_MESSAGES = 99
MEAN_WORK: dict[str, list[float]] = {"download": [0.02, 0.1, 0.5, 2, 10], "poll": [1, 5, 30], "watch": [60, 100_000]}
# kResourceExhausted, kInternal, kUnavailable and kDataLoss.
STATUS_CODES = (8, 13, 14, 14, 15)


class Fault(NamedTuple):
    kind: str
    replicas: tuple[int, ...]
    begin: float
    end: float
    amount: float  # the share of errors, the factor of slowness, a limit, or the time between the replicas' cuts
    code: int

    def __str__(self) -> str:
        return (f"{self.kind} ({self.amount:g}, status {self.code}) at {' '.join(map(str, self.replicas))} "
                f"from {self.begin:.3g} to {self.end:.3g} s")

    def lines(self) -> Iterator[str]:
        for replica in self.replicas:
            delay = self.amount * replica if self.kind == "cut" else 0
            yield f"fault {self.kind} {replica} {self.begin + delay} {self.end + delay} {self.amount} {self.code}"


@dataclasses.dataclass(frozen=True)
class Workload:
    seed: int
    number: int  # among the workloads of its seed
    style: str
    routing: str
    replicas: int
    view: int  # replicas that each job can use; 0: all
    places: int  # streams that a replica serves at full speed
    load: float  # the share of all places that the jobs need
    work: float  # the mean of a job
    timeout: float
    is_deadline: bool  # otherwise the caller cancels the stream if a read times out
    missing: float  # the share of objects that no replica has
    leaves_early: bool
    arrivals: bool  # otherwise each caller runs one job after another
    attempts: int
    end: float = 0
    faults: tuple[Fault, ...] = ()

    def __str__(self) -> str:
        return f"seed {self.seed}, workload {self.number}: " + ", ".join([
            f"{self.style} streams of {self.work:g} s for {self.end:.3g} s", "arrivals" if self.arrivals else "callers",
            f"{self.routing} among {self.view or self.replicas} of {self.replicas} replicas",
            f"{self.load:.0%} of {self.places} places each", f"{self.attempts} attempts",
            f"{'deadline' if self.is_deadline else 'timeout of reads'} {self.timeout:g} s",
            f"{self.missing:.0%} missing", *["left early"] * self.leaves_early, *map(str, self.faults)])

    def concurrency(self) -> int:
        return max(1, round(self.replicas * self.places * self.load))

    def seconds_between_jobs(self) -> float:
        return (min(self.work, self.timeout) if self.style == "poll" else self.work) / self.concurrency()

    def draw_job(self, chance: random.Random) -> str:
        reads = chance.choice([1, 2, ALL_MESSAGES]) if self.leaves_early else ALL_MESSAGES
        view = sum(1 << replica for replica in chance.sample(range(self.replicas), self.view))
        return f"job {chance.expovariate(1 / self.work):.6f} {chance.random() >= self.missing:d} {reads} {view}"

    def lines(self) -> Iterator[str]:
        yield (f"{self.style} {self.routing} {self.replicas} {self.places} {self.timeout} {self.is_deadline:d} "
               f"{self.attempts} {self.end} {PERIODS}")
        for fault in self.faults:
            yield from fault.lines()
        chance = random.Random(f"jobs {self.seed} {self.number}")
        if self.arrivals:
            time = 0.0
            while (time := time + chance.expovariate(1 / self.seconds_between_jobs())) < self.end:
                yield from (f"caller {time} 0", self.draw_job(chance))
            return
        # A caller needs spare jobs, because those that fail end early.
        jobs = REOPENINGS + round(3 * self.end / self.seconds_between_jobs() / self.concurrency())
        for _ in range(self.concurrency()):
            yield f"caller {chance.uniform(0, self.end / 100)} {min(self.work, 2) * chance.uniform(0.05, 0.1)}"
            yield from (self.draw_job(chance) for _ in range(jobs))

    def healthy(self, period: int) -> list[int]:
        """The replicas that have had no fault of their own until the end of the period. A cut leaves them healthy."""
        sick = {fault.replicas[0] for fault in self.faults if len(fault.replicas) == 1 and fault.kind != "cut"
                and fault.begin < self.end * (period + 1) / PERIODS}
        return [replica for replica in range(self.replicas) if replica not in sick]


def draw_faults(chance: random.Random, workload: Workload) -> Iterator[Fault]:
    """Draws one fault, and the limits that make it matter."""
    everywhere = tuple(range(workload.replicas))
    if chance.random() < 0.35:
        kind, replicas = chance.choice(["limit", "own-limit", "cut", "cut", "errors"]), everywhere
    else:
        kind = chance.choice(["errors", "errors", "errors", "hang", "hang", "late-errors", "late-errors", "empty",
                              "slow", "slow", "limit", "cut", "crash", "drain"])
        replicas = (chance.randrange(workload.replicas),)
    begin, lasts = workload.end * chance.choice([0, 0.1, 0.2]), workload.end * chance.choice([0.02, 0.2, 9, 9])
    amount = 0.0
    if kind == "errors":
        amount = chance.choice([0.1, 0.5, 0.9, 1, 1] if len(replicas) == 1 else [0.05, 0.3])
    elif kind == "late-errors":
        amount = chance.choice([0.75, 1])
    elif kind == "slow":
        amount = chance.choice([2, 5, 10])
        if chance.random() < 0.5:
            yield Fault("limit", everywhere, 0, 9 * workload.end, workload.places, 0)
    elif kind.endswith("limit"):
        begin, lasts, amount = 0, 9 * workload.end, max(1, workload.places // (2 if len(replicas) == 1 else 1))
    elif kind == "cut":
        begin, lasts, amount = begin + workload.end / 10, 0.0001, chance.choice([0, 0.005, workload.end / 200])
    elif kind in ("crash", "drain"):
        begin, lasts = begin + workload.end / 10, workload.end / 10
    yield Fault(kind, replicas, begin, begin + lasts, amount, chance.choice(STATUS_CODES))


def draw(seed: int, number: int) -> Workload:
    chance = random.Random(f"streams {seed} {number}")
    style = chance.choice(["download", "download", "download", "download", "poll", "watch"])
    download, watch = style == "download", style == "watch"
    replicas = chance.choice([2, 3, 3, 3, 4, 5, 8])
    work = chance.choice(MEAN_WORK[style])
    workload = Workload(
        seed, number, style, chance.choice(2 * ["round-robin", "least-outstanding"] + ["random"]),
        replicas, view=chance.randint(2, min(3, replicas - 1)) if replicas > 2 and chance.random() < 0.3 else 0,
        places=chance.choice([10, 30] if watch else [1, 4, 10, 30]), load=chance.choice([0.1, 0.3, 0.6, 0.75, 0.9]),
        work=work, timeout=work * chance.choice([8, 30]) if download else chance.choice([0.5, 5]),
        is_deadline=not watch and chance.random() < 0.5, missing=chance.choice([0, 0, 0, 0.1, 0.5]) * download,
        leaves_early=download and chance.random() < 0.25, arrivals=download and chance.random() < 0.5,
        attempts=chance.choice([1, 3]))
    end = 150 if watch else min(LONGEST, JOBS * workload.seconds_between_jobs())
    workload = dataclasses.replace(workload, end=end)
    count = chance.choice([0, 1, 1, 1, 1, 2, 2])
    faults = tuple(fault for _ in range(count) for fault in draw_faults(chance, workload))
    return dataclasses.replace(workload, faults=faults)


class Run(NamedTuple):
    jobs: int
    failed: int
    mean_seconds: float  # of the jobs that have succeeded
    open: list[list[float]]  # the mean number of open streams, by period and replica

    def failure_share(self) -> float:
        return self.failed / max(self.jobs, 1)

    def imbalance(self, workload: Workload) -> float:
        """The streams of the fullest healthy replica over their mean. One more on both sides evens out small counts."""
        periods = [[counts[replica] for replica in workload.healthy(period)] or [0]
                   for period, counts in enumerate(self.open)]
        return statistics.mean((max(counts) + 1) / (statistics.mean(counts) + 1) for counts in periods[1:])


def findings(workload: Workload, tested: list[Run], reference: list[Run]) -> list[rule.Finding]:
    """Compares the library's best run with the reference's worst, for each measure."""
    best, worst = min(tested, key=Run.failure_share), max(reference, key=Run.failure_share)
    excess = best.failure_share() - worst.failure_share()
    if best.failure_share() > FAILURE_FACTOR * worst.failure_share() + rule.SHARE and excess * best.jobs >= rule.FEW:
        return [rule.Finding("", "failures", f"{best.failed} of {best.jobs}, against {worst.failed} of {worst.jobs}")]
    # The jobs that a library saves need time and places, so it may be slower and less even.
    if worst.failure_share() > FAILURE_FACTOR * best.failure_share() + rule.SHARE / 4:
        return []
    found = []
    ours, theirs = min(run.mean_seconds for run in tested), max(run.mean_seconds for run in reference)
    if workload.style == "download" and ours > TIME_FACTOR * theirs > 0:
        found.append(rule.Finding("", "mean time", f"{ours * 1000:.0f} ms, against {theirs * 1000:.0f} ms"))
    ours, theirs = min(run.imbalance(workload) for run in tested), max(run.imbalance(workload) for run in reference)
    if ours > IMBALANCE_FACTOR * theirs:
        found.append(rule.Finding("", "balance", f"the fullest has {ours:.2f} times the mean, against {theirs:.2f}"))
    return found
