"""Plots latency against load, and throughput against size. All axes are logarithmic."""

import math
from collections.abc import Callable

import cases
import loads
import svg
from results import Run

Curves = dict[str, list[svg.Dot]]  # by the title of the system

# A system has the same style in every plot.
TITLES = ["grid", "gRPC", "ZeroMQ", "Cap'n Proto", "plain TCP"]
KEEPS_UP = 0.95  # of the offered rate. Below it the latency only tells how long the run was.


def curves_of(run: Run, rows: dict[int, cases.Row], key: str) -> Curves:
    curves: Curves = {}
    for x, row in rows.items():
        for case in (row.grid, *row.peers):
            report = run.median(case)
            if report.get(key) and report["rps"] >= KEEPS_UP * (report.get("rate") or 0):
                title = loads.PEER_TITLES.get(case.system, "grid")
                curves.setdefault(title, []).append((x, report[key]))
    return curves


def log_scale(low: float, high: float, start: float, end: float) -> Callable[[float], float]:
    return lambda value: start + math.log(value / low) / math.log(high / low) * (end - start)


def panel(title: str, x_title: str, ticks: dict[int, str], curves: Curves) -> list[str]:
    values = [y for dots in curves.values() for _, y in dots]
    steps = [step * 10.0 ** power for power in range(-3, 9) for step in (1, 3)]
    low, high = max(step for step in steps if step <= min(values)), min(step for step in steps if step > max(values))
    x_of = log_scale(min(ticks), max(ticks), svg.LEFT + 10, svg.RIGHT - 10)
    y_of = log_scale(low, high, svg.BOTTOM, svg.TOP)
    middle = (svg.LEFT + svg.RIGHT) / 2
    out = [svg.text(middle, svg.TOP - 16, title), svg.text(middle, svg.BOTTOM + 38, x_title)]
    out += [part for step in steps if low <= step <= high for part in svg.level(y_of(step), f"{step:,g}")]
    out += [svg.text(x_of(x), svg.BOTTOM + 18, label) for x, label in ticks.items()]
    for name, dots in curves.items():
        out += svg.curve(TITLES.index(name), name, [(x_of(x), y_of(y)) for x, y in dots])
    return out


def latency(run: Run) -> str | None:
    ticks = {rate: f"{rate:,}" for rate in cases.BY_RATE}
    panels = [panel(f"{name} of 512 B echoes, µs", "offered load, calls/s", ticks, curves)
              for name in ("p50", "p99") if (curves := curves_of(run, cases.BY_RATE, f"{name}_us"))]
    return svg.document(panels) if panels else None


def throughput(run: Run) -> str | None:
    ticks = {size: loads.bytes_text(size) for size in cases.BY_SIZE}
    curves = curves_of(run, cases.BY_SIZE, "mb_per_s")
    return svg.document([panel("echoes, MB/s in each direction", "payload", ticks, curves)]) if curves else None
