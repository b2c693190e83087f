"""A run as text for the terminal, as JSON, and as a script for gnuplot."""

import pathlib
import re
from typing import Any

import cases
import loads
import overload_plot
import release
import tables
from results import Run, ratio
from targets import Judged


def overload_curves(run: Run) -> overload_plot.Curves:
    curves: overload_plot.Curves = {}
    for system in loads.OVERLOADED:
        for times in loads.OFFERED:
            if report := run.median(loads.overload(system, times)):
                p99 = ratio(report.get("p99_us"), 1000)
                curves.setdefault(system.name, []).append(overload_plot.Point(times, report["rps"], p99))
    return curves


def overload_notes(run: Run) -> list[str]:
    """Where something other than the disk was the bottleneck."""
    notes = []
    for case in cases.overload_cases():
        report = run.median(case)
        if report.get("on_schedule", 1) < 0.9:
            notes.append(f"{case.name}: the client sent only {report['on_schedule']:.0%} of its calls on time")
        if (ratio(report.get("server_cpu_s"), report.get("seconds")) or 0) > 0.9:
            notes.append(f"{case.name}: the server used all of its core")
    return notes


def describe(run: Run) -> str:
    machine = run.machine
    text = (f"{machine['cpu']}, {machine['cores']} cores, Linux {machine['kernel']}, {machine['compiler']}, "
            f"{machine['congestion_control']}; medians of {run.rounds} repetitions of {run.duration}, "
            f"{machine['date'][:10]}.")
    if any(case.released and not case.client for case in run.measured()):
        text += f" The release is grid {release.VERSION} (commit {release.COMMIT})."
    if versions := [f"{title} {version}" for title, version in machine["versions"].items()]:
        text += f" Versions: {', '.join(versions)}."
    return text


def as_text(run: Run, judged: list[Judged]) -> str:
    parts = [describe(run) + "\n", tables.as_text(tables.all_cases(run))]
    if curves := overload_curves(run):
        parts.append(overload_plot.as_text(curves, loads.CAPACITY, loads.DEADLINE_MS))
    parts += [tables.as_text(rows) for rows in (tables.counts(run), tables.codec_costs(run), tables.targets(judged))
              if len(rows) > 1]
    return "\n".join(parts) + "".join(f"\nnote: {note}" for note in run.notes)


def as_json(run: Run, judged: list[Judged]) -> dict[str, Any]:
    return {
        "machine": run.machine, "command": run.command, "repetitions": run.rounds, "duration": run.duration,
        "notes": run.notes,
        "cases": [{"load": case.load, "system": case.system, "median": run.median(case) or None,
                   "repetitions": run.reports.get(case, []), "failure": run.failures.get(case)}
                  for case in dict.fromkeys([*run.reports, *run.failures])],
        "targets": [{"target": f"{each.target.case.name}: {each.target.what}",
                     "measured": each.measured and each.measured.median,
                     "range": each.measured and [each.measured.low, each.measured.high],
                     "bound": each.target.bound, "at_least": each.target.at_least, "verdict": each.verdict}
                    for each in judged]}


def plot_script(run: Run, picture: pathlib.Path) -> str | None:
    """Gnuplot: rate over messages in flight at 512 bytes, a line for each system."""
    lines: dict[str, list[tuple[int, float]]] = {}
    for case in run.measured():
        found = re.fullmatch(r"echo 512 B P=(\d+)( polling)?", case.load)
        if found:
            name = case.system + (found[2] or "")
            lines.setdefault(name, []).append((int(found[1]), run.median(case)["rps"]))
    lines = {name: sorted(points) for name, points in lines.items() if len(points) > 1}
    if not lines:
        return None
    script = [
        "set terminal png size 1000,700", f"set output '{picture}'", "set logscale xy",
        f"set xrange [1:{cases.INFLIGHT[-1]}]", "set xlabel 'messages in flight'",
        "set ylabel 'echoes of 512 bytes per second'",
        "set format y '%.0s%c'", "set key outside right", "set grid",
        "set xtics (" + ", ".join(map(str, cases.INFLIGHT)) + ")"]
    plots = []
    for i, (name, points) in enumerate(lines.items()):
        script += [f"$data{i} << end", *(f"{x} {y}" for x, y in points), "end"]
        plots.append(f"$data{i} title '{name}' with linespoints linewidth 2")
    return "\n".join([*script, "plot " + ", ".join(plots), ""])
