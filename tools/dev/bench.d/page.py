"""Writes the results of a run between the marks of a Markdown page, and its plots beside the page."""

import dataclasses
import pathlib
import textwrap

import cases
import headline_plots
import loads
import overload_plot
import python_rows
import reporting
import running
import tables
from results import Run

MARKS = "<!-- bench: begin -->", "<!-- bench: end -->"
# A page with both pairs of marks shows two runs: the headline rows, and any other rows.
FURTHER_MARKS = "<!-- further bench: begin -->", "<!-- further bench: end -->"
PYTHON_MARKS = "<!-- python bench: begin -->", "<!-- python bench: end -->"
PLOTS = {"latency": "Latency against offered load", "throughput": "Throughput against the size of the payload",
         "overload": "Goodput and p99 against offered load"}
SHORTEST_ROUND = "1s"


def is_long_enough(duration: str) -> bool:
    return running.seconds(duration) >= running.seconds(SHORTEST_ROUND)


def shows(case: loads.Case) -> bool:
    """A page leaves out a case whose own fixed round is too short."""
    return case.timing is None or is_long_enough(case.timing[1])


def without_release(run: Run) -> Run:
    """A page describes the present code only."""
    return dataclasses.replace(run, reports={case: each for case, each in run.reports.items() if not case.released},
                               notes=[note for note in run.notes if "release" not in note])


def split_at_marks(path: pathlib.Path, marks: tuple[str, str] = MARKS) -> tuple[str, str]:
    """The text before and behind the results of an earlier run, each with its mark."""
    old = path.read_text(encoding="utf-8")
    begin, end = marks
    if old.count(begin) != 1 or old.count(end) != 1 or old.index(begin) > old.index(end):
        raise ValueError(f"{path} does not hold once each: {begin} {end}")
    return f"{old.split(begin)[0]}{begin}\n", end + old.split(end)[1]


def paragraph(text: str, indent: str = "") -> str:
    return textwrap.fill(text, 110, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False) + "\n"


def bullets(lines: list[str]) -> str:
    return "".join(paragraph(f"- {line}", "  ") for line in lines)


def plot_path(page: pathlib.Path, name: str) -> pathlib.Path:
    return page.with_name(f"{page.stem}-{name}.svg")


def plot(page: pathlib.Path, name: str, picture: str | None) -> list[str]:
    """Writes the picture, if there is one, and returns the link to it."""
    if picture is None:
        return []
    plot_path(page, name).write_text(picture, encoding="utf-8")
    return [f"![{PLOTS[name]}]({plot_path(page, name).name})\n"]


def section(title: str, rows: tables.Table) -> list[str]:
    return [f"## {title}\n", tables.as_markdown(rows)] if len(rows) > 1 else []


def peers_ahead(run: Run) -> list[str]:
    """A peer is ahead in a row if it was better in every round. A range that includes 1 is noise."""
    ahead: dict[str, list[str]] = {}
    for row in (*cases.HEADLINE, *cases.BY_RATE.values()):
        for peer in row.peers:
            times = run.ratio(peer, row.grid, row.figure.key)
            if times is None:
                continue
            found = ahead.setdefault(loads.PEER_TITLES[peer.system], [])
            if times.high < 1 if row.figure.less_is_better else times.low > 1:
                place = "" if row in cases.HEADLINE else ", in the plot of latency"
                found.append(f"{row.title}{place}: {tables.with_range(times)} times grid's {row.figure.noun}")
    return [paragraph(f"- {title} is ahead in no row.") if not found else
            paragraph(f"- {title} is ahead in these rows:") + textwrap.indent(bullets(found), "  ")
            for title, found in ahead.items()]


def headline_parts(page: pathlib.Path, run: Run) -> list[str]:
    ahead = peers_ahead(run)
    return [tables.as_markdown(tables.headline(run)),
            *plot(page, "latency", headline_plots.latency(run)),
            *plot(page, "throughput", headline_plots.throughput(run)),
            *(["## Where a peer is ahead\n", "".join(ahead)] if ahead else []),
            *section("Listings beyond the defaults", tables.faster_listings(run))]


def further_parts(page: pathlib.Path, run: Run) -> list[str]:
    curves = reporting.overload_curves(run)
    picture = overload_plot.as_svg(curves, loads.CAPACITY, loads.DEADLINE_MS) if curves else None
    asks = {loads.ask(system, p): str(p) for p in cases.ASKS_IN_FLIGHT for system in (loads.ACTOR, loads.CAF)}
    publishers = (loads.TOPIC, *loads.TOPIC_PEERS)
    topics = {loads.publish(system, n): str(n) for n in cases.SUBSCRIBERS for system in publishers}
    topics |= {loads.many_topics(system): "2 in each of 5,000 topics" for system in publishers}
    reads = {case: case.system for case in cases.REPLICA_READS}
    return [*plot(page, "overload", picture),
            *section("Calls to a remote actor", tables.of_subject(run, "calls in flight", "calls/s", asks)),
            *section("Topics", tables.of_subject(run, "subscribers", "messages/s", topics, latency=False)),
            *section("Hedging", tables.of_subject(run, "reads from 3 replicas", "calls/s", reads)),
            *section("Results", tables.all_cases(run, without={*asks, *topics, *reads}))]


def write_readme(readme: pathlib.Path, run: Run) -> None:
    head, tail = split_at_marks(readme)
    table = tables.as_markdown(tables.headline(run, brief=True))
    origin = paragraph(f"Each figure is the median of {run.rounds} rounds of {run.duration} ({run.machine['cpu']}).")
    readme.write_text(f"{head}{table}\n{origin}{tail}", encoding="utf-8")


def write_python(page: pathlib.Path, run: Run) -> None:
    head, tail = split_at_marks(page, PYTHON_MARKS if PYTHON_MARKS[0] in page.read_text(encoding="utf-8") else MARKS)
    measured = [table for table in (python_rows.table(run), python_rows.block_table(run)) if len(table) > 1]
    parts = [*map(tables.as_markdown, measured), paragraph(reporting.describe(run)),
             paragraph(f"Command: `{run.command}`"), *(["Notes:\n", bullets(run.notes)] if run.notes else [])]
    page.write_text(head + "\n".join(parts) + tail, encoding="utf-8")


def write(page: pathlib.Path, run: Run, headline: bool) -> None:
    """Nothing of an earlier run stays, except a plot that the page shows outside the marks."""
    run = without_release(run)
    is_further_run = not headline and FURTHER_MARKS[0] in page.read_text(encoding="utf-8")
    head, tail = split_at_marks(page, FURTHER_MARKS if is_further_run else MARKS)
    for path in (plot_path(page, name) for name in PLOTS):
        if path.name not in head + tail:
            path.unlink(missing_ok=True)
    parts = (headline_parts if headline else further_parts)(page, run)
    parts += ["## The further run\n" if is_further_run else "## The run\n",
              paragraph(reporting.describe(run)), paragraph(f"Command: `{run.command}`")]
    if run.notes:
        parts += ["Notes:\n", bullets(run.notes)]
    page.write_text(head + "\n".join(parts) + tail, encoding="utf-8")
