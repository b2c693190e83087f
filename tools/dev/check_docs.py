#!/usr/bin/env python3
"""Checks the Markdown files of the tree against the tree.

    tools/dev/check_docs.py [--root ROOT] [--links-only] [FILE...]

- A relative link leads to a file, and its anchor to a heading of that file.
- A path in backticks exists. It may leave out leading folders, as `mux/session.h` does.
- No line has more than 110 characters, except in a table.
- A block fenced as "cpp NAME" equals the lines between two "// [NAME]" lines of a source under tools/examples
  or tests/live, apart from common indentation. A block fenced as "proto" equals a .proto file there.
- An example in the comments of a header of the test kit equals such lines too: those of "kit-tcp-proxy"
  for tcp_proxy.h. An example is a run of indented comment lines with a semicolon.
- A Markdown file that a source names exists.
- A text in double quotes in the troubleshooting page is part of a string literal of the library or its programs.
  " ... " stands for a variable part; the texts around it must be in one source.

With FILE arguments, only these files are checked. The tree need not be a git checkout.
"""

import argparse
import ast
import dataclasses
import difflib
import functools
import io
import os
import pathlib
import re
import sys
import textwrap
import tokenize
import urllib.parse
from collections.abc import Iterator

WIDTH = 110
SKIPPED_AT_TOP = {"build", ".deps", ".git", ".cache", ".mypy_cache"}
EXAMPLE_FOLDERS = ("tools/examples/", "tests/live/")
# In these folders a name without a suffix is a script. Elsewhere it may be a subroute or an actor's name.
SCRIPT_FOLDERS = {"tools", "tests", ".ci"}
FOREIGN_FOLDERS = {"absl", "boost", "google", "gtest", "gmock", "openssl", "sys"}
CPP_SUFFIXES = (".h", ".cc", ".proto")
PRODUCT_FOLDERS = ("grid/", "handlers/", "serialization/", "tools/gridctl/", "tools/gridnode/")
TROUBLESHOOTING_PAGE = "grid/docs/reference/troubleshooting.md"
KIT_HEADER = re.compile(r"grid/testing/(\w+)\.h")

FENCE = re.compile(r"\s*(`{3,})([^`]*)")
CODE_SPAN = re.compile(r"(`+)((?:(?!\n\n).)+?)\1", re.DOTALL)
LINK = re.compile(r"\]\(([^\s)]+)(?:\s+\"[^\"]*\")?\)|^\[[^\]]+\]:[ \t]+(\S+)", re.MULTILINE)
HEADING = re.compile(r"#{1,6} +(.*)")
MARKER = re.compile(r"\s*// \[([a-z0-9-]+)\]")
INDENTED_COMMENT = re.compile(r"(?:^ *//   .*\n)+", re.MULTILINE)
PLAIN_PATH = re.compile(r"[\w.][\w./-]*")
# With one dot only, since names such as shop.pb.h are generated.
SOURCE_NAME = re.compile(r"[\w-]+\.(h|cc|md|py|sh|txt|cmake)")
NAMED_DOCUMENT = re.compile(r"(?<![\w./*$}-])[\w.][\w./-]*\.md\b")
QUOTATION = re.compile(r'"([^"]+)"')
STRING_LITERAL = re.compile(r'"((?:[^"\\\n]|\\.)*)"')
# Group 1 is a run of adjacent literals. Comments and characters match too, so that their quotes are skipped.
CPP_TOKEN = re.compile(rf"//[^\n]*|/\*.*?\*/|'\\?.'|((?:{STRING_LITERAL.pattern}\s*)+)", re.DOTALL)

# A line number and what is wrong there.
Finding = tuple[int, str]


@dataclasses.dataclass
class Block:
    line: int
    info: list[str]  # the words behind the opening fence
    lines: list[str] = dataclasses.field(default_factory=list)
    closed: bool = False


class Page:
    """A Markdown file, split into fenced blocks and prose. In `prose` the lines of blocks are empty."""

    def __init__(self, text: str) -> None:
        self.lines = text.split("\n")
        self.prose: list[str] = []
        self.blocks: list[Block] = []
        opening = ""
        for number, line in enumerate(self.lines, 1):
            fence = FENCE.fullmatch(line)
            self.prose.append("" if opening or fence else line)
            if opening and fence and fence[1].startswith(opening) and not fence[2].strip():
                self.blocks[-1].closed = True
                opening = ""
            elif opening:
                self.blocks[-1].lines.append(line)
            elif fence:
                self.blocks.append(Block(number, fence[2].split()))
                opening = fence[1]

    def anchors(self) -> set[str]:
        """The anchors that GitHub gives to the headings."""
        found: set[str] = set()
        for heading in filter(None, map(HEADING.fullmatch, self.prose)):
            title = re.sub(r"\]\([^)]*\)", "", heading[1]).strip().lower()
            name = anchor = re.sub(r"[^\w\- ]", "", title).replace(" ", "-")
            repeats = 0
            while anchor in found:
                repeats += 1
                anchor = f"{name}-{repeats}"
            found.add(anchor)
        return found


class Tree:
    """The files and folders below a root, named by their paths from that root."""

    def __init__(self, root: pathlib.Path) -> None:
        self.root = root
        self.files: set[str] = set()
        self.folders = {"."}
        for folder, folders, files in os.walk(root):
            here = pathlib.Path(folder).relative_to(root)
            folders[:] = [name for name in folders
                          if name != "__pycache__" and str(here / name) not in SKIPPED_AT_TOP]
            self.folders.update(str(here / name) for name in folders)
            self.files.update(str(here / name) for name in files if (root / here / name).is_file())
        self.paths = self.files | self.folders
        self.folder_names = {os.path.basename(folder) for folder in self.folders}

    def read(self, path: str) -> str:
        return (self.root / path).read_text(encoding="utf-8", errors="replace")

    def has(self, path: str, named_in: str) -> bool:
        """Whether `path` exists beside the file that names it, or is the end of a path in the tree."""
        ending = "/" + path.rstrip("/")
        return beside(named_in, path) in self.paths or any(f"/{known}".endswith(ending) for known in self.paths)

    def examples(self, *suffixes: str) -> list[str]:
        return sorted(path for path in self.files if path.startswith(EXAMPLE_FOLDERS) and path.endswith(suffixes))

    @functools.cached_property
    def snippets(self) -> dict[str, dict[str, list[str]]]:
        """The lines between each pair of markers, by the markers' name and by source."""
        found: dict[str, dict[str, list[str]]] = {}
        for path in self.examples(".cc", ".h"):
            lines = self.read(path).split("\n")
            markers: dict[str, list[int]] = {}
            for index, line in enumerate(lines):
                if marker := MARKER.fullmatch(line):
                    markers.setdefault(marker[1], []).append(index)
            for name, places in markers.items():
                if len(places) == 2:
                    found.setdefault(name, {})[path] = lines[places[0] + 1:places[1]]
        return found


def beside(file: str, path: str) -> str:
    return os.path.normpath(os.path.join(os.path.dirname(file), path))


def line_of(match: re.Match[str]) -> int:
    return match.string.count("\n", 0, match.start()) + 1


def without_code(page: Page) -> str:
    return CODE_SPAN.sub(lambda span: re.sub(r".", "_", span[0]), "\n".join(page.prose))


def check_links(tree: Tree, path: str, page: Page) -> Iterator[Finding]:
    # Code such as `[this](int)` is no link.
    for link in LINK.finditer(without_code(page)):
        written = link[1] or link[2]
        if re.match(r"[a-z]+:", written):
            continue
        file, _, anchor = urllib.parse.unquote(written).partition("#")
        target = beside(path, file) if file else path
        if target not in tree.paths:
            yield line_of(link), f"the link {written} leads to no file"
        elif anchor and target.endswith(".md") and anchor not in Page(tree.read(target)).anchors():
            yield line_of(link), f"the link {written} leads to no heading"


def is_path(tree: Tree, word: str) -> bool:
    """Whether a word in backticks is meant as a path of this tree."""
    first, slash, _ = word.partition("/")
    if not PLAIN_PATH.fullmatch(word) or first in FOREIGN_FOLDERS | SKIPPED_AT_TOP:
        return False
    if SOURCE_NAME.fullmatch(os.path.basename(word)):
        return True
    if slash and first in SCRIPT_FOLDERS:
        return True
    return word.endswith("/") and (first in tree.folder_names or first == "..")


def check_paths(tree: Tree, path: str, page: Page) -> Iterator[Finding]:
    for span in CODE_SPAN.finditer("\n".join(page.prose)):
        for word in span[2].split()[:1]:  # a command may have arguments
            if is_path(tree, word) and not tree.has(word, path):
                yield line_of(span), f"the path {word} does not exist"


def check_width(page: Page) -> Iterator[Finding]:
    for number, (line, prose) in enumerate(zip(page.lines, page.prose), 1):
        if len(line) > WIDTH and not prose.lstrip().startswith("|"):
            yield number, f"the line has {len(line)} characters; the limit is {WIDTH}"


def dedented(lines: list[str]) -> list[str]:
    return textwrap.dedent("\n".join(lines)).split("\n")


def check_cpp(tree: Tree, block: Block) -> Iterator[Finding]:
    if len(block.info) != 2:
        yield block.line, "a C++ block needs one name: ```cpp NAME"
        return
    name, shown = block.info[1], dedented(block.lines)
    sources = {path: dedented(lines) for path, lines in tree.snippets.get(name, {}).items()}
    if not sources:
        yield block.line, f"no source under {' or '.join(EXAMPLE_FOLDERS)} has two lines // [{name}]"
    elif shown not in sources.values():
        for source, lines in sources.items():
            difference = "\n".join(difflib.unified_diff(lines, shown, source, "the block", n=1, lineterm=""))
            yield block.line, f"the block {name} differs from {source}\n{difference}"


def check_blocks(tree: Tree, page: Page) -> Iterator[Finding]:
    for block in page.blocks:
        language = block.info[0] if block.info else ""
        if not block.closed:
            yield block.line, "the block is not closed"
        elif language in ("cpp", "c++", "cc"):
            yield from check_cpp(tree, block)
        elif language in ("proto", "protobuf"):
            if dedented(block.lines) not in [tree.read(path).splitlines() for path in tree.examples(".proto")]:
                yield block.line, f"the block equals no .proto file under {' or '.join(EXAMPLE_FOLDERS)}"


def check_kit_header(tree: Tree, path: str, stem: str) -> Iterator[Finding]:
    name = "kit-" + stem.replace("_", "-")
    # Diagrams and shell commands are indented too, but have no semicolon.
    examples = [comment for comment in INDENTED_COMMENT.finditer(tree.read(path)) if ";" in comment[0]]
    if not examples and name in tree.snippets:
        yield 1, f"the header lacks the example {name}"
    for example in examples:
        lines = [line.partition("//")[2] for line in example[0].splitlines()]
        yield from check_cpp(tree, Block(line_of(example), ["cpp", name], lines))


def string_literals(source: str) -> str:
    """The string literals of C++ code, one on each line. Adjacent ones are joined, as by the compiler."""
    return "\n".join("".join(STRING_LITERAL.findall(token[1])) for token in CPP_TOKEN.finditer(source) if token[1])


def check_quotations(tree: Tree, page: Page) -> Iterator[Finding]:
    sources = [string_literals(tree.read(path)) for path in tree.files
               if path.startswith(PRODUCT_FOLDERS) and path.endswith(CPP_SUFFIXES)]
    for quotation in QUOTATION.finditer(without_code(page)):
        text = " ".join(quotation[1].split())
        if not any(all(part in literals for part in text.split(" ... ")) for literals in sources):
            yield line_of(quotation), f'no source has the message "{text}"'


def commentary(path: str, text: str) -> list[str]:
    """The lines of a source, reduced to the text that may name a document.

    C++ counts in full, because log messages name documents too. Scripts also name files that they create, so
    only their comments count, and the docstring at the top of a Python file.
    """
    lines = text.split("\n")
    if path.endswith(CPP_SUFFIXES):
        return lines
    if not path.endswith(".py") and not re.match(r"#!.*python", text):
        return [re.split(r"(?:^|\s)# |$", line, maxsplit=1)[1] for line in lines]
    kept = [""] * len(lines)
    for token in tokenize.generate_tokens(io.StringIO(text).readline):
        if token.type == tokenize.COMMENT:
            kept[token.start[0] - 1] = token.string
    module = ast.parse(text, path)
    if ast.get_docstring(module):
        head = slice(module.body[0].end_lineno)
        kept[head] = lines[head]
    return kept


def is_source(tree: Tree, path: str) -> bool:
    if path.endswith((*CPP_SUFFIXES, ".py", ".sh", ".cmake", "CMakeLists.txt")):
        return True
    with open(tree.root / path, "rb") as file:
        return file.read(3) == b"#!/"


def check_source(tree: Tree, path: str) -> Iterator[Finding]:
    text = tree.read(path)
    if ".md" not in text:
        return
    for number, line in enumerate(commentary(path, text), 1):
        for name in NAMED_DOCUMENT.findall(line):
            if not tree.has(name, path):
                yield number, f"the document {name} does not exist"


def check_file(tree: Tree, path: str, links_only: bool) -> Iterator[Finding]:
    if path.endswith(".md"):
        page = Page(tree.read(path))
        yield from check_links(tree, path, page)
        if not links_only:
            yield from check_paths(tree, path, page)
            yield from check_width(page)
            yield from check_blocks(tree, page)
            if path == TROUBLESHOOTING_PAGE:
                yield from check_quotations(tree, page)
    elif not links_only and is_source(tree, path):
        yield from check_source(tree, path)
        if header := KIT_HEADER.fullmatch(path):
            yield from check_kit_header(tree, path, header[1])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--root", type=pathlib.Path, default=pathlib.Path(__file__).resolve().parents[2],
                        help="the top of the tree; by default the project of this script")
    parser.add_argument("--links-only", action="store_true", help="for installed pages, which have no sources")
    parser.add_argument("files", nargs="*", type=pathlib.Path, metavar="FILE")
    arguments = parser.parse_args()

    tree = Tree(arguments.root.resolve())
    paths = [os.path.relpath(file.resolve(), tree.root) for file in arguments.files] or sorted(tree.files)
    for path in paths:
        if path not in tree.files:
            parser.error(f"{path} is not a file under {tree.root}")
    errors = 0
    for path in paths:
        for line, finding in sorted(check_file(tree, path, arguments.links_only)):
            print(f"{path}:{line}: {finding}")
            errors += 1
    pages = sum(path.endswith(".md") for path in paths)
    print(f"{pages} pages, {errors} errors")
    return 1 if errors or not (pages or arguments.files) else 0


if __name__ == "__main__":
    sys.exit(main())
