"""The rows of tools/bench --python: the CPU of a Python process with grid, and with grpcio or C++."""

import dataclasses

import loads
import tables
from loads import GRID, GRPC, KIB, MIB, Case, System, echo
from results import Run
from targets import NOISE, Target

PROGRAM = "bench_python"


@dataclasses.dataclass(frozen=True)
class Row:
    title: str
    grid: Case
    grpcio: Case | None  # None: it has no such load
    key: str  # the CPU of the Python end
    share: float | None  # of grpcio's CPU, at most


def calling(title: str, share: float | None, caller: str, mode: str = "echo", inflight: int = 1,
            size: int = 512) -> Row:
    def case(library: str, server: System) -> Case:
        run = ("--library", library, "--caller", caller, "--mode", mode, "--inflight", str(inflight),
               "--size", str(size))
        return Case(f"Python, {title}", library, PROGRAM, run, (), server=server.program)

    return Row(title, case("grid", GRID), case("grpcio", GRPC), "client_cpu_us", share)


def messaging(title: str, mode: str, size: int) -> Row:
    case = Case(f"Python, {title}", "grid", PROGRAM, ("--mode", mode, "--size", str(size)), ())
    return Row(title, case, None, "client_cpu_us", None)


def in_group(title: str, mode: str) -> Row:
    case = Case(f"Python, {title}", "grid", PROGRAM, ("--mode", mode), (), server=GRID.program)
    return Row(title, case, None, "client_cpu_us", None)


def serving(title: str, share: float) -> Row:
    def case(library: str, client: System) -> Case:
        return dataclasses.replace(echo(client, 1), load=f"Python, {title}", system=library, server=PROGRAM,
                                   serve=("--library", library))

    return Row(title, case("grid", GRID), case("grpcio", GRPC), "server_cpu_us", share)


# The same call through a class and through a grid.Handler.
METHOD_ROWS = [[messaging(f"a put of {loads.bytes_text(size)} through a {mode}", mode, size)
                for mode in ("class", "handler")] for size in (100, 16 * MIB)]
PLAIN_ROW = calling("a blocking call of 512 B", 0.5, "blocking")
GROUP_ROW = in_group("a group's call of 512 B", "group")
ROWS = [
    PLAIN_ROW,
    calling("the same, with declared types in grid", 0.5, "blocking", "typed"),
    GROUP_ROW,
    in_group("a group's hedged call of 512 B", "hedged"),
    calling("an awaited call of 512 B", 0.5, "coroutine"),
    calling("64 such calls in flight", 0.4, "coroutine", inflight=64),
    calling("a stream's item of 200 B", 0.1, "blocking", "oneway", size=200),
    calling("an awaited item of 200 B", 0.1, "coroutine", "oneway", size=200),
    calling("an echo of 1 MiB", 0.6, "blocking", size=MIB),
    serving("serving a call of 512 B", 0.7),
    calling("a stream's write of 200 B", 0.2, "blocking", "upload", size=200),
    calling("an awaited write of 200 B", 0.2, "coroutine", "upload", size=200),
    calling("a stream's write of 1 MiB", None, "blocking", "upload", size=MIB),
    messaging("a message of 200 B to an actor", "actor", 200),
    messaging("a message of 1 MiB to an actor", "actor", MIB),
    messaging("a publication of 200 B", "publish", 200),
    messaging("a publication of 1 MiB", "publish", MIB),
    *(row for pair in METHOD_ROWS for row in pair),
]

BLOCK_SIZES = 64 * KIB, MIB, 128 * MIB
BLOCK_SYSTEMS = "Shared", "Attached", "C++", "grpcio"


@dataclasses.dataclass(frozen=True)
class BlockRow:
    """One call at a time with a block. The end that is not measured is a C++ program."""

    mode: str  # "put", or "get" into an array
    end: str  # "client" or "server"
    size: int

    @property
    def title(self) -> str:
        return f"{self.mode} of {loads.bytes_text(self.size)}, {self.end}"

    @property
    def key(self) -> str:
        return f"{self.end}_cpu_us"

    @property
    def cases(self) -> dict[str, Case]:
        """By system. gRPC can't receive into an array."""
        return {system: self._case(system) for system in BLOCK_SYSTEMS if (system, self.mode) != ("grpcio", "get")}

    def _case(self, system: str) -> Case:
        # The largest blocks need longer rounds, in which one call more or less does not matter.
        case = dataclasses.replace(loads.calls(GRPC if system == "grpcio" else GRID, self.mode, 1, self.size),
                                   load=f"Python, {self.title}", system=system,
                                   timing=("500ms", "3s") if self.size == BLOCK_SIZES[-1] else None)
        if system == "C++":
            return case
        flags = ("--library", "grpcio") if system == "grpcio" else ("--attachment", system)
        if self.end == "server":
            return dataclasses.replace(case, server=PROGRAM, serve=flags)
        return dataclasses.replace(case, program=PROGRAM, run=(*case.run, *flags), server=case.program)

    def targets(self) -> list[Target]:
        bounds = {"C++": 1.2, "grpcio": 1 / 3} if self.size == BLOCK_SIZES[-1] else {"Attached": 1 + NOISE}
        return [Target(f"CPU vs {system}", self.cases["Shared"], self.cases[system], self.key, bound, at_least=False)
                for system, bound in bounds.items() if system in self.cases]


BLOCK_ROWS = [BlockRow(mode, end, size) for mode in ("put", "get") for size in BLOCK_SIZES
              for end in ("client", "server")]
CASES = [*(case for row in ROWS for case in (row.grid, row.grpcio) if case),
         *(case for row in BLOCK_ROWS for case in row.cases.values())]
TARGETS = [*(Target("CPU vs grpcio", row.grid, row.grpcio, row.key, row.share, at_least=False)
             for row in ROWS if row.share),
           Target("CPU vs a plain call", GROUP_ROW.grid, PLAIN_ROW.grid, GROUP_ROW.key, 1.3, at_least=False),
           *(Target("CPU vs Handler", of_class.grid, of_handler.grid, of_class.key, 1.1, at_least=False)
             for of_class, of_handler in METHOD_ROWS),
           *(target for row in BLOCK_ROWS for target in row.targets())]


def table(run: Run) -> tables.Table:
    return [["load", "grid, CPU µs", "grpcio, CPU µs", "grid's share"],
            *([row.title, *(tables.number(run.median(case).get(row.key)) if case else ""
                            for case in (row.grid, row.grpcio)),
               tables.with_range(run.ratio(row.grid, row.grpcio, row.key)) if row.grpcio else ""]
              for row in ROWS if run.median(row.grid))]


def block_table(run: Run) -> tables.Table:
    """CPU seconds for each GB."""
    def cost(row: BlockRow, system: str) -> str:
        micros = run.median(row.cases[system]).get(row.key) if system in row.cases else None
        return tables.number(micros and micros * 1000 / row.size)

    return [["load and end", *BLOCK_SYSTEMS, "Shared ÷ C++"],
            *([row.title, *(cost(row, system) for system in BLOCK_SYSTEMS),
               tables.with_range(run.ratio(row.cases["Shared"], row.cases["C++"], row.key))]
              for row in BLOCK_ROWS if run.median(row.cases["Shared"]))]
