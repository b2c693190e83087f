#!/usr/bin/env python3
"""A build through ccache sees a changed macro of a precompiled header, such as GRID_VERSION."""

import os
import pathlib
import subprocess
import tempfile
import unittest

from outside_program import need_program

SETTINGS = pathlib.Path(__file__).resolve().parents[3] / "tools/cmake/compiler.cmake"
PROJECT = f"""
cmake_minimum_required(VERSION 4.4)
project(cached CXX)
set(GRID_CCACHE ON)
include("{SETTINGS}")
add_executable(program main.cc)
target_include_directories(program PRIVATE .)
target_precompile_headers(program PRIVATE <version.h>)
"""


class CcacheTest(unittest.TestCase):
    def test_each_clone_gets_its_own_version(self):
        need_program(self, "ccache")
        with tempfile.TemporaryDirectory() as folder:
            environment = {**os.environ, "CCACHE_DIR": f"{folder}/cache"}
            for number, version in enumerate((7, 8, 7)):
                clone = pathlib.Path(folder, str(number))
                clone.mkdir()
                (clone / "CMakeLists.txt").write_text(PROJECT)
                (clone / "version.h").write_text(f"#define VERSION {version}\n")
                (clone / "main.cc").write_text("int main() { return VERSION; }\n")
                for command in (["cmake", "-GNinja", "-Bbuild"], ["cmake", "--build", "build"]):
                    subprocess.run(command, cwd=clone, env=environment, check=True)
                self.assertEqual(subprocess.run([clone / "build/program"]).returncode, version)


if __name__ == "__main__":
    unittest.main()
