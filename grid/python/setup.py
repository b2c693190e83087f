"""Builds the wheel. CMake compiles the library and the module in build/wheel of the checkout.

The sdist has a copy of the sources in its folder `source`, which then takes the place of the checkout.
"""

import pathlib
import re
import shutil
import subprocess
import sys

import setuptools  # type: ignore
from setuptools.command.build_ext import build_ext  # type: ignore
from setuptools.command.sdist import sdist  # type: ignore

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE / "source" if (HERE / "source").is_dir() else HERE.parents[1]
SOURCES = "CMakeLists.txt", "CMakePresets.json", "README.md", "grid", "handlers", "serialization", "tools"
TREE = ROOT / "build/wheel"
# The preset has the flags of the other trees, so the compiler cache serves this one too.
BUILD = """. tools/dev/jobs.sh && { [ ! -f build/env.sh ] || . build/env.sh; } &&
cmake --preset release -B build/wheel -DGRID_BUILD_TESTS=OFF -DGRID_BUILD_BENCH=OFF -DCMAKE_LINKER_TYPE=DEFAULT \
  "-DGRID_PYTHON_PROGRAM=$1" && cmake --build build/wheel -j "$(grid_jobs library)" --target grid_python &&
mkdir -p "${2%/*}" && strip -o "$2" build/wheel/python/grid/_native.abi3.so"""


class BuildWithCMake(build_ext):  # type: ignore[misc]
    def build_extension(self, extension: setuptools.Extension) -> None:
        module = pathlib.Path(self.get_ext_fullpath(extension.name)).resolve()
        subprocess.run(["sh", "-c", BUILD, "sh", sys.executable, module], cwd=ROOT, check=True)


class SdistWithSources(sdist):  # type: ignore[misc]
    def make_release_tree(self, folder: str, files: list[str]) -> None:
        super().make_release_tree(folder, [file for file in files if not (HERE / file).is_relative_to(TREE)])
        (copy := pathlib.Path(folder, "source")).mkdir()
        ignored = shutil.ignore_patterns(pathlib.Path(folder).name, "dist", "__pycache__", ".*")
        for name in SOURCES:
            if (ROOT / name).is_dir():
                shutil.copytree(ROOT / name, copy / name, ignore=ignored)
            else:
                shutil.copy(ROOT / name, copy)


TREE.mkdir(parents=True, exist_ok=True)
setuptools.setup(
    version=re.findall(r'GRID_VERSION "(.+)"', (ROOT / "grid/version.h").read_text())[0],
    packages=["grid"], package_data={"grid": ["py.typed", "*.pyi"]}, include_package_data=False,
    ext_modules=[setuptools.Extension("grid._native", [], py_limited_api=True)],
    cmdclass={"build_ext": BuildWithCMake, "sdist": SdistWithSources},
    options={"bdist_wheel": {"py_limited_api": "cp311"}, "build": {"build_base": str(TREE / "setuptools")},
             "egg_info": {"egg_base": str(TREE)}})
