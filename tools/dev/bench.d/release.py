"""Builds the benchmark programs with the library of the last release, which then is one of the systems.

The release's sources come from git. Its bench/ is replaced by the present one, so that the two versions differ
only in the library. A program that runs with the release can therefore use newer API only behind __has_include.
"""

import pathlib
import shutil
import subprocess
from collections.abc import Callable, Collection

COMMIT = "c5254ebc"
VERSION = "0.12.0"


def build_tree(folder: pathlib.Path) -> pathlib.Path:
    """Lies where a clone has it, because the compiler cache hashes the sources' paths relative to it."""
    return folder / "source/build/release"


def programs_folder(folder: pathlib.Path) -> pathlib.Path:
    return build_tree(folder) / "bin"


def export(root: pathlib.Path, source: pathlib.Path, commit: str) -> bool:
    """Returns False if git or the commit is missing, as in a shallow clone."""
    if not shutil.which("git"):
        return False
    archive = subprocess.run(["git", "archive", commit], cwd=root, capture_output=True, check=False)
    if archive.returncode != 0:
        return False
    # An interrupted export must not look complete.
    partial = source.with_name("partial")
    shutil.rmtree(partial, ignore_errors=True)
    partial.mkdir(parents=True)
    subprocess.run(["tar", "-x", "-C", str(partial)], input=archive.stdout, check=True)
    partial.rename(source)
    return True


def overlay(present: pathlib.Path, copy: pathlib.Path) -> None:
    """Makes `copy` equal to `present`. Equal files are not touched, so that they are not compiled again."""
    def files(top: pathlib.Path) -> dict[pathlib.Path, bytes]:
        return {path.relative_to(top): path.read_bytes() for path in top.rglob("*") if path.is_file()}

    wanted, found = files(present), files(copy)
    for name in found.keys() - wanted.keys():
        (copy / name).unlink()
    for name, content in wanted.items():
        if found.get(name) != content:
            (copy / name).parent.mkdir(parents=True, exist_ok=True)
            (copy / name).write_bytes(content)


def build(root: pathlib.Path, folder: pathlib.Path, programs: Collection[str], jobs: str,
          run: Callable[..., bool], notes: list[str], commit: str = COMMIT) -> bool:
    """Returns False if the build failed. A clone without the commit only gets a note."""
    source, tree = folder / "source", build_tree(folder)
    if not source.exists() and not export(root, source, commit):
        notes.append(f"no comparison with the release: this clone lacks the commit {commit}")
        return True
    overlay(root / "bench", source / "bench")
    # Otherwise a program that no longer compiles would be measured in its old version.
    for name in programs:
        (programs_folder(folder) / name).unlink(missing_ok=True)
    # The export lacks what tools/setup has unpacked.
    if (root / ".deps").exists() and not (source / ".deps").is_symlink():
        (source / ".deps").symlink_to(root / ".deps")
    # The release predates GCC 16, which has new warnings, and its preset asks for a linker that may be missing.
    return (run("cmake", "-S", str(source), "--preset", "release", "-B", str(tree), "-DGRID_BUILD_TESTS=OFF",
                "-DGRID_TEST_INSTALL=OFF", "-DGRID_INSTALL=OFF", "-DGRID_WERROR=OFF", "-DGRID_LLD=OFF",
                "-DCMAKE_CXX_FLAGS=-D_GLIBCXX_CISO646", "-Wno-unused-cli", "--log-level=WARNING")
            and run("cmake", "--build", str(tree), "-j", jobs, "--target", *sorted(programs), "--", "-k", "0"))
