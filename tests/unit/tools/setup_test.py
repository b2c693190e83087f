"""Tests tools/setup and the scripts that call it without root, on a PATH with fake compilers and package managers."""
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

HERE = pathlib.Path(__file__).resolve().parent
SCRIPTS = ("setup", "test", "check", "../.ci/run", "dev/setup_portable", "dev/setup_toolchain", "dev/choice.sh",
           "dev/conda.sh", "dev/jobs.sh", "dev/steps.sh")
UTILITIES = ("cat", "cut", "date", "dirname", "env", "getconf", "grep", "mkdir", "mktemp", "rm", "sed", "sort", "tee",
             "xargs", "chmod", "ln", "mv", "paste", "tr")
LISTS_LOCK = "E: Could not get lock /var/lib/apt/lists/lock. It is held by process 7 (apt-get)"
INSTALL_LOCKS = ("E: Could not get lock /var/lib/dpkg/lock-frontend. It is held by process 7 (unattended-upgr)",
                 "E: Could not get lock /var/cache/apt/archives/lock. It is held by process 7 (apt-get)",
                 "dpkg: error: dpkg database lock was locked by another process with pid 7")


class FakeMachine(unittest.TestCase):
    def setUp(self) -> None:
        self.root = pathlib.Path(tempfile.mkdtemp(prefix="user's tree "))
        self.addCleanup(shutil.rmtree, self.root)
        for folder in ("bin", ".ci", "tools/dev", "tests/model", "build/release"):
            (self.root / folder).mkdir(parents=True)
        for name in SCRIPTS:
            shutil.copy(HERE.parents[2] / "tools" / name, self.root / "tools" / name)
        for name in UTILITIES:
            (self.root / "bin" / name).symlink_to(str(shutil.which(name)))
        self.fake("id", "echo 1000")

    def fake(self, name: str, body: str = "", folder: str = "bin") -> None:
        path = self.root / folder / name
        path.unlink(missing_ok=True)  # a link would lead to the machine's own program
        path.write_text(f"#!/bin/sh\n{body}\n")
        path.chmod(0o755)

    def fake_build_tools(self) -> None:
        self.fake("g++", "echo 16.2.0")
        self.fake("cmake", "echo cmake version 4.10.1")
        for name in ("ctest", "ninja", "pkg-config"):
            self.fake(name)

    def run_tool(self, name: str, status: int, *arguments: str, **variables: str) -> str:
        environment = {"PATH": str(self.root / "bin"), "HOME": str(self.root), "GRID_JOBS": "1", **variables}
        done = subprocess.run([self.root / "tools" / name, *arguments], env=environment, text=True, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def calls(self) -> list[str]:
        """The lines that the fakes have added to ~/calls."""
        return (self.root / "calls").read_text().splitlines()


class SetupTest(FakeMachine):
    def test_missing_programs_are_listed_with_or_without_debian_and_sudo(self) -> None:
        for failing in ("nothing", "dpkg-query", "sudo"):
            self.fake(failing, "exit 1")
            self.assertIn("missing programs: g++ (16 or later) cmake (4.4 or later) ninja", self.run_tool("setup", 1))

    def test_missing_libraries_are_listed(self) -> None:
        self.fake_build_tools()
        self.fake("cmake", "[ $1 != --version ] || { echo 4.4; exit; }\n"
                           "echo '  grid: needs libzstd-dev: run tools/setup' >&2; exit 1")
        self.assertIn("missing libraries: libzstd-dev\n", self.run_tool("setup", 1))

    def test_installed_packages_come_before_conda_forge(self) -> None:
        self.fake_build_tools()
        self.fake("micromamba", "exit 1")
        self.assertIn("packages of this machine", self.run_tool("test", 0))

    def test_conda_forge_replaces_an_old_compiler_once(self) -> None:
        self.fake_build_tools()
        self.fake("g++", "echo 15")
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


class AptLockTest(FakeMachine):
    def setUp(self) -> None:
        super().setUp()
        (self.root / ".deps/usr/include").mkdir(parents=True)
        (self.root / ".deps/usr/include/msgpack.hpp").touch()
        self.fake_build_tools()
        self.fake("dpkg-query", "exit 1")
        self.fake("sudo", 'case $1 in env) exec "$@" ;; esac')
        self.fake("sleep", 'echo "sleep $1" >>"$HOME/calls"')
        for name in ("apt-cache", "systemctl", "micromamba"):
            self.fake(name)

    def fake_apt(self, command: str, error: str, times: int) -> None:
        """The command fails so often. Like apt, the fake translates its errors."""
        self.fake("apt-get", f"""
            for word; do case $word in update | install | download) command=$word ;; esac; done
            echo $command >>"$HOME/calls"
            [ $command != download ] || grep -q update "$HOME/calls" || exit 100
            [ $command = {command} ] && [ "$(grep -c {command} "$HOME/calls")" -le {times} ] || exit 0
            if [ "$LC_ALL" = C ]; then echo '{error}'; else echo 'E: Sperre'; fi >&2
            exit 100""")

    def test_update_waits_for_the_lock_of_the_lists_and_says_so_once(self) -> None:
        self.fake_apt("update", LISTS_LOCK, 2)
        output = self.run_tool("setup", 0, LANGUAGE="de")
        self.assertEqual(output.count(f"waiting up to 15 minutes for apt's lock: {LISTS_LOCK[3:]}\n"), 1)
        self.assertEqual(self.calls(), ["update", "sleep 5", "update", "sleep 5", "update", "install"])
        self.assertFalse((self.root / "build/env.sh").exists())

    def test_an_etcd_that_debian_did_not_install_stays(self) -> None:
        self.fake_apt("update", "", 0)
        self.assertIn(" etcd-server", self.run_tool("setup", 0))
        self.fake("etcd")
        self.assertNotIn("etcd", self.run_tool("setup", 0))

    def test_install_waits_for_each_of_its_locks(self) -> None:
        for lock in INSTALL_LOCKS:
            (self.root / "calls").write_text("")
            self.fake_apt("install", lock, 1)
            self.assertIn("waiting up to", self.run_tool("setup", 0))
            self.assertEqual(self.calls(), ["update", "install", "sleep 5", "install"])

    def test_the_update_before_a_download_waits_too(self) -> None:
        shutil.rmtree(self.root / ".deps")
        self.fake("dpkg-query", "echo installed")
        for name in ("dpkg-deb", "cp", "mv"):
            self.fake(name)
        self.fake_apt("update", LISTS_LOCK, 1)
        self.run_tool("setup", 0)
        self.assertEqual(self.calls(), ["download", "update", "sleep 5", "update", "download"])

    def test_a_lasting_lock_fails_after_15_minutes_and_selects_no_other_packages(self) -> None:
        self.fake_build_tools()
        self.fake_apt("update", LISTS_LOCK, 1000)
        self.assertIn("still locked after 15 minutes", self.run_tool("setup", 1))
        self.assertEqual(self.calls().count("sleep 5"), 15 * 60 // 5)
        self.assertFalse((self.root / "build/env.sh").exists())

    def test_another_error_selects_other_packages_without_a_wait(self) -> None:
        self.fake_build_tools()
        self.fake_apt("update", "E: Could not open lock file /var/lib/apt/lists/lock - open (13: Permission denied)", 1)
        self.assertIn("Permission denied", self.run_tool("setup", 0))
        self.assertEqual(self.calls(), ["update"])
        self.assertTrue((self.root / "build/env.sh").exists())


class ToolchainTest(FakeMachine):
    """On a Debian that has all its packages."""

    def setUp(self) -> None:
        super().setUp()
        (self.root / ".deps/usr/include").mkdir(parents=True)
        (self.root / ".deps/usr/include/msgpack.hpp").touch()
        self.fake_build_tools()
        self.fake("node", "echo v26.1.0")
        self.fake("npm", 'mkdir -p "$3"; echo npm >>"$HOME/calls"')
        self.fake("dpkg-query", "echo installed")
        self.fake("ctest", 'g++ -c; echo "$LD_LIBRARY_PATH"')
        (self.root / "calls").touch()

    def fake_conda(self) -> None:
        """Its compiler prints its arguments."""
        self.fake("micromamba", """mkdir -p "$5/bin"; for last; do :; done; echo "$last" >>"$HOME/calls"
            printf '#!/bin/sh\\necho "new g++ 16 $*"\\n' >"$5/bin/g++"; chmod +x "$5/bin/g++" """)

    def test_recent_programs_need_no_choice(self) -> None:
        self.assertEqual(self.run_tool("setup", 0, "--core"), "")
        self.assertFalse((self.root / "build/env.sh").exists())

    def test_an_old_program_without_conda_fails_with_both_remedies(self) -> None:
        for program, old, needed in ("node", "v25.9.0", 26), ("cmake", "cmake version 4.3.9", 4.4), ("g++", "9", 16):
            self.fake(program, f"echo {old}")
            output = self.run_tool("setup", 1, "--tests")
            self.assertIn(f"needs {program} {needed} or later: put it on the PATH, or put micromamba", output)

    def test_only_the_old_program_comes_from_conda_forge_also_in_ci(self) -> None:
        self.fake("g++", "echo 12")
        self.fake_conda()
        output = self.run_tool("test", 0, GRID_REQUIRE_PROGRAMS="1")
        self.assertIn(f"new g++ 16 --sysroot=/ -c\n{self.root}/.cache/grid-conda/gxx/exposed\n", output)
        self.assertEqual(self.calls(), ["gxx=16", "npm"])

    def test_the_choice_lasts_until_the_machine_has_the_program(self) -> None:
        self.fake("g++", "echo 12")
        self.fake("node", "echo v18.0.0")
        self.fake_conda()
        self.run_tool("setup", 0, "--tests")
        (cache := self.root / "build/release/CMakeCache.txt").touch()
        self.run_tool("setup", 0, "--core", PATH=f"{self.root}/.cache/grid-conda/gxx/exposed:{self.root}/bin")
        self.assertTrue(cache.exists())
        self.fake_build_tools()
        self.fake("node", "echo v26.1.0")
        self.run_tool("setup", 0, "--core")
        self.assertFalse(cache.exists() or (self.root / "build/env.sh").exists())

    def test_other_versions_of_the_npm_packages_are_replaced(self) -> None:
        for _ in range(2):
            self.run_tool("setup", 0, "--tests")
        (self.root / ".deps/npm/packages").write_text("eslint@9.39.1")
        self.run_tool("setup", 0, "--tests")
        self.assertEqual(self.calls(), ["npm", "npm"])


class StepsTest(FakeMachine):
    def setUp(self) -> None:
        super().setUp()
        for name in ("tools/setup", "tools/test", "tests/model/run", *(f"tools/dev/{name}" for name in (
                "block_device", "format", "lint.py", "tidy", "docs", "headers", "alone"))):
            self.fake(name, f'echo {name} "$@" >>"$HOME/calls"', ".")
        self.fake("git")
        self.fake("changed", "echo changed.h", "tools/dev")

    def test_check_sets_up_a_fresh_clone_before_its_first_step(self) -> None:
        self.run_tool("check", 0, "headers")
        self.assertEqual(self.calls(), ["tools/setup --tests", "tools/dev/headers"])

    def test_no_step_runs_after_a_failed_setup(self) -> None:
        self.fake("setup", "exit 1", "tools")
        self.assertNotIn("=== headers", self.run_tool("check", 1, "headers"))

    def test_ci_runs_the_tests_once_and_every_step_after_an_hour(self) -> None:
        self.run_tool("../.ci/run", 0, SECONDS="4000")
        self.assertEqual([call for call in self.calls() if call.startswith("tools/test")], ["tools/test ci"])
        self.assertEqual(self.calls()[-2:], ["tools/dev/headers changed.h", "tools/dev/alone changed.h"])

    def test_no_exit_status_skips_a_step(self) -> None:
        self.fake("headers", "exit 77", "tools/dev")
        self.assertRegex(self.run_tool("check", 1, "headers"), "headers +FAILED")


if __name__ == "__main__":
    unittest.main()
