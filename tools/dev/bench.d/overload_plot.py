"""Plots goodput and p99 against offered load, as text and as SVG."""

import dataclasses
import math
from collections.abc import Callable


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


WIDTH, HEIGHT = 420, 320  # of a panel
LEFT, RIGHT, TOP, BOTTOM = 56, 396, 40, 240  # of its plot area
STYLES = [("#0072b2", "none"), ("#d55e00", "7 4")]  # colour and dashes


def text(x: float, y: float, words: str, anchor: str = "middle") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}">{words}</text>'


def line(points: list[tuple[float, float]], colour: str, dashes: str = "none", width: int = 1) -> str:
    path = " ".join(f"{x:.1f},{y:.1f}" for x, y in points)
    return (f'<polyline points="{path}" fill="none" stroke="{colour}" stroke-width="{width}" '
            f'stroke-dasharray="{dashes}"/>')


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
        out += [line([(LEFT, y_of(value)), (RIGHT, y_of(value))], "#ccc"),
                text(LEFT - 8, y_of(value) + 4, f"{value:g}", "end")]
    out += [text(x_of(load), BOTTOM + 18, f"{load:g}") for load in loads]
    for i, (system, points) in enumerate(curves.items()):
        colour, dashes = STYLES[i % len(STYLES)]
        values = ((point.load, panel.value(point)) for point in points)
        dots = [(x_of(load), y_of(value)) for load, value in values if value is not None]
        out.append(line(dots, colour, dashes, 2))
        out += [f'<circle cx="{x:.1f}" cy="{y:.1f}" r="3" fill="{colour}"/>' for x, y in dots]
        x, y = LEFT + 100 * i, BOTTOM + 60
        out += [line([(x, y), (x + 28, y)], colour, dashes, 2), text(x + 34, y + 4, system, "start")]
    return out


def as_svg(curves: Curves, capacity: float, deadline_ms: float) -> str:
    out = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{2 * WIDTH}" height="{HEIGHT}" '
           f'viewBox="0 0 {2 * WIDTH} {HEIGHT}" font-family="sans-serif" font-size="13">',
           '<rect width="100%" height="100%" fill="white"/>']
    for i, panel in enumerate(panels(capacity, deadline_ms)):
        out += [f'<g transform="translate({i * WIDTH})">', *svg_panel(panel, curves), "</g>"]
    return "\n".join([*out, "</svg>", ""])
