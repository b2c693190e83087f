"""Tests the list of installed headers and their installation. It needs no build and no compiler."""

import os
import pathlib
import re
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
LIST = "tools/cmake/installed_headers.txt"


class InstalledHeadersTest(unittest.TestCase):
    def setUp(self) -> None:
        self.work = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.include = self.work / "prefix/include"

    def tree(self, listed: str, files: dict[str, str]) -> pathlib.Path:
        for name, text in {LIST: listed, **files}.items():
            path = self.work / "tree" / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
        return self.work / "tree"

    def install(self, tree: pathlib.Path, error: str = "") -> None:
        script = self.work / "install.cmake"
        script.write_text(f'include("{ROOT}/tools/cmake/install_headers.cmake")\n'
                          f'grid_install_headers("{tree}" include)\n')
        result = subprocess.run(["cmake", "-DCMAKE_INSTALL_PREFIX=/prefix", "-P", str(script)], text=True,
                                capture_output=True, env={**os.environ, "DESTDIR": str(self.work)})
        self.assertEqual(result.returncode != 0, bool(error), result.stderr)
        self.assertIn(error, result.stderr)

    def test_listed_headers_find_each_other_without_an_include_path(self) -> None:
        self.install(ROOT)
        headers = list(self.include.rglob("*.h"))
        self.assertCountEqual([str(header.relative_to(self.include)) for header in headers],
                              re.findall(r"^\w.*", (ROOT / LIST).read_text(), re.M))
        for header in headers:
            for name in re.findall(r'^\s*#\s*include\s*"(?!absl/)(.+?)"', header.read_text(), re.M):
                self.assertTrue((header.parent / name).is_file(), f"{header} does not find {name}")

    def test_the_list_has_only_documented_headers_and_their_includes(self) -> None:
        path = r"(?:grid|handlers|serialization)/[\w/]+\.h"
        pending = re.findall(path, (ROOT / "grid/docs/reference/headers.md").read_text())
        reached = set()
        while pending:
            if (header := pending.pop()) not in reached:
                reached.add(header)
                pending += re.findall(f'^#include "({path})"', (ROOT / header).read_text(), re.M)
        self.assertCountEqual(re.findall(r"^\w.*", (ROOT / LIST).read_text(), re.M), reached)

    def test_missing_header_is_an_error(self) -> None:
        self.install(self.tree("grid/a.h", {}), error="grid/a.h does not exist")

    def test_include_of_an_unlisted_header_is_an_error(self) -> None:
        tree = self.tree("grid/a.h", {"grid/a.h": '// A\n#include "grid/b.h"\n', "grid/b.h": "// B\n"})
        self.install(tree, error="grid/a.h includes grid/b.h")

    def test_only_includes_are_rewritten(self) -> None:
        text = '// #include "handlers/b.h"\n#include "%s"  // µs; [ ${x} @x@ \\\n'
        self.install(self.tree("grid/a.h\nhandlers/b.h", {"grid/a.h": text % "handlers/b.h", "handlers/b.h": "\n"}))
        self.assertEqual((self.include / "grid/a.h").read_text(), text % "../handlers/b.h")

    def test_header_is_written_again_only_after_a_change(self) -> None:
        copy = self.include / "grid/a.h"
        tree = self.tree("grid/a.h", {"grid/a.h": "// A\n"})
        self.install(tree)
        os.utime(copy, (1, 1))
        self.install(tree)
        self.assertEqual(copy.stat().st_mtime, 1)
        self.install(self.tree("grid/a.h", {"grid/a.h": "// B\n"}))
        self.assertEqual(copy.read_text(), "// B\n")


if __name__ == "__main__":
    unittest.main()
