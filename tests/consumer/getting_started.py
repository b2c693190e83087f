#!/usr/bin/env python3
"""Follows Getting started and the tutorial as they are printed, and then builds the blob store by its README.

    tests/consumer/getting_started.py BUILD WORK      a built tree, and a folder to use as the home folder

A listing is appended to the file that the text before it names last. Commands run in one shell, except those of
the block "sh second-terminal". Their output must have the lines that follow "# > ".

Two steps would repeat the work of tools/test, and are replaced: tools/setup does nothing, and the tree that the
page configures is not compiled. BUILD is installed in its place.
"""

import contextlib
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parents[2]
START = "grid/docs/getting-started.md"
BLOCK = re.compile(r"^```([^\n]*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
FILE_NAME = {"cpp": r"`(\w+\.(?:cc|h))`", "cmake": r"`(CMakeLists\.txt)`"}
# In place of the build, a dry run checks that the configured tree has the programs that the pages use.
WITHOUT_A_SECOND_BUILD = """
cmake() {
  case "$1 $2" in
    "--build build/install") command cmake "$@" --target gridctl grid_admin grid_http -- -n -f "$PWD/$2/build.ninja" ;;
    "--install build/install") command cmake --install "$BUILD" "${@:3}" ;;
    *) command cmake "$@" ;;
  esac
}
"""


def script_of(page: str, commands: str, listings: bool = True) -> str:
    """The page's blocks that are fenced as `commands`, and the commands that save its listings."""
    text = (ROOT / page).read_text()
    script = ""
    for block in BLOCK.finditer(text):
        language = block[1].partition(" ")[0]
        if block[1] == commands:
            script += block[2]
        elif listings and language in FILE_NAME:
            name = re.findall(FILE_NAME[language], text[:block.start()])[-1]
            script += f"printf %s {shlex.quote(block[2])} >>{name}\n"
    return script


class Terminal:
    """A shell that runs a script, with its output in a file."""

    def __init__(self, script: str, folder: pathlib.Path, log: pathlib.Path) -> None:
        self.expected = re.findall(r"^# > (.*)", script, re.MULTILINE)
        self.log = log
        with log.open("w") as output:
            self.shell = subprocess.Popen(["bash", "-euc", script], cwd=folder, stdin=subprocess.DEVNULL,
                                          stdout=output, stderr=output, start_new_session=True)

    def send(self, number: signal.Signals) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.shell.pid, number)

    def finish(self) -> None:
        """Waits for the script, and checks its status and its output."""
        if self.shell.wait(timeout=900) != 0:
            sys.exit(f"{self.log.read_text()}\n{self.log.name}: the exit status is {self.shell.returncode}")
        remaining = iter(self.log.read_text().splitlines())
        for line in self.expected:
            if line not in remaining:
                sys.exit(f"{self.log.read_text()}\n{self.log.name}: not printed, or not in this order: {line}")


@contextlib.contextmanager
def terminal(script: str, folder: pathlib.Path, name: str) -> Iterator[Terminal]:
    opened = Terminal(script, folder, pathlib.Path.home() / f"{name}.log")
    try:
        yield opened
        opened.finish()
    finally:
        opened.send(signal.SIGKILL)


def make_checkout(folder: pathlib.Path) -> None:
    """Links the project's files into `folder`, so that the page's commands leave the real build folder alone."""
    (folder / "tools").mkdir(parents=True)
    for path in (*ROOT.iterdir(), *(ROOT / "tools").iterdir()):
        name = str(path.relative_to(ROOT))
        if name not in ("build", "tools", "tools/setup"):
            (folder / name).symlink_to(path)
    (folder / "tools/setup").symlink_to(str(shutil.which("true")))


def main() -> None:
    build, home = (pathlib.Path(argument).resolve() for argument in sys.argv[1:])
    shutil.rmtree(home, ignore_errors=True)
    make_checkout(home / "checkout")
    os.environ.update(HOME=str(home), BUILD=str(build))
    # The server must get Ctrl-C even if this test was started as a background job, which ignores it.
    signal.signal(signal.SIGINT, signal.default_int_handler)

    # The last command of the first terminal is the server. The reader opens the second one once it has started.
    *steps, server = re.split(r"^(?=build/server$)", script_of(START, "sh"), flags=re.MULTILINE)
    with terminal(WITHOUT_A_SECOND_BUILD + "".join(steps) + "pwd >~/folder", home / "checkout", "steps"):
        pass
    with terminal(server, pathlib.Path((home / "folder").read_text().rstrip("\n")), "server") as first:
        with terminal(script_of(START, "sh second-terminal", listings=False), home, "client"):
            pass
        first.send(signal.SIGINT)

    (home / "store").mkdir()
    with terminal(script_of("grid/docs/tutorial.md", "sh"), home / "store", "tutorial"):
        pass

    # tests/live runs the blob store's other commands.
    (home / "blobs").mkdir()
    shutil.copy(ROOT / "tools/examples/blob_store/blob_store.cc", home / "blobs")
    blobs = script_of("tools/examples/blob_store/README.md", "sh") + "example_blob_store --help\ngridctl --help"
    with terminal(blobs, home / "blobs", "blob_store"):
        pass
    shutil.rmtree(home)


if __name__ == "__main__":
    main()
