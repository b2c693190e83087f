"""The elements that the plots are drawn with."""

Dot = tuple[float, float]

WIDTH, HEIGHT = 420, 320  # of a panel
LEFT, RIGHT, TOP, BOTTOM = 64, 396, 40, 240  # of its plot area
# Colour and dashes. Readers who are colour-blind can tell these apart.
STYLES = [("#0072b2", "none"), ("#d55e00", "7 4"), ("#009e73", "2 3"), ("#cc79a7", "9 3 2 3"), ("#e69f00", "4 2"),
          ("#555555", "1 4")]


def text(x: float, y: float, words: str, anchor: str = "middle") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}">{words}</text>'


def line(points: list[Dot], colour: str, dashes: str = "none", width: int = 1) -> str:
    path = " ".join(f"{x:.1f},{y:.1f}" for x, y in points)
    return (f'<polyline points="{path}" fill="none" stroke="{colour}" stroke-width="{width}" '
            f'stroke-dasharray="{dashes}"/>')


def level(y: float, label: str) -> list[str]:
    """A horizontal line of the grid."""
    return [line([(LEFT, y), (RIGHT, y)], "#ccc"), text(LEFT - 8, y + 4, label, "end")]


def curve(index: int, name: str, dots: list[Dot]) -> list[str]:
    """The curve, and its entry in the legend below the panel."""
    colour, dashes = STYLES[index % len(STYLES)]
    left, top = LEFT + 120 * (index % 3), BOTTOM + 56 + 16 * (index // 3)
    return [line(dots, colour, dashes, 2),
            *(f'<circle cx="{x:.1f}" cy="{y:.1f}" r="3" fill="{colour}"/>' for x, y in dots),
            line([(left, top), (left + 28, top)], colour, dashes, 2), text(left + 34, top + 4, name, "start")]


def document(panels: list[list[str]]) -> str:
    """The panels stand side by side."""
    width = len(panels) * WIDTH
    out = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{HEIGHT}" '
           f'viewBox="0 0 {width} {HEIGHT}" font-family="sans-serif" font-size="13">',
           '<rect width="100%" height="100%" fill="white"/>']
    for i, panel in enumerate(panels):
        out += [f'<g transform="translate({i * WIDTH})">', *panel, "</g>"]
    return "\n".join([*out, "</svg>", ""])
