"""tools/dev/lint.py, run on small git checkouts without history."""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

from outside_program import need_program

ROOT = pathlib.Path(__file__).resolve().parents[3]
# A hook of git's sets variables that would lead to the project's own repository.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}


class CheckoutTest(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.root = pathlib.Path(scratch.name)
        self.git("init", "-q")
        self.write("tools/dev/lint_exempt.txt", "# A comment.\n\n")

    def git(self, *arguments):
        subprocess.run(["git", *arguments], cwd=self.root, env=ENVIRONMENT, check=True, capture_output=True)

    def write(self, name, text=""):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def lint(self, *arguments):
        command = [sys.executable, ROOT / "tools/dev/lint.py", "--root", self.root, *arguments]
        return subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, check=False)


class Selection(CheckoutTest):
    def assert_selects(self, *checks):
        result = self.lint("--list")
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertCountEqual(result.stdout.splitlines(), checks)

    def test_python_by_suffix_and_shebang(self):
        self.write("a b.py")
        self.write("tools/b", "#!/usr/bin/env python3\n")
        self.assert_selects("flake8 a b.py", "mypy a b.py", "flake8 tools/b", "mypy tools/b")

    def test_tests_get_no_mypy(self):
        self.write("tests/helper.py")
        self.write("tools/a_test.py")
        self.assert_selects("flake8 tests/helper.py", "flake8 tools/a_test.py")

    def test_shell_by_suffix_and_shebang(self):
        self.write("a.sh")
        self.write(".ci/b", "#!/bin/sh -e\n")
        self.write("tests/c", "#!/usr/bin/env bash\n")
        self.assert_selects("shellcheck a.sh", "shellcheck .ci/b", "shellcheck tests/c")

    def test_other_files_are_skipped(self):
        self.write("completion", "#!/bin/zsh\n")
        self.write("notes.txt", "Begin with\n#!/bin/sh\n")
        (self.root / "binary").write_bytes(b"\xff\xfe\0")
        self.assert_selects()

    def test_tracked_files_count_unless_deleted_and_ignored_ones_do_not(self):
        self.write(".gitignore", "/build/\n")
        for name in ("build/a.sh", "tracked.sh", "deleted.sh"):
            self.write(name)
        self.git("add", "tracked.sh", "deleted.sh")
        (self.root / "deleted.sh").unlink()
        self.assert_selects("shellcheck tracked.sh")

    def test_exemption_is_for_one_path(self):
        self.write("tools/dev/lint_exempt.txt", "a.sh\n")
        self.write("a.sh")
        self.write("tools/a.sh")
        self.assert_selects("shellcheck tools/a.sh")

    def test_exemption_without_a_file_fails(self):
        self.write("tools/dev/lint_exempt.txt", "gone.py\n")
        result = self.lint("--list")
        self.assertEqual(result.returncode, 1)
        self.assertIn("gone.py", result.stderr)


class Linters(CheckoutTest):
    def setUp(self) -> None:
        for name in ("flake8", "mypy", "shellcheck"):
            need_program(self, f"/usr/bin/{name}")
        super().setUp()

    def test_each_linter_fails_the_run_with_the_settings_of_the_project(self):
        for name in (".flake8", ".mypy.ini", ".shellcheckrc"):
            shutil.copy(ROOT / name, self.root)
        self.write("tests/wide.py", f"TEXT = '{'x' * 100}'\n")
        self.write("tests/unused.py", "import os\n")
        self.write("untyped", "#!/usr/bin/env python3\ndef same(value):\n    return value\n")
        self.write("unquoted.sh", "#!/bin/sh\nls $1\n")
        result = self.lint()
        self.assertEqual(result.returncode, 1)
        self.assertEqual(result.stdout.splitlines()[-4:], ["tests/unused.py fails flake8",
                                                           "unquoted.sh fails shellcheck",
                                                           "untyped fails mypy",
                                                           "5 checks, 3 failed"])

    def test_scripts_of_the_console_share_their_names_and_write_no_html(self):
        need_program(self, str(ROOT / ".deps/npm/node_modules/.bin/eslint"))
        shutil.copy(ROOT / ".eslint.config.cjs", self.root)
        self.write(".gitignore", ".eslint.config.cjs\n")
        self.write("grid/admin/console/good.js", "const limit = 1;\nshow();\n")
        self.write("grid/admin/console/bad.js", "function show() { document.body.innerHTML = limit + limti; }\n")
        result = self.lint()
        self.assertIn("'limti' is not defined", result.stdout)
        self.assertIn("'innerHTML' is restricted", result.stdout)
        self.assertEqual(result.stdout.splitlines()[-2:], ["grid/admin/console/bad.js fails eslint",
                                                           "2 checks, 1 failed"])


if __name__ == "__main__":
    unittest.main()
