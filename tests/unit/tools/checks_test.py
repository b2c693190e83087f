"""The scripts that check the tree, run on small trees made up here: what they refuse and let be."""

import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
LAYERS = """
lib io: boost/asio/** sys/*.h
layer low: serialization/**
layer high: grid/**
  may include: low io
layer rest: tests/**
  may include: *
closed grid/*.h
  never reaches: io
  except: grid/open.h
"""


class CheckTest(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.root = pathlib.Path(scratch.name)
        self.write("tools/dev/layers.txt", LAYERS)

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def run_script(self, script):
        command = [sys.executable, str(ROOT / "tools" / "dev" / script), str(self.root)]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def assert_passes(self, script):
        result = self.run_script(script)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)

    def assert_refuses(self, script, *said):
        result = self.run_script(script)
        self.assertEqual(result.returncode, 1, result.stdout + result.stderr)
        for text in said:
            self.assertIn(text, result.stdout)


class Layers(CheckTest):
    SCRIPT = "check_layers.py"

    def test_include_downwards_passes(self):
        self.write("serialization/a.h", "#include <vector>\n")
        self.write("grid/b.cc", '#include "serialization/a.h"\n#include <boost/asio/post.hpp>\n')
        self.assert_passes(self.SCRIPT)

    def test_include_upwards_is_refused(self):
        self.write("grid/b.h", "")
        self.write("serialization/a.h", '#include <vector>\n#include "grid/b.h"\n')
        self.assert_refuses(self.SCRIPT, "serialization/a.h:2: low may not include high")

    def test_lib_not_named_is_refused(self):
        self.write("serialization/a.h", "#include <boost/asio/post.hpp>\n")
        self.assert_refuses(self.SCRIPT, "serialization/a.h:1: low may not include io")

    def test_unknown_header_is_refused(self):
        self.write("grid/a.cc", "#include <curl/curl.h>\n")
        self.assert_refuses(self.SCRIPT, "grid/a.cc:1: <curl/curl.h> belongs to no lib")

    def test_include_not_from_the_top_is_refused(self):
        self.write("grid/a.h", "")
        self.write("grid/a.cc", '#include "a.h"\n')
        self.assert_refuses(self.SCRIPT, 'grid/a.cc:1: "a.h" names no file')

    def test_example_may_include_only_an_existing_file_beside_it(self):
        self.write("tools/dev/layers.txt", LAYERS.replace("tests/**", "tools/**"))
        self.write("grid/open.h", "")
        self.write("tools/examples/one/a.h", "")
        self.write("tools/examples/one/a.cc", '#include "a.h"\n#include "b.h"\n')
        self.assert_refuses(self.SCRIPT, 'one/a.cc:2: "b.h" names no file', " 1 breaches")

    def test_closed_header_may_not_reach_a_lib_through_others(self):
        self.write("grid/inner/b.h", "#include <boost/asio/post.hpp>\n")
        self.write("grid/a.h", '#include "grid/inner/b.h"\n')
        self.assert_refuses(self.SCRIPT, "pulls in boost/asio/post.hpp <- grid/inner/b.h <- grid/a.h")

    def test_exception_of_the_closed_may_reach_the_lib_but_not_lend_it(self):
        self.write("grid/open.h", "#include <boost/asio/post.hpp>\n")
        self.assert_passes(self.SCRIPT)
        self.write("grid/a.h", '#include "grid/open.h"\n')
        self.assert_refuses(self.SCRIPT, "grid/a.h:1: pulls in boost/asio/post.hpp <- grid/open.h")

    def test_closed_file_may_not_reach_a_named_header(self):
        self.write("tools/dev/layers.txt", LAYERS + "closed grid/a.h\n  never reaches: grid/inner/c.h\n")
        self.write("grid/a.h", "")
        self.assert_refuses(self.SCRIPT, "names nothing: grid/inner/c.h")
        self.write("grid/inner/c.h", "")
        self.write("grid/inner/b.h", '#include "grid/inner/c.h"\n')
        self.assert_passes(self.SCRIPT)
        self.write("grid/a.h", '#include "grid/inner/b.h"\n')
        self.assert_refuses(self.SCRIPT, "pulls in grid/inner/c.h <- grid/inner/b.h <- grid/a.h")

    def test_circle_is_refused(self):
        self.write("grid/inner/a.h", '#include "grid/inner/b.h"\n')
        self.write("grid/inner/b.h", '#include "grid/inner/a.h"\n')
        self.assert_refuses(self.SCRIPT, "circle: grid/inner/a.h -> grid/inner/b.h")


class Tests(CheckTest):
    SCRIPT = "check_tests.py"

    def check(self, line, folder="tests/unit/mux"):
        self.write(f"{folder}/a_test.cc", line + "\n")

    def test_words_in_comments_and_literals_pass(self):
        self.check("""// never sleep_for
        /* std::thread
           steady_clock::now() */
        const char* a = "usleep(3)"; char q = '"'; int n = 1'000;
        const char* b = R"x(std::thread)x"; loop.Sleep(1); clock.now();
        asio::steady_timer woken(io, asio::steady_timer::time_point::max());""")
        self.assert_passes(self.SCRIPT)

    def test_real_things_are_refused(self):
        for line in [
            "std::this_thread::sleep_for(1ms);",
            "std::this_thread::sleep_until(then);",
            "usleep(3);",
            "sleep(1);",
            "auto t = std::chrono::system_clock::now();",
            "auto t = steady_clock::now();",
            "std::thread t(run);",
            "auto f = std::async(run);",
            "boost::asio::ip::tcp::acceptor a(io);",
            "boost::asio::steady_timer t(io, 5ms);",
            "timer.expires_after(5ms);",
            "int s = ::socket(AF_INET, SOCK_STREAM, 0);",
            "#include <sys/socket.h>",
            "char q = '\"'; usleep(3); char r = '\"';",
        ]:
            with self.subTest(line):
                self.check(line)
                self.assert_refuses(self.SCRIPT, "tests/unit/mux/a_test.cc:1: ")

    def test_scenarios_and_regressions_are_checked_too(self):
        for folder in ["tests/scenario", "tests/regress"]:
            self.check("usleep(3);", folder)
        self.assert_refuses(self.SCRIPT, "tests/scenario/a_test.cc:1", "tests/regress/a_test.cc:1")

    def test_live_tests_are_left_alone(self):
        self.check("int a;")
        self.check("std::thread t(run);", "tests/live")
        self.assert_passes(self.SCRIPT)


class Changed(CheckTest):
    """tools/dev/changed, in a repository of its own."""

    def git(self, *arguments):
        identity = ["-c", "user.name=t", "-c", "user.email=t@localhost"]
        subprocess.run(["git", "-C", str(self.root), *identity, *arguments], check=True, capture_output=True)

    def test_newest_first(self):
        self.write("tools/dev/changed", (ROOT / "tools" / "dev" / "changed").read_text())
        self.git("init")
        for name in ("z.cc", "a.cc", "m.cc"):
            self.write(name, "int x;\n")
            self.git("add", "-A")
            self.git("commit", "-m", name)
        self.write("a.cc", "int y;\n")
        self.write("new.cc", "int x;\n")
        changed = subprocess.run(["sh", str(self.root / "tools" / "dev" / "changed"), "*.cc"], capture_output=True,
                                 text=True, check=True, env={**os.environ, "GRID_BASE": ""})
        self.assertEqual(sorted(changed.stdout.split()[:2]), ["a.cc", "new.cc"])
        self.assertEqual(changed.stdout.split()[2:], ["m.cc", "z.cc"])

    def commit(self, files: dict[str, str]) -> None:
        if not (self.root / ".git").exists():
            self.write("tools/dev/changed", (ROOT / "tools" / "dev" / "changed").read_text())
            self.git("init", "-b", "main")
        for name, text in files.items():
            self.write(name, text)
        self.git("add", "-A")
        self.git("commit", "-m", "change")

    def changed(self, *options: str, base: str = "") -> list[str]:
        command = ["sh", str(self.root / "tools" / "dev" / "changed"), *options, "*.cc"]
        return sorted(subprocess.check_output(command, text=True, env={**os.environ, "GRID_BASE": base}).split())

    def test_branch_counts_from_the_merge_base(self) -> None:
        self.commit({"main.cc": "int x;\n"})
        self.git("branch", "topic")
        self.commit({"main.cc": "int y;\n"})
        self.git("checkout", "topic")
        self.assertEqual(self.changed(), [])
        self.commit({"topic.cc": "int z;\n"})
        self.assertEqual(self.changed(), ["topic.cc"])
        self.assertEqual(self.changed(base="main"), ["topic.cc"])
        # As the checkout of a pull request has it.
        self.git("checkout", "--detach")
        self.git("update-ref", "refs/remotes/origin/main", "main")
        self.git("branch", "-D", "main")
        self.assertEqual(self.changed(), ["topic.cc"])

    def test_main_counts_recent_commits_even_if_detached(self) -> None:
        self.commit({"main.cc": "int x;\n"})
        self.assertEqual(self.changed(), ["main.cc"])
        self.git("checkout", "--detach")
        self.assertEqual(self.changed(), ["main.cc"])

    def test_lost_includes_are_compared_by_base_name(self) -> None:
        before = '#include <map>\n#include "grid/a.h"\nint x;\n'
        after = {
            "lost.cc": before.replace("#include <map>\n", ""),
            "replaced.cc": before.replace("a.h", "b.h"),
            "gained.cc": "#include <set>\n" + before,
            "commented.cc": before + "  // A comment.\n",
            "header_moved.cc": before.replace("grid/", "grid/io/"),
        }
        self.commit(dict.fromkeys([*after, "old.cc"], before))
        self.git("mv", "old.cc", "moved_and_lost.cc")
        self.commit({**after, "moved_and_lost.cc": after["lost.cc"]})
        self.assertEqual(self.changed(base="HEAD~"), [])
        self.assertEqual(self.changed("--lost-includes", base="HEAD~"), ["lost.cc", "moved_and_lost.cc", "replaced.cc"])


class Build(CheckTest):
    """grid_build of tools/dev/jobs.sh, with a cmake and a df that say what they are told."""

    def build(self, status, free_mib):
        self.write("bin/cmake", f"#!/bin/sh\nexit {status}\n")
        self.write("bin/df", f"#!/bin/sh\necho heading\necho disk 9999 1 {free_mib} 1% /\n")
        for program in (self.root / "bin").iterdir():
            program.chmod(0o755)
        script = 'set -eu; PATH=$PWD/bin:$PATH; . "$0"; grid_build release'
        return subprocess.run(["sh", "-c", script, str(ROOT / "tools" / "dev" / "jobs.sh")], cwd=self.root,
                              capture_output=True, text=True, check=False)

    def test_failure_on_a_full_disk_names_it(self):
        result = self.build(status=1, free_mib=12)
        self.assertEqual(result.returncode, 1)
        self.assertIn("only 12 MiB free", result.stderr)

    def test_failure_with_room_does_not(self):
        result = self.build(status=1, free_mib=5000)
        self.assertEqual((result.returncode, result.stderr), (1, ""))

    def test_success_does_not(self):
        result = self.build(status=0, free_mib=12)
        self.assertEqual((result.returncode, result.stderr), (0, ""))


if __name__ == "__main__":
    unittest.main()
