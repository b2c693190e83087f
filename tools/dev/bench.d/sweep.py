"""The rows of tools/bench --sweep: every size in steps of two, and the steps at which a byte takes more time."""

import dataclasses
import itertools

import loads
import tables
from loads import ATTACHED, GRID, MIB, Case, System
from results import Run

SIZES = [256 << step for step in range(17)]
assert SIZES[-1] == 16 * MIB
CLIFF = 1.25  # times the time for a byte at half the size
PYTHON = System("Python", "bench_python")


def case_of(form: str, in_python: bool, tls: bool, size: int) -> Case:
    """One blocking call at a time, or one stream from the handler. The server is bench_default."""
    system = PYTHON if in_python else ATTACHED if form == "attachment" else GRID
    if in_python and form == "attachment":
        system = dataclasses.replace(system, flags=("--attachment", "Attached"))
    case = loads.calls(system, "oneway", 1, size) if form == "stream" else loads.echo(system, 1, size)
    return dataclasses.replace(case, load=f"{form}, {'Python' if in_python else 'C++'}{', TLS' * tls}",
                               system=loads.bytes_text(size), server=GRID.program, tls=tls)


def cases() -> list[Case]:
    return list(itertools.starmap(case_of, itertools.product(("value", "attachment", "stream"), (False, True),
                                                             (False, True), SIZES)))


def table(run: Run) -> tables.Table:
    rows = [["form", "size", "rate", "MB/s", "time for a byte vs half the size", ""]]
    for load, group in itertools.groupby(run.measured(), lambda case: case.load):
        measured = {case.system: case for case in group}
        for size in SIZES:
            if (case := measured.get(loads.bytes_text(size))) is None:
                continue
            half, report = measured.get(loads.bytes_text(size // 2)), run.median(case)
            rise = run.ratio(half, case, "mb_per_s") if half else None
            rows.append([load, case.system, tables.rate(report["rps"]), tables.number(report.get("mb_per_s")),
                         tables.with_range(rise), "RISES" if rise and rise.median > CLIFF else ""])
    return rows
