"""The tables of a run, as lists of rows of which the first is the header, and their text and Markdown."""

from collections.abc import Collection

import cases
import loads
from loads import Case
from results import Run, Spread, spread
from targets import Judged

Table = list[list[str]]


def number(value: float | None) -> str:
    """Three significant figures, and at most three decimals."""
    if value is None:
        return ""
    rounded = float(f"{value:.3g}")
    digits = 0 if rounded >= 100 or rounded == 0 else 1 if rounded >= 10 else 2 if rounded >= 1 else 3
    return f"{rounded:,.{digits}f}"


def two_digits(value: float) -> str:
    """For the headline's figures, whose rounds differ too much for a third digit."""
    rounded = float(f"{value:.2g}")
    return f"{rounded:,.0f}" if rounded >= 10 else f"{rounded:#.2g}"


def rate(value: float | None) -> str:
    if value is None:
        return ""
    for unit, name in ((1e6, "M/s"), (1e3, "k/s")):
        if value >= unit:
            return f"{number(value / unit)} {name}"
    return f"{number(value)} /s"


def with_range(value: Spread | None) -> str:
    if value is None:
        return ""

    def short(each: float) -> str:
        return f"{each:.2f}" if 0.1 <= each < 1 else number(each)

    # The median keeps its digits, because a verdict depends on them.
    return number(value.median) + ("" if value.low == value.high else f" ({short(value.low)}–{short(value.high)})")


def headline(run: Run, brief: bool = False) -> Table:
    """The brief table is the README's. It has fewer rows, and no ranges."""
    def cell(case: Case, key: str) -> str:
        value = spread(run.values(case, key))
        if value is None:
            return ""
        median, low, high = map(two_digits, (value.median, value.low, value.high))
        return median if brief or low == high else f"{median} ({low}–{high})"

    titles = ["grid", "grid on I/O threads", "gRPC", "gRPC's form", "ZeroMQ", "Cap'n Proto", "plain TCP"]
    rows = [["load", "figure", *titles]]
    for row in cases.HEADLINE:
        if not run.median(row.grid) or (brief and not row.in_readme):
            continue
        systems = {"grid": row.grid, "grid on I/O threads": loads.on_io_threads(row.grid),
                   **{loads.PEER_TITLES[peer.system]: peer for peer in row.peers}}
        cells = {title: cell(case, row.figure.key) for title, case in systems.items()}
        if cells.get("gRPC"):
            cells["gRPC's form"] = loads.grpc_form(systems["gRPC"])
        rows.append([row.title, row.figure.title, *(cells.get(title, "") for title in titles)])
    return rows


def faster_listings(run: Run) -> Table:
    return [["[change](#getting-more-speed)", "rate vs the default", "server CPU per call vs the default"],
            *([title, *(with_range(run.ratio(case, cases.LISTING, key)) for key in ("rps", "server_cpu_us"))]
              for title, case in cases.FASTER_LISTINGS.items() if run.median(case))]


def codec_costs(run: Run) -> Table:
    return [["load", "system", "instructions", "compiler CPU s"],
            *([case.load, case.system, *(number(run.median(case).get(key)) for key in ("instructions", "compile_s"))]
              for case in run.measured() if case.cost)]


def counts(run: Run) -> Table:
    columns = {"p50 µs": "p50_us", "p99 µs": "p99_us", "CPU µs": "cpu_us", "instructions": "instructions_per_call",
               "system calls": "system_calls_per_call", "thread switches": "switches_per_call",
               "allocations": "allocations_per_call"}
    rows = [["load", "system", "rate", *columns]]
    load = None
    for case in filter(run.counts.get, run.measured()):
        report = run.median(case)
        rows.append([case.load if case.load != load else "", case.system, rate(report["rps"]),
                     *(number(report.get(key)) for key in columns.values())])
        load = case.load
    return rows


def comparisons(run: Run, case: Case) -> str:
    """The rate of one of grid's cases against the release and the peers, or of a tuned one against the default."""
    if case.released or case.system in loads.PEER_TITLES or "open loop" in case.load:
        return ""
    names = [loads.of_release(case).system, "default", *loads.PEER_TITLES]
    others = [other for other in run.measured()
              if other.load == case.load and other.system in names and other.tls == case.tls and other != case]
    return ", ".join(f"{with_range(times)} × {other.system}" for other in others
                     if (times := run.ratio(case, other, "rps")))


def of_subject(run: Run, first: str, unit: str, labels: dict[Case, str], latency: bool = True) -> Table:
    """One row for each measured case of `labels`. The labels stand in the column `first`."""
    columns = {unit: "rps", **({"p50, µs": "p50_us", "p99, µs": "p99_us"} if latency else {})}
    return [[first, "system", *columns],
            *([label, loads.PEER_TITLES.get(case.system, "grid"), *map(number, map(report.get, columns.values()))]
              for case, label in labels.items() if (report := run.median(case)))]


def all_cases(run: Run, without: Collection[Case] = ()) -> Table:
    columns = {"MB/s": "mb_per_s", "p50 µs": "p50_us", "p99 µs": "p99_us", "client CPU µs": "client_cpu_us",
               "server CPU µs": "server_cpu_us", "thread switches": "switches_per_call"}
    rows = [["load", "system", "rate", *columns, "options", "rate vs others"]]
    load = None
    for case in run.measured():
        report = run.median(case)
        per_second = report.get("rps", report.get("items_per_second"))
        if per_second is None or case in without:  # a case without a rate stands among the targets only
            continue
        rows.append([case.load if case.load != load else "", case.system, rate(per_second),
                     *(number(report.get(key)) for key in columns.values()),
                     ", ".join(case.options) or "defaults", comparisons(run, case)])
        load = case.load
    return rows


def targets(judged: list[Judged]) -> Table:
    rows = [["load", "system", "target", "measured", "wanted", "verdict"]]
    for each in judged:
        target = each.target
        wanted = f"{'>=' if target.at_least else '<='} {'× ' if target.is_ratio else ''}{target.bound:g}"
        rows.append([target.case.load, target.case.system, target.what, with_range(each.measured), wanted,
                     each.verdict])
    return rows


def figures(rows: Table) -> list[bool]:
    """Of each column: whether there are figures in it, which are set to the right."""
    columns = [[cell for cell in column if cell] for column in zip(*rows)]
    return [index > 0 and len(column) > 1 and all(cell[0].isdigit() and "×" not in cell for cell in column[1:])
            for index, column in enumerate(columns)]


def as_text(rows: Table) -> str:
    widths = [max(map(len, column)) for column in zip(*rows)]
    right = figures(rows)
    lines = []
    for row in rows:
        cells = (cell.rjust(w) if r else cell.ljust(w) for cell, w, r in zip(row, widths, right))
        lines.append("  ".join(cells).rstrip())
    return "\n".join(lines) + "\n"


def as_markdown(rows: Table) -> str:
    rule = ["---:" if right else "---" for right in figures(rows)]
    return "".join(f"| {' | '.join(row)} |\n" for row in [rows[0], rule, *rows[1:]])
