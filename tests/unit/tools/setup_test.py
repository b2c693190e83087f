"""Tests tools/setup and tools/test without root, on a PATH with fake compilers and package managers."""
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

HERE = pathlib.Path(__file__).resolve().parent
SCRIPTS = ("setup", "test", "dev/setup_portable", "dev/conda.sh", "dev/jobs.sh")
UTILITIES = ("cat", "cut", "date", "dirname", "grep", "mkdir", "mktemp", "rm", "sed", "sort")


class SetupTest(unittest.TestCase):
    def setUp(self) -> None:
        self.root = pathlib.Path(tempfile.mkdtemp(prefix="user's tree "))
        self.addCleanup(shutil.rmtree, self.root)
        for folder in ("bin", "tools/dev", "build/release"):
            (self.root / folder).mkdir(parents=True)
        for name in SCRIPTS:
            shutil.copy(HERE.parents[2] / "tools" / name, self.root / "tools" / name)
        for name in UTILITIES:
            (self.root / "bin" / name).symlink_to(str(shutil.which(name)))
        self.fake("id", "echo 1000")

    def fake(self, name: str, body: str = "") -> None:
        path = self.root / "bin" / name
        path.write_text(f"#!/bin/sh\n{body}\n")
        path.chmod(0o755)

    def fake_build_tools(self) -> None:
        self.fake("g++", "echo 14.2.1")
        for name in ("cmake", "ctest", "ninja", "pkg-config"):
            self.fake(name)

    def run_tool(self, name: str, status: int, **variables: str) -> str:
        environment = {"PATH": str(self.root / "bin"), "HOME": str(self.root), "GRID_JOBS": "1", **variables}
        done = subprocess.run([self.root / "tools" / name], env=environment, text=True, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def test_missing_programs_are_listed_with_or_without_debian_and_sudo(self) -> None:
        for failing in ("nothing", "dpkg-query", "sudo"):
            self.fake(failing, "exit 1")
            self.assertIn("missing programs: g++ cmake ninja", self.run_tool("setup", 1))

    def test_missing_libraries_are_listed(self) -> None:
        self.fake_build_tools()
        self.fake("cmake", "echo '  grid: needs libzstd-dev: run tools/setup' >&2; exit 1")
        self.assertIn("missing libraries: libzstd-dev\n", self.run_tool("setup", 1))

    def test_installed_packages_come_before_conda_forge(self) -> None:
        self.fake_build_tools()
        self.fake("micromamba", "exit 1")
        self.assertIn("packages of this machine", self.run_tool("test", 0))

    def test_conda_forge_replaces_an_old_compiler_once(self) -> None:
        self.fake_build_tools()
        self.fake("g++", "echo 11")
        self.fake("conda", 'mkdir -p "$5"')
        self.fake("ctest", 'echo "$PATH"')
        cache = self.root / "build/release/CMakeCache.txt"
        cache.touch()
        self.assertIn(f"{self.root}/.cache/grid-conda/build/bin:", self.run_tool("test", 0))
        self.assertFalse(cache.exists())
        cache.touch()
        self.assertEqual(self.run_tool("setup", 0), "")
        self.assertTrue(cache.exists())

    def test_a_failed_download_leaves_no_choice(self) -> None:
        self.fake("mamba", "exit 1")
        self.run_tool("test", 1)
        self.assertFalse((self.root / "build/env.sh").exists())

    def test_ci_accepts_only_the_packages_of_debian(self) -> None:
        self.fake_build_tools()
        self.assertIn("not a Debian system", self.run_tool("setup", 1, GRID_REQUIRE_PROGRAMS="1"))

    def test_a_test_without_its_program_is_named_but_fails_in_ci(self) -> None:
        self.fake_build_tools()
        (self.root / "sample.py").write_text(
            "import unittest, outside_program\n"
            "class Store(unittest.TestCase):\n"
            "    def test_put(self): outside_program.need_program(self, 'etcd')\n"
            "unittest.main()\n")
        self.fake("ctest", 'GRID_REQUIRE_PROGRAMS=$REQUIRE "$PYTHON" sample.py')
        python = {"PYTHON": sys.executable, "PYTHONPATH": str(HERE)}
        self.assertIn("skipped: Store.test_put needs etcd", self.run_tool("test", 0, **python))
        self.assertIn("needs etcd", self.run_tool("test", 1, REQUIRE="1", **python))


if __name__ == "__main__":
    unittest.main()
