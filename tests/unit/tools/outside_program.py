"""Skips a test whose program is not installed, by the rules of tests/live/outside_program.h."""
import os
import shutil
import unittest


def need_program(test: unittest.TestCase, program: str) -> None:
    if shutil.which(program):
        return
    if os.environ.get("GRID_REQUIRE_PROGRAMS"):
        test.fail(f"needs {program}, which tools/setup --tests installs on Debian")
    with open(os.environ.get("GRID_SKIPPED_LOG", os.devnull), "a", encoding="utf-8") as log:
        log.write(f"{test.id().removeprefix('__main__.')} needs {program}\n")
    test.skipTest(f"needs {program}")
