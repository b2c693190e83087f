#!/usr/bin/env python3
"""Runs flake8 on Python files, mypy on those that are no tests, shellcheck on shell scripts, and ESLint on JavaScript.

    tools/dev/lint.py [--root ROOT] [--list]

Every file that git tracks or would add is checked, unless tools/dev/lint_exempt.txt lists it. The language of a
file follows from its suffix or its #! line. The settings are in .flake8, .mypy.ini, .shellcheckrc and
.eslint.config.cjs.
"""

import argparse
import os
import pathlib
import re
import subprocess
import sys

EXEMPT_LIST = "tools/dev/lint_exempt.txt"
# Debian's programs, which tools/setup installs. PATH may lead to those of another Python.
PROGRAMS = pathlib.Path("/usr/bin")
NODE_MODULES = pathlib.Path(__file__).resolve().parents[2] / ".deps/npm/node_modules"
PYTHON_SHEBANG = re.compile(rb"#!.*[/ ]python[\d.]*(\s|$)")
SHELL_SHEBANG = re.compile(rb"#!.*[/ ](ba|da|k)?sh(\s|$)")


def is_test(path: pathlib.PurePath) -> bool:
    return path.parts[0] == "tests" or path.name.endswith("_test.py")


def linters_of(root: pathlib.Path, name: str) -> list[str]:
    path = pathlib.PurePath(name)
    with open(root / path, "rb") as file:
        first_line = file.readline(200)
    if path.suffix == ".py" or PYTHON_SHEBANG.match(first_line):
        return ["flake8"] if is_test(path) else ["flake8", "mypy"]
    if path.suffix in (".sh", ".bash") or SHELL_SHEBANG.match(first_line):
        return ["shellcheck"]
    return ["eslint"] if path.suffix in (".js", ".cjs") else []


def project_files(root: pathlib.Path) -> set[str]:
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    listed = subprocess.run(command, cwd=root, check=True, stdout=subprocess.PIPE).stdout
    # A deleted file stays in git's list until the deletion is staged.
    return {name for name in os.fsdecode(listed).split("\0") if (root / name).is_file()}


def exempt_files(root: pathlib.Path) -> set[str]:
    lines = (root / EXEMPT_LIST).read_text(encoding="utf-8").splitlines()
    return {line for line in lines if line and not line.startswith("#")}


def passes(root: pathlib.Path, linter: str, name: str) -> bool:
    """Checks one file. mypy could not check two files with one base name in a single run."""
    program, options = PROGRAMS / linter, []
    if linter == "eslint":
        program, options = NODE_MODULES / ".bin/eslint", ["--config", ".eslint.config.cjs", "--max-warnings", "0"]
    if not program.exists():
        sys.exit(f"{program} is missing; tools/setup --tests installs it")
    environment = {**os.environ, "NODE_PATH": str(NODE_MODULES)}
    return subprocess.run([str(program), *options, f"./{name}"], cwd=root, env=environment, check=False).returncode == 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--root", type=pathlib.Path, default=pathlib.Path(__file__).resolve().parents[2],
                        help="the top of a git checkout; by default the project of this script")
    parser.add_argument("--list", action="store_true", help="print each linter and file, and run nothing")
    arguments = parser.parse_args()
    root = arguments.root

    files, exempt = project_files(root), exempt_files(root)
    # An entry without a file would exempt the next file that gets this name.
    if stale := sorted(exempt - files):
        sys.exit(f"{EXEMPT_LIST} lists files that do not exist; remove them: {' '.join(stale)}")
    checks = [(linter, name) for name in sorted(files - exempt) for linter in linters_of(root, name)]
    if arguments.list:
        for linter, name in checks:
            print(linter, name)
        return 0
    failed = [(linter, name) for linter, name in checks if not passes(root, linter, name)]
    for linter, name in failed:
        print(f"{name} fails {linter}")
    print(f"{len(checks)} checks, {len(failed)} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
