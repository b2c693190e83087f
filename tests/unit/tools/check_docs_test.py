"""tools/dev/check_docs.py, run on small trees that are no git checkouts."""

import pathlib
import subprocess
import sys
import tempfile
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parents[3] / "tools" / "dev" / "check_docs.py"


class TreeTest(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.root = pathlib.Path(scratch.name)
        self.page("# Title")

    def write(self, name, *lines):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("".join(line + "\n" for line in lines), encoding="utf-8")

    def page(self, *lines):
        self.write("docs/page.md", *lines)

    def run_script(self, *arguments):
        command = [sys.executable, SCRIPT, "--root", self.root, *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def assert_passes(self, *arguments):
        result = self.run_script(*arguments)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)

    def assert_fails(self, *texts, arguments=()):
        result = self.run_script(*arguments)
        self.assertEqual(result.returncode, 1, result.stdout + result.stderr)
        for text in texts:
            self.assertIn(text, result.stdout)


class Links(TreeTest):
    def test_files_folders_headings_and_urls_pass(self):
        self.write("other.md", "## The `max_inflight` limit, again", "## Twice", "## Twice")
        self.page("# Title", "[a](../other.md#the-max_inflight-limit-again) [b](../other.md#twice-1)",
                  "[c](#title) [d](../docs) [e](https://example.org/none.md)")
        self.assert_passes()

    def test_missing_file(self):
        self.page("", "[text over", "two lines](none.md) ![picture](none.svg)", "", "[label]: gone.md")
        self.assert_fails("docs/page.md:3: the link none.md leads to no file", "none.svg", ":5: the link gone.md")

    def test_link_is_relative_to_its_page(self):
        self.page("[a](docs/page.md)")
        self.assert_fails("leads to no file")

    def test_link_may_not_leave_the_tree(self):
        self.page("[a](../..)")
        self.assert_fails("leads to no file")

    def test_comment_in_a_block_is_no_heading(self):
        self.page("[a](#comment)", "```sh", "# comment", "```")
        self.assert_fails("#comment leads to no heading")

    def test_code_is_no_link(self):
        self.page("`[this](int)`", "```", "[this](int)", "```")
        self.assert_passes()


class Paths(TreeTest):
    def setUp(self):
        super().setUp()
        self.write("grid/mux/session.h")
        self.write("tools/test")

    def test_whole_and_shortened_paths_pass(self):
        self.page("`grid/mux/session.h` `mux/session.h` `session.h` `mux/` `../grid/` `tools/test debug`")
        self.assert_passes()

    def test_missing_paths(self):
        for path in ("grid/session.h", "ssion.h", "grid/none/", "tools/none", "NONE.md"):
            with self.subTest(path):
                self.page(f"See `{path}`.")
                self.assert_fails(f":1: the path {path} does not exist")

    def test_other_words_pass(self):
        self.page("`shop/cart/` `grid/delivery` `/status.json` `shop.pb.h` `absl/status/status.h`",
                  "`build/ci/a.txt` `tools/*.py` ` `")
        self.assert_passes()


class Width(TreeTest):
    def test_characters_count_and_tables_are_free(self):
        self.page("µ" * 110, "| " + "x" * 200)
        self.assert_passes()

    def test_long_prose_and_code(self):
        self.page("x" * 111, "```", "|" * 112, "```")
        self.assert_fails(":1: the line has 111", ":3: the line has 112")


class Blocks(TreeTest):
    def setUp(self):
        super().setUp()
        self.write("tests/live/a_test.cc", "{", "  // [a-call]", "  if (a)", "", "    b();", "  // [a-call]", "}")
        self.write("tools/examples/shop.proto", "message A {}", "message B {}")

    def test_equal_apart_from_common_indentation(self):
        self.page("```cpp a-call", "if (a)", "", "  b();", "```")
        self.assert_passes()

    def test_difference_is_shown(self):
        self.page("```cpp a-call", "if (a)", "", "b();", "```")
        self.assert_fails("differs from tests/live/a_test.cc", "\n+b();")

    def test_block_without_a_name(self):
        self.page("1. In a list:", "   ```cpp", "   b();", "   ```")
        self.assert_fails(":2: a C++ block needs one name")

    def test_markers_must_be_a_pair_in_an_example(self):
        self.write("grid/a.cc", "// [b]", "b();", "// [b]")
        self.write("tools/examples/b.cc", "// [b]", "b();")
        self.page("```cpp b", "b();", "```")
        self.assert_fails("has two lines // [b]")

    def test_proto_is_a_whole_file(self):
        self.page("```proto", "message A {}", "message B {}", "```")
        self.assert_passes()
        self.page("```proto", "message A {}", "```")
        self.assert_fails("equals no .proto file")

    def test_open_block(self):
        self.page("```sh", "true")
        self.assert_fails("not closed")


class KitHeaders(TreeTest):
    HEADER = "grid/testing/tcp_proxy.h"

    def setUp(self) -> None:
        super().setUp()
        self.write("tests/live/a_test.cc", "// [kit-tcp-proxy]", "if (a)", "  b();  // c", "// [kit-tcp-proxy]")

    def test_equal_example_beside_a_diagram_passes(self) -> None:
        self.write(self.HEADER, "// Text; more.", "//   if (a)", "//     b();  // c", "//", "//   a --> b")
        self.assert_passes()

    def test_difference_is_shown(self) -> None:
        self.write(self.HEADER, "// Text.", "//   if (a)", "//     d();")
        self.assert_fails("tcp_proxy.h:2: the block kit-tcp-proxy differs", "\n+  d();")
        self.assert_passes("--links-only")

    def test_missing_example(self) -> None:
        self.write(self.HEADER, "// Text.")
        self.assert_fails("lacks the example kit-tcp-proxy")

    def test_untested_example_fails_only_in_the_kit(self) -> None:
        self.write("grid/probe.h", "//   a();")
        self.assert_passes()
        self.write("grid/testing/probe.h", "//   a();")
        self.assert_fails("has two lines // [kit-probe]")


class Quotations(TreeTest):
    PAGE = "grid/docs/reference/troubleshooting.md"

    def test_joined_literals_and_variable_parts_pass(self) -> None:
        self.write("grid/a.cc", """Log('"', "http://a is "\n  "full", name, " for now");""")
        self.write(self.PAGE, '| "a is full ... for now" | Set `"code"`. |', '"is', 'full"')
        self.assert_passes()

    def test_reworded_message(self) -> None:
        self.write("grid/a.cc", 'Log("is ", "full", "for now");')
        self.write("grid/b.cc", 'Log("for ever");')
        self.write(self.PAGE, '"is full"', '"full ... for ever"')
        self.assert_fails(':1: no source has the message "is full"', ":2: no source")

    def test_comments_and_tests_do_not_count(self) -> None:
        self.write("grid/a.h", '// "no reply"', '/* "no reply" */')
        self.write("tests/a_test.cc", 'Log("no reply");')
        self.write(self.PAGE, '"no reply"')
        self.assert_fails("no reply")
        self.assert_passes("--links-only")

    def test_other_pages_may_quote_anything(self) -> None:
        self.page('"no reply"')
        self.assert_passes()


class Sources(TreeTest):
    def test_existing_documents_and_data_of_scripts_pass(self):
        self.write("grid/a.h", "// See docs/page.md, or page.md.")
        self.write("tools/a.py", "open('out.md')")
        self.write("CMakeLists.txt", "# Installs docs/*.md.")
        self.assert_passes()

    def test_missing_documents(self):
        self.write("grid/a.h", "", "int a;  // (grid/page.md)")
        self.write("grid/a.cc", 'Log("see gone.md");')
        self.write("tools/run", "#!/bin/sh", "true # gone.md")
        self.write("tools/bench", "#!/usr/bin/env python3", '"""Measures.', "", 'See gone.md."""')
        self.assert_fails("grid/a.h:2: the document grid/page.md", "grid/a.cc:1:", "tools/run:2:", "tools/bench:4:")


class Selection(TreeTest):
    def test_build_and_deps_are_skipped_at_the_top_only(self):
        self.write("build/a.md", "[a](none)")
        self.write(".deps/a.md", "[a](none)")
        self.assert_passes()
        self.write("docs/build/a.md", "[a](none)")
        self.assert_fails("docs/build/a.md")

    def test_named_files_only(self):
        self.write("bad.md", "[a](none)")
        self.assert_passes(self.root / "docs/page.md")
        self.assert_fails("bad.md", arguments=[self.root / "bad.md"])
        self.assertEqual(self.run_script(self.root / "none.md").returncode, 2)

    def test_links_only(self):
        self.page("`none.h`", "```cpp", "```")
        self.assert_passes("--links-only")
        self.page("[a](none)")
        self.assert_fails("no file", arguments=["--links-only"])

    def test_tree_without_pages_fails(self):
        (self.root / "docs/page.md").unlink()
        self.assert_fails("0 pages")


if __name__ == "__main__":
    unittest.main()
