"""Builds the wheel. CMake compiles the library and the module in build/wheel of the checkout."""

import pathlib
import re
import subprocess
import sys

import setuptools  # type: ignore
from setuptools.command.build_ext import build_ext  # type: ignore

ROOT = pathlib.Path(__file__).resolve().parents[2]
TREE = ROOT / "build/wheel"
# The preset has the flags of the other trees, so the compiler cache serves this one too.
BUILD = """. tools/dev/jobs.sh && { [ ! -f build/env.sh ] || . build/env.sh; } &&
cmake --preset release -B build/wheel -DGRID_BUILD_TESTS=OFF -DGRID_BUILD_BENCH=OFF -DGRID_LLD=OFF \
  "-DGRID_PYTHON_PROGRAM=$1" && cmake --build build/wheel -j "$(grid_jobs library)" --target grid_python &&
mkdir -p "${2%/*}" && strip -o "$2" build/wheel/python/grid/_native.abi3.so"""


class BuildWithCMake(build_ext):  # type: ignore[misc]
    def build_extension(self, extension: setuptools.Extension) -> None:
        module = pathlib.Path(self.get_ext_fullpath(extension.name)).resolve()
        subprocess.run(["sh", "-c", BUILD, "sh", sys.executable, module], cwd=ROOT, check=True)


TREE.mkdir(parents=True, exist_ok=True)
setuptools.setup(
    version=re.findall(r'GRID_VERSION "(.+)"', (ROOT / "grid/version.h").read_text())[0],
    packages=["grid"], package_data={"grid": ["py.typed", "*.pyi"]}, include_package_data=False,
    ext_modules=[setuptools.Extension("grid._native", [], py_limited_api=True)], cmdclass={"build_ext": BuildWithCMake},
    options={"bdist_wheel": {"py_limited_api": "cp311"}, "build": {"build_base": str(TREE / "setuptools")},
             "egg_info": {"egg_base": str(TREE)}})
