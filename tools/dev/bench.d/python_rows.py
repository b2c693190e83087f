"""The rows of tools/bench --python: the CPU of a Python process with grid, and with grpcio."""

import dataclasses

import tables
from loads import GRID, GRPC, MIB, Case, System, echo
from results import Run
from targets import Target

PROGRAM = "bench_python"


@dataclasses.dataclass(frozen=True)
class Row:
    title: str
    grid: Case
    grpcio: Case
    key: str  # the CPU of the Python end
    share: float  # of grpcio's CPU, at most


def calling(title: str, share: float, caller: str, mode: str = "echo", inflight: int = 1, size: int = 512) -> Row:
    def case(library: str, server: System) -> Case:
        run = ("--library", library, "--caller", caller, "--mode", mode, "--inflight", str(inflight),
               "--size", str(size))
        return Case(f"Python, {title}", library, PROGRAM, run, (), server=server.program)

    return Row(title, case("grid", GRID), case("grpcio", GRPC), "client_cpu_us", share)


def serving(title: str, share: float) -> Row:
    def case(library: str, client: System) -> Case:
        return dataclasses.replace(echo(client, 1), load=f"Python, {title}", system=library, server=PROGRAM,
                                   serve=("--library", library))

    return Row(title, case("grid", GRID), case("grpcio", GRPC), "server_cpu_us", share)


ROWS = [
    calling("a blocking call of 512 B", 0.5, "blocking"),
    calling("an awaited call of 512 B", 0.5, "coroutine"),
    calling("64 such calls in flight", 0.4, "coroutine", inflight=64),
    calling("a stream's item of 200 B", 0.1, "blocking", "oneway", size=200),
    calling("an awaited item of 200 B", 0.1, "coroutine", "oneway", size=200),
    calling("an echo of 1 MiB", 0.6, "blocking", size=MIB),
    serving("serving a call of 512 B", 0.7),
]
CASES = [case for row in ROWS for case in (row.grid, row.grpcio)]
TARGETS = [Target("CPU vs grpcio", row.grid, row.grpcio, row.key, row.share, at_least=False) for row in ROWS]


def table(run: Run) -> tables.Table:
    return [["load", "grid, CPU µs", "grpcio, CPU µs", "grid's share"],
            *([row.title, *(tables.number(run.median(case).get(row.key)) for case in (row.grid, row.grpcio)),
               tables.with_range(run.ratio(row.grid, row.grpcio, row.key))]
              for row in ROWS if run.median(row.grid))]
