"""Plots goodput and p99 against offered load, as text and as SVG."""

import dataclasses
import math
from collections.abc import Callable

import svg
from svg import BOTTOM, LEFT, RIGHT, TOP, text


@dataclasses.dataclass(frozen=True)
class Point:
    load: float  # the offered load, as a multiple of the capacity
    goodput: float  # successful calls/s
    p99_ms: float | None  # of the successful calls; None if there were none


Curves = dict[str, list[Point]]  # by system, each in order of load


@dataclasses.dataclass(frozen=True)
class Panel:
    title: str
    value: Callable[[Point], float | None]
    limit_name: str
    limit: float  # the best or the worst that a system can do, which sets the scale

    def top(self, curves: Curves) -> float:
        values = (self.value(point) or 0 for points in curves.values() for point in points)
        return max(self.limit, *values)


def panels(capacity: float, deadline_ms: float) -> list[Panel]:
    return [Panel("goodput, calls/s", lambda point: point.goodput, "capacity", capacity),
            Panel("p99 of successful calls, ms", lambda point: point.p99_ms, "deadline", deadline_ms)]


def loads_of(curves: Curves) -> list[float]:
    return sorted({point.load for points in curves.values() for point in points})


BAR = 50  # characters


def as_text(curves: Curves, capacity: float, deadline_ms: float) -> str:
    """A bar for each load and system, so that equal values do not hide each other."""
    width = max(map(len, curves))
    blocks = []
    for panel in panels(capacity, deadline_ms):
        lines = [f"{panel.title}, by offered load ({panel.limit_name}: {panel.limit:g})"]
        top = panel.top(curves)
        for load in loads_of(curves):
            label = f"{load:g} ×"
            for system, points in curves.items():
                for value in (panel.value(point) for point in points if point.load == load):
                    bar = "#" * round((value or 0) / top * BAR)
                    shown = "no call succeeded" if value is None else f"{value:.0f}"
                    lines.append(f"{label:>6}  {system:{width}} |{bar:{BAR}}| {shown}")
                    label = ""
        blocks.append("\n".join(lines) + "\n")
    return "\n".join(blocks)


def svg_panel(panel: Panel, curves: Curves) -> list[str]:
    """The load has a logarithmic axis."""
    loads, top = loads_of(curves), panel.top(curves) * 1.1
    span = math.log(loads[-1] / loads[0]) or 1

    def x_of(load: float) -> float:
        return LEFT + math.log(load / loads[0]) / span * (RIGHT - LEFT)

    def y_of(value: float) -> float:
        return BOTTOM - value / top * (BOTTOM - TOP)

    middle = (LEFT + RIGHT) / 2
    out = [text(middle, TOP - 16, panel.title),
           text(middle, BOTTOM + 38, "offered load, as a multiple of the capacity"),
           text(RIGHT, y_of(panel.limit) - 6, panel.limit_name, "end")]
    for value in (panel.limit * quarter / 4 for quarter in range(5)):
        out += svg.level(y_of(value), f"{value:g}")
    out += [text(x_of(load), BOTTOM + 18, f"{load:g}") for load in loads]
    for i, (system, points) in enumerate(curves.items()):
        values = ((point.load, panel.value(point)) for point in points)
        out += svg.curve(i, system, [(x_of(load), y_of(value)) for load, value in values if value is not None])
    return out


def as_svg(curves: Curves, capacity: float, deadline_ms: float) -> str:
    return svg.document([svg_panel(panel, curves) for panel in panels(capacity, deadline_ms)])
