"""Runs tools/test and tests/schedule with CMake, Ninja and ctest, on a project whose compiler is a script."""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
# A source is a shell script that runs when it is "compiled". The program is the file NAME.run.
PROJECT = """
cmake_minimum_required(VERSION 4.4)
set(CMAKE_CXX_COMPILER_ID_RUN ON)
set(CMAKE_CXX_COMPILER_FORCED ON)
unset(CMAKE_LINKER_TYPE CACHE)
project(small CXX)
set(CMAKE_CXX_COMPILE_OBJECT "sh -e <SOURCE> && touch <OBJECT>")
set(CMAKE_CXX_LINK_EXECUTABLE "cp ${PROJECT_SOURCE_DIR}/<TARGET>.run <TARGET>")
include(tools/cmake/targets.cmake)
enable_testing()
foreach(name IN LISTS programs)
  add_executable(${name} ${name}.cc)
endforeach()
foreach(name core_live_tests live_tests core_unit_tests unit_tests)
  add_test(NAME ${name} COMMAND ${name})
endforeach()
grid_live_test(core_live_tests core_live_tests)
grid_live_test(live_tests live_tests helper)
set_tests_properties(core_live_tests core_unit_tests PROPERTIES LABELS core)
add_test(NAME fault_tests COMMAND live_tests)
set_tests_properties(fault_tests PROPERTIES RUN_SERIAL ON)
add_subdirectory(tests/schedule)
"""
PROGRAMS = """grid_core grid_cluster grid_admin gridctl_parts fuzz_replay core_unit_tests core_scenario_tests
    core_live_tests unit_tests scenario_tests live_tests page_size_tests load_tests helper""".split()


def wait_for(file: str) -> str:
    return f"timeout 60 sh -c 'until [ -e {file} ]; do sleep 0.05; done'"


class ScheduleTest(unittest.TestCase):
    def setUp(self) -> None:
        self.root = pathlib.Path(tempfile.mkdtemp(prefix="schedule"))
        self.addCleanup(shutil.rmtree, self.root)
        for name in ("tools/test", "tools/dev/jobs.sh", "tools/cmake/targets.cmake", "CMakePresets.json"):
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, self.root / name)
        shutil.copytree(ROOT / "tests/schedule", self.root / "tests/schedule")
        (self.root / "CMakeLists.txt").write_text(f"set(programs {' '.join(PROGRAMS)})\n{PROJECT}")
        self.script("tools/setup")
        for name in PROGRAMS:
            self.script(f"{name}.cc")
            self.script(f"{name}.run")
        self.machine(cores=2, memory_kb=16_000_000)

    def script(self, name: str, body: str = "") -> None:
        path = self.root / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"#!/bin/sh -e\n{body}\n")
        path.chmod(0o755)

    def machine(self, cores: int, memory_kb: int) -> None:
        self.script("bin/nproc", f"echo {cores}")
        awk = shutil.which("awk")
        self.script("bin/awk", f'case $1 in *MemAvailable*) echo {memory_kb} ;; *) exec {awk} "$@" ;; esac')

    def shell(self, command: str) -> "subprocess.CompletedProcess[str]":
        environment = {name: value for name, value in os.environ.items() if not name.startswith("GRID_")}
        environment["PATH"] = f"{self.root}/bin:{os.environ['PATH']}"
        return subprocess.run(command, shell=True, cwd=self.root, env=environment, text=True, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def check(self, command: str, passed: str, failed: str = "") -> str:
        """Runs the command, and compares the names of the tests that have passed and failed."""
        done = self.shell(command)
        results = {line.split(": ")[1].split()[0]: " Passed " in line
                   for line in done.stdout.splitlines() if " Test " in line and "sec" in line and " #" in line}
        self.assertEqual(results, {**dict.fromkeys(passed.split(), True), **dict.fromkeys(failed.split(), False)},
                         done.stdout)
        self.assertEqual(done.returncode != 0, bool(failed), done.stdout)
        return done.stdout

    def built(self) -> set[str]:
        return {name for name in PROGRAMS if (self.root / "build/release" / name).exists()}

    def test_live_tests_run_during_the_build_and_the_others_after_it(self) -> None:
        # The compiler and the live test each wait until the other has started.
        self.script("unit_tests.cc", f"touch compiling; {wait_for('tested')}")
        self.script("core_live_tests.run", f"[ -e helper ]; {wait_for('compiling')}; touch tested")
        self.check("tools/test", "remaining_build core_live_tests live_tests core_unit_tests unit_tests fault_tests")
        self.assertEqual(self.built(), set(PROGRAMS))
        self.check("ctest --preset quick", "core_live_tests live_tests core_unit_tests unit_tests fault_tests")

    def test_failures_hide_no_other_result_and_no_outdated_program_runs(self) -> None:
        self.check("tools/test quick -R ^unit_tests", "unit_tests")
        self.script("core_unit_tests.cc", "echo first error; false")
        self.script("core_live_tests.cc", "echo second error; false")
        self.script("unit_tests.run", "false")
        (self.root / "build/release/unit_tests").unlink()
        output = self.check("GRID_JOBS=1 tools/test", "live_tests fault_tests",
                            failed="remaining_build core_live_tests core_unit_tests unit_tests")
        self.assertIn("first error", output)
        self.assertIn("second error", output)

    def test_a_compile_error_fails_the_run_although_the_selected_tests_pass(self) -> None:
        self.script("helper.cc", "false")
        done = self.shell("tools/test quick -R ^unit_tests")
        self.assertIn("100% tests passed", done.stdout)
        self.assertEqual(done.returncode, 1)

    def test_targets_and_presets_limit_the_build(self) -> None:
        self.check("GRID_TARGETS=core_unit_tests tools/test core -R unit", "core_unit_tests")
        self.assertEqual(self.built(), {"core_unit_tests"})
        self.check("tools/test core", "remaining_build core_live_tests core_unit_tests")
        self.assertNotIn("live_tests", self.built())

    def test_only_large_units_have_the_lower_limit(self) -> None:
        self.machine(cores=8, memory_kb=5_200_000)
        self.script("live_tests.cc", f"touch large; {wait_for('small')}")
        self.script("helper.cc", f"touch small; {wait_for('large')}")
        self.check("GRID_TARGETS='live_tests helper' tools/test quick -R ^live", "live_tests")
        self.assertIn("pool large\n  depth = 1\n", (self.root / "build/release/CMakeFiles/rules.ninja").read_text())
        self.assertEqual((self.root / "build/release/build.ninja").read_text().count("pool = large"), 11)

    def test_jobs_follow_the_cores_and_the_memory(self) -> None:
        for cores, memory_kb, setting, expected in (
                (8, 15_700_000, "", "4 5"), (8, 32_000_000, "", "8 8"), (2, 15_700_000, "", "2 2"),
                (8, 7_500_000, "", "2 2"), (8, 1_000_000, "", "1 1"), (2, 1_000_000, "GRID_JOBS=6", "6 6")):
            self.machine(cores, memory_kb)
            done = self.shell(f". tools/dev/jobs.sh; {setting}\n"
                              "large=$(grid_jobs quick); echo $large $(grid_jobs_with_small_units $large)")
            self.assertEqual(done.stdout.strip(), expected, (cores, memory_kb))


if __name__ == "__main__":
    unittest.main()
