"""Builds the program of bench/network with the library of the checkout, or of a commit."""

import functools
import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "bench.d"))
import builds  # noqa: E402

PROGRAM = "soak_network"
ROOT = builds.ROOT

build_checkout = functools.partial(builds.build_checkout, PROGRAM)
build_commit = functools.partial(builds.build_commit, PROGRAM)
resolve = builds.resolve
