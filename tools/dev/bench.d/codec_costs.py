"""The instructions and the compile time that the codec costs. They vary little, so each is measured once."""

import json
import os
import pathlib
import re
import resource
import shlex
import subprocess
import tempfile

import machine
import running
from loads import Case
from results import Report

SOURCE = "bench/micro/nested_structs.cc"
COMPILE_LIMIT = 300  # seconds
# Otherwise memcpy and memset use an instruction that callgrind counts once for each byte.
TUNABLES = "GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=99999999:glibc.cpu.x86_rep_stosb_threshold=99999999"


def instructions(case: Case, settings: running.Settings) -> Report:
    with tempfile.TemporaryDirectory() as scratch:
        counts = pathlib.Path(scratch, "counts")
        report = running.run_client(
            ["env", TUNABLES, "valgrind", "-q", "--tool=callgrind", "--toggle-collect=*CountInstructionsOf*",
             f"--callgrind-out-file={counts}", settings.folder_of(case) / case.program, *case.run], [], running.LIMIT)
        total = re.search(r"^totals: ([1-9]\d*)", machine.read(counts), re.MULTILINE)
    if total is None:
        raise running.Failed("callgrind counted no instructions")
    return {"instructions": int(total[1]) / report["iterations"]}


def cpu_of_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def compile_time(case: Case, settings: running.Settings) -> Report:
    """Uses the compiler and the flags of the build tree, without debug information."""
    database = settings.folder_of(case).parent / "compile_commands.json"
    entry = next((each for each in json.loads(database.read_bytes()) if each["file"].endswith(SOURCE)), None)
    if entry is None:
        raise running.Failed(f"{database} lacks {SOURCE}")
    command = [*shlex.split(entry["command"]), "-g0"]
    command[command.index("-o") + 1] = os.devnull
    before = cpu_of_children()
    try:
        subprocess.run(command, cwd=entry["directory"], env={**os.environ, "CCACHE_DISABLE": "1"}, check=True,
                       timeout=COMPILE_LIMIT)
    except subprocess.SubprocessError:
        raise running.Failed(f"{SOURCE} did not compile within {COMPILE_LIMIT} s") from None
    return {"compile_s": cpu_of_children() - before}


def measure(case: Case, settings: running.Settings) -> Report:
    return {"instructions": instructions, "compile_s": compile_time}[case.cost](case, settings)
