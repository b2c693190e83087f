#!/usr/bin/env python3
"""Runs the tests of the Python package, which need the targets grid_python, gridnode, gridctl,
example_http_inventory and example_store.

    /usr/bin/python3 tests/python/run.py build/release [PYTEST-ARGUMENT...]
"""
import importlib.util
import os
import pathlib
import sys

SKIPPED = 77

build = pathlib.Path(sys.argv[1]).resolve()
if missing := [name for name in ("pytest", "msgpack") if importlib.util.find_spec(name) is None]:
    reason = f"python_tests needs {' and '.join(missing)} for {sys.executable}"
    print(reason)
    with open(os.environ.get("GRID_SKIPPED_LOG", os.devnull), "a", encoding="utf-8") as log:
        print(reason, file=log)
    sys.exit(1 if os.environ.get("GRID_REQUIRE_PROGRAMS") else SKIPPED)

os.environ.update(PYTHONPATH=str(build / "python"), GRID_BIN=str(build / "bin"), GRIDCTL_CONTEXT="",
                  PYTHONDONTWRITEBYTECODE="1", PYTEST_DISABLE_PLUGIN_AUTOLOAD="1")
os.chdir(pathlib.Path(__file__).parent)
os.execv(sys.executable, [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--tb=short",
                          "-o", "faulthandler_timeout=120", *sys.argv[2:]])
