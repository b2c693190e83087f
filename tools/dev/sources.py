"""The project's sources, each with the command by which clang++ compiles it: for tools/dev/tidy and tools/dev/alone."""

import dataclasses
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

ROOT = pathlib.Path(__file__).resolve().parents[2]
TREE = "build/tidy"
# bench/peers is built on its own; tests/consumer and tests/compile_fail are other projects.
OTHERS = re.compile(r"(bench/peers|tests/consumer|tests/compile_fail)/")


@dataclasses.dataclass(frozen=True)
class Source:
    path: str
    object: str  # what the build makes of it, in the build's folder
    command: tuple  # the compiler and its flags, without input and output

    @property
    def target(self):
        return self.object.partition(".dir/")[0]


def output(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout


def compiles(made, *flags):
    """Runs the build's own command for one object, so that its compiler cache is asked, but not those of the
    libraries that the build would finish first."""
    command = output("ninja", "-C", TREE, "-t", "commands", "-s", made).decode().strip()
    pathlib.Path(TREE, made).parent.mkdir(parents=True, exist_ok=True)
    return subprocess.run(" ".join([command, *flags]), shell=True, cwd=TREE, check=False).returncode == 0


def configured(named):
    """The sources that are `named`, or all. Configures TREE without precompiled headers, which would hide a missing
    include, and builds only the code that protoc writes. Changes to the project's folder."""
    os.chdir(ROOT)
    output("cmake", "--preset", "clang", "-B", TREE, "--log-level=WARNING", "-DCMAKE_DISABLE_PRECOMPILE_HEADERS=ON")
    known = {}
    for entry in json.loads(pathlib.Path(TREE, "compile_commands.json").read_text()):
        *command, _o, made, _c, _file = shlex.split(entry["command"])
        path = os.path.relpath(entry["file"])
        known[path] = Source(path, made, tuple(command))
    subprocess.run(["cmake", "--build", TREE, "--target", "messages", "--", "--quiet"], check=True,
                   stdout=sys.stderr)
    everything = output("git", "ls-files", "-co", "--exclude-standard", "--", "*.cc").decode().split()
    paths = sorted(path for path in named or everything if not OTHERS.match(path))
    for path in paths:
        if path not in known:
            print(f"{path} is not compiled on this machine", file=sys.stderr)
    return [known[path] for path in paths if path in known]


def side_by_side(function, items):
    jobs = int(output("sh", "-c", ". tools/dev/jobs.sh; grid_jobs clang"))
    with ThreadPoolExecutor(jobs) as pool:
        return list(pool.map(function, items))
