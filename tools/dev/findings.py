"""Selects the findings of clang-tidy that a change must answer for."""

import re
from collections.abc import Collection


def changed_lines(diff: str) -> set[tuple[str, int]]:
    """The paths and numbers of the lines that a diff without context and prefixes adds."""
    lines: set[tuple[str, int]] = set()
    path = ""
    for file, first, count in re.findall(r"^\+\+\+ ([^\t\n]+)|^@@ \S+ \+(\d+)(?:,(\d+))? @@", diff, re.M):
        if file:
            path = file
        else:
            lines.update((path, int(first) + offset) for offset in range(int(count or 1)))
    return lines


def relevant(report: str, diff: str, new_files: Collection[str]) -> list[str]:
    """Each finding once, with its notes: those of the compiler, and those in changed lines and new files."""
    changed = changed_lines(diff)
    found = []
    for finding in re.split(r"^(?=(?:\S+:\d+:\d+: )?(?:error|warning): )", report, flags=re.M)[1:]:
        head = finding.partition("\n")[0]
        place = re.match(r"(\S+?):(\d+):", head)
        if not place or "[clang-diagnostic-" in head or place[1] in new_files or (place[1], int(place[2])) in changed:
            found.append(finding)
    return list(dict.fromkeys(found))
