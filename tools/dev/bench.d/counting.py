"""Counts that slow a program down, and therefore come from runs of their own: system calls and instructions."""

import dataclasses
import pathlib
import re
import shutil
import tempfile

import cases
import running
from loads import Case
from results import Report, per_call, ratio


def can_count_instructions() -> bool:
    return shutil.which("valgrind") is not None


def instructions_of(case: Case, settings: running.Settings) -> tuple[int, Report]:
    """The instructions in user space of all the case's processes, from their start to their end."""
    with tempfile.TemporaryDirectory() as scratch:
        valgrind = ("valgrind", "--tool=cachegrind", "--cache-sim=no", f"--log-file={scratch}/log.%p",
                    f"--cachegrind-out-file={scratch}/counts.%p")
        report = running.measure(case, dataclasses.replace(settings, wrapper=valgrind))
        totals = [int(total) for path in pathlib.Path(scratch).glob("counts.*")
                  for total in re.findall(r"^summary: (\d+)", path.read_text(errors="replace"), re.MULTILINE)]
    if len(totals) != (1 if case.serve is None else 2):
        raise running.Failed("valgrind did not count every process")
    return sum(totals), report


def instructions_per_call(case: Case, settings: running.Settings) -> float | None:
    """The difference between a long and a short run leaves out the start and the end of the processes."""
    (few, short), (many, long) = (instructions_of(dataclasses.replace(case, timing=("0s", duration)), settings)
                                  for duration in ("300ms", "1500ms"))
    return ratio(many - few, max(0, long["requests"] - short["requests"]))


def has_instructions(case: Case) -> bool:
    """Small calls of grid. Large ones spend their time in the kernel, where valgrind counts nothing."""
    return case.program == "bench_default" and case.load.startswith(("echo 512 B", "list "))


def is_counted(case: Case) -> bool:
    return case in cases.table_cases() and case.system.startswith(("grid", "release"))


def count(case: Case, settings: running.Settings) -> Report:
    traced = dataclasses.replace(case, run=(*case.run, "--count-system-calls"))
    counts = {"system_calls_per_call": per_call(running.measure(traced, settings), "system_calls")}
    if has_instructions(case) and can_count_instructions():
        counts["instructions_per_call"] = instructions_per_call(case, settings)
    return counts
