"""Tests which findings of clang-tidy fail a change."""
import pathlib
import sys
import unittest

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tools/dev"))

import findings  # noqa: E402

DIFF = """--- a.cc
+++ a.cc
@@ -3 +3 @@ void F() {
@@ -7,0 +8,2 @@
@@ -20,2 +21,0 @@
--- b.h
+++ b.h
@@ -1 +1 @@
"""


def finding(place, check="modernize-use-nullptr"):
    return f"{place}:5: error: wrong [{check},-warnings-as-errors]\n  code\nc.h:1:1: note: see here\n"


class FindingsTest(unittest.TestCase):
    def test_a_check_counts_only_in_changed_lines_and_new_files(self):
        new = [finding(place) for place in ("a.cc:3", "a.cc:8", "a.cc:9", "b.h:1", "new.cc:40")]
        old = [finding(place) for place in ("a.cc:1", "a.cc:10", "a.cc:21", "b.h:3", "c.h:1")]
        self.assertEqual(findings.relevant("".join(old + new + old + new), DIFF, ["new.cc"]), new)

    def test_the_compiler_counts_everywhere(self):
        found = [finding("c.h:9", "clang-diagnostic-thread-safety-analysis"), "error: no input files\n"]
        self.assertEqual(findings.relevant("".join(found), DIFF, []), found)


if __name__ == "__main__":
    unittest.main()
