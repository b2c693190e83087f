"""Runs bench_sizes: each thing at N and 10 N (--sizes), or each count at its stated value (--limits)."""

import concurrent.futures
import dataclasses
import json
import pathlib
import re
import subprocess
import tempfile

PROGRAM = "bench_sizes"
MAX_GROWTH = 3
# The growth of a step with less CPU time than this at 10 N is noise.
MIN_CPU_S = 0.02
# A trial mostly waits, above all for the lost member's lease. Two waves of this size cover all things.
PARALLEL = 14
LIFE = "create use idle lose remove"
STEPS = re.compile(r"create(-at-once)?(,use(-at-once)?|,idle|,lose)*(,remove(-at-once)?(,churn)*)?")


@dataclasses.dataclass(frozen=True)
class Trial:
    name: str
    thing: str
    count: int
    steps: str


@dataclasses.dataclass(frozen=True)
class Step:
    name: str
    items: int
    cpu_s: float
    wall_s: float
    heap: int
    actors: list[int]

    def figure(self) -> tuple[float, str]:
        if self.name == "idle":
            # Not per item: a timer that visits every item has a constant cost for each.
            return 100 * self.cpu_s / self.wall_s, "% of a core"
        if self.name == "churn":
            return self.heap / self.items, "bytes kept/item"
        return 1e6 * self.cpu_s / self.items, "CPU us/item"


# A node can't remove a kind.
THINGS = [Trial(thing, thing, count, "create use idle lose" if thing == "kinds" else LIFE + " churn")
          for thing, count in (("names", 1000), ("durable", 1000), ("local", 500), ("called", 500), ("explicit", 500),
                               ("supervised", 500), ("kinds", 50), ("topics", 90), ("subscribers", 500),
                               ("watches", 90), ("subroutes", 1000), ("peers", 50))]
THINGS += [Trial(thing, thing, 3000, "create use remove") for thing in ("routed", "workers")]

# The values of grid/docs/reference/limits.md, less what that page says a node uses itself.
LIMITS = [
    Trial("max_count", "supervised", 100_000, LIFE),
    Trial("max_actors, max_calls", "local", 100_000, "create use use-at-once idle remove"),
    Trial("max_targets, max_deliveries", "subscribers", 100_000, "create use idle remove"),
    Trial("max_locations", "called", 250_000, "create use idle"),
    Trial("max_names", "names", 999_999, LIFE),  # the program holds one more
    Trial("max_handles", "topics", 1000, LIFE),
    Trial("max_watches of the directory", "watches", 999, LIFE),
    Trial("max_operations", "names", 10_000, "create-at-once use-at-once remove-at-once"),
    Trial("max_under_way", "explicit", 10_000, "create-at-once use"),
    Trial("max_waiting_calls", "called", 10_000, "create-at-once use"),
    Trial("max_clients", "peers", 1000, "create use idle remove"),
    Trial("max_remembered", "outcomes", 100_000, "create idle"),
    Trial("max_timers", "timers", 10_000, "create idle"),
    Trial("max_watches of the view", "view-watches", 997, "create"),
    Trial("max_keys", "keys", 63, "create"),
    Trial("subscriptions", "subscriptions", 1000, "create idle"),
    Trial("paths of kinds", "kinds", 701, "create use idle"),  # k/0 to k/700 take 4095 bytes
]


def choose(limits: bool, only: re.Pattern[str] | None, count: int | None, steps: str | None) -> list[Trial]:
    return [dataclasses.replace(trial, count=count or trial.count, steps=(steps or trial.steps).replace(",", " "))
            for trial in (LIMITS if limits else THINGS) if not only or only.search(trial.name)]


def measure(folder: pathlib.Path, trial: Trial, seconds: float) -> tuple[list[Step], str]:
    """Returns the steps that ended, and a line about the failure, if any."""
    with tempfile.TemporaryDirectory(prefix="grid-sizes-") as sockets:
        command = [str(folder / PROGRAM), sockets, trial.thing, str(trial.count), *trial.steps.split()]
        try:
            done = subprocess.run(command, capture_output=True, timeout=seconds, check=False)
            last_line = done.stderr.decode(errors="replace").strip().rpartition("\n")[2]
            output, error = done.stdout, f"{last_line} (status {done.returncode})" if done.returncode else ""
        except subprocess.TimeoutExpired as late:
            output, error = late.stdout or b"", f"no end within {seconds:g} s (--time-limit)"
        except OSError as failure:
            output, error = b"", str(failure)
    steps = [Step(**json.loads(line)) for line in output.splitlines()]
    where = f"after {steps[-1].name}" if steps else "at the first step"
    return steps, error and f"  FAILED with {trial.count} {where}: {error}"


def compare(small: Step, large: Step) -> tuple[str, bool]:
    """Returns a row of the table, and whether it is marked."""
    (before, unit), (after, _) = small.figure(), large.figure()
    row = f"  {small.name:<14}{before:>10.1f}{after:>10.1f}  {unit:<16}"
    if small.name == "churn" or before <= 0:
        return row.rstrip(), False
    grows = after > MAX_GROWTH * before and large.cpu_s >= MIN_CPU_S
    return f"{row}{after / before:>5.1f}x{'  GROWS' if grows else ''}", grows


def run_sizes(folder: pathlib.Path, trials: list[Trial], seconds: float | None) -> bool:
    """Prints the table. Returns False if a trial failed or a cost grows."""
    good = True
    with concurrent.futures.ThreadPoolExecutor(PARALLEL) as pool:
        pairs = [[pool.submit(measure, folder, dataclasses.replace(trial, count=count), seconds or 85)
                  for count in (trial.count, 10 * trial.count)] for trial in trials]
        for trial, pair in zip(trials, pairs):
            (small, small_error), (large, large_error) = (each.result() for each in pair)
            print(f"{trial.name:<16}{trial.count:>10}{10 * trial.count:>10}")
            errors = [(error, True) for error in (small_error, large_error) if error]
            for row, bad in list(map(compare, small, large)) + errors:
                print(row, flush=True)
                good &= not bad
    return good


def run_limits(folder: pathlib.Path, trials: list[Trial], seconds: float | None) -> bool:
    """Runs and prints one trial at a time. Returns False if one failed."""
    good = True
    for trial in trials:
        print(f"{trial.name}: {trial.count} {trial.thing}", flush=True)
        steps, error = measure(folder, trial, seconds or 600)
        for step in steps:
            value, unit = step.figure()
            shares = f"  actors by member: {step.actors}" if any(step.actors) else ""
            print(f"  {step.name:<14}{step.wall_s:>7.1f} s{value:>10.1f} {unit:<16}"
                  f"{step.heap / step.items:>+8.0f} bytes/item{shares}")
        print(error or "  ok", flush=True)
        good &= not error
    return good
