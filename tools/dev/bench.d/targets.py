"""The targets, and whether a run meets them."""

import dataclasses

import cases
import loads
from loads import ATTACHED, GRID, GRID_OVERLOAD, GRPC, IO, KIB, MIB, Case, echo, of_release, overload
from results import Run, Spread, ratio, spread


@dataclasses.dataclass(frozen=True)
class Target:
    """The ratio of a case's `key` to another's must not be below (or above) the bound.

    With `peak` in place of `against`, the ratio is to the highest of those cases. With neither, it
    is a budget: a bound on a count that does not depend on the speed of the machine.

    With a `cipher`, `against` counts as if each end had also put all its payload through that. With a
    `unit`, the bound is on the difference of the two in that unit, and not on their ratio.
    """

    what: str
    case: Case
    against: Case | None
    key: str
    bound: float
    at_least: bool = True
    cipher: Case | None = None
    peak: tuple[Case, ...] = ()
    unit: float | None = None

    @property
    def is_ratio(self) -> bool:
        return bool(self.against or self.peak) and self.unit is None


NOISE = 0.1
INSTRUCTION_NOISE = 0.01


def no_worse_than_release(figure: cases.Figure, case: Case, margin: float = NOISE) -> Target:
    bound = 1 + margin if figure.less_is_better else 1 - margin
    return Target(f"{figure.noun} vs release", case, of_release(case), figure.key, bound,
                  at_least=not figure.less_is_better)


def cost_vs_release(noun: str, case: Case, bound: float) -> Target:
    return Target(f"{noun} vs release", case, of_release(case), case.cost, bound, at_least=False)


HEADLINE = [
    *(cost_vs_release("instructions", loads.codec(shape), 1 + INSTRUCTION_NOISE) for shape in cases.SHAPES),
    cost_vs_release("compile time", loads.COMPILATION, 1 + NOISE),
    # An attachment travels in a fragment of its own.
    Target("p50 vs a string", echo(ATTACHED, 1, 4 * KIB), echo(GRID, 1, 4 * KIB), "p50_us", 1.2, at_least=False),
    Target("instructions vs release", echo(GRID, 1), of_release(echo(GRID, 1)), "instructions_per_call",
           1 + INSTRUCTION_NOISE, at_least=False),
    Target("client's allocations", cases.REUSED_LISTING, None, "client_allocations_per_call", 10, at_least=False),
    *(no_worse_than_release(row.figure, row.grid) for row in cases.HEADLINE),
]

TRADEOFFS = [*(no_worse_than_release(*gain) for gain in cases.GAINS),
             *(no_worse_than_release(*cost, margin=0.15) for cost in cases.COSTS)]


def upload_targets() -> list[Target]:
    large, small = cases.LARGE_UPLOADS, cases.SMALL_UPLOADS
    plain, hung = large["plain streams"], small["quorum, one hangs"]
    return [Target("time vs plain streams", large["quorum"], plain, "p50_us", 1.05, at_least=False),
            # A further copy would show here.
            Target("writer's CPU vs plain streams", large["quorum"], plain, "cpu_per_upload_us", 1 + NOISE,
                   at_least=False),
            *(Target("seconds more than plain streams", large[form], plain, "p50_us", 3, at_least=False, unit=1e6)
              for form in large if "hangs" in form),
            Target("p50 vs plain streams", hung, small["plain streams"], "p50_us", 1 + NOISE, at_least=False),
            Target("writer's growth in the second half, MB", hung, None, "late_growth_mb", 16, at_least=False)]


TLS_BOUNDS = {(256, 512): 0.47, (1024, 32): 0.8, (16, 64 * KIB): 0.31}
FURTHER = [
    Target("rate vs one thread", loads.dispatch(2), loads.dispatch(1), "items_per_second", 1.5),
    *(Target("rate vs no TLS", echo(IO.with_tls(), *load), echo(IO, *load), "rps", bound)
      for load, bound in TLS_BOUNDS.items()),
    *(Target("rate vs no TLS plus cipher time", echo(IO.with_tls(), *load), echo(IO, *load), "bytes_per_s", 0.7,
             cipher=loads.CIPHER) for load in TLS_BOUNDS),
    Target("rate vs no TLS plus cipher time", echo(ATTACHED.with_tls(), 2, 4 * MIB), echo(ATTACHED, 2, 4 * MIB),
           "bytes_per_s", 0.8, cipher=loads.CIPHER),
    Target("rate vs gRPC with TLS", echo(IO.with_tls(), 256), echo(GRPC.with_tls(), 256), "rps", 25),
    *(Target("goodput vs peak", overload(GRID_OVERLOAD, times), None, "rps", 0.9,
             peak=tuple(overload(GRID_OVERLOAD, each) for each in loads.OFFERED)) for times in (2, 10)),
    # Failed calls count here. Otherwise a server that still rejects most calls would pass.
    Target("p99 of all calls vs no burst", loads.after_burst(GRID_OVERLOAD), overload(GRID_OVERLOAD, loads.OFFERED[0]),
           "p99_all_us", 2, at_least=False),
    *upload_targets(),
    *(no_worse_than_release(cases.SERVER_CPU, case) for case in cases.HTTP_CASES),
    Target("bytes, both ends", loads.IDLE_STREAMS, None, "bytes_per_stream", 4 * KIB, at_least=False),
    # The dialling ends have a manager each, which is no part of a connection.
    Target("bytes, accepting end", loads.IDLE_CONNECTIONS, None, "bytes_per_accepting_end", 64 * KIB, at_least=False),
]

PASS, FAIL, UNKNOWN = "pass", "FAIL", "not measured"


@dataclasses.dataclass(frozen=True)
class Judged:
    target: Target
    measured: Spread | None

    @property
    def verdict(self) -> str:
        if self.measured is None:
            return UNKNOWN
        value, bound = self.measured.median, self.target.bound
        return PASS if (value >= bound if self.target.at_least else value <= bound) else FAIL


def bases(target: Target, run: Run) -> list[float | None]:
    """The denominator of each round."""
    if target.against is None:
        rounds = zip(*(run.values(case, target.key) for case in target.peak))
        return [max(value or 0 for value in values) for values in rounds]
    plain = run.values(target.against, target.key)
    if target.cipher is None:
        return plain
    return [1 / (1 / rate + 1 / cipher) if rate and cipher else None
            for rate, cipher in zip(plain, run.values(target.cipher, "bytes_per_second"))]


def judge(target: Target, run: Run) -> Judged:
    values = run.values(target.case, target.key)
    if target.unit is not None:
        return Judged(target, spread([(value - base) / target.unit for value, base in zip(values, bases(target, run))
                                      if value is not None and base is not None]))
    if not target.is_ratio:
        return Judged(target, spread(values))
    # A server that completes nothing has no peak, and must still miss its target.
    return Judged(target, spread([0 if value == 0 and target.peak else ratio(value, base)
                                  for value, base in zip(values, bases(target, run))]))
