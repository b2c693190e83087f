"""Calls a gridnode with an installed copy of the Python package.

    python_call.py GRIDNODE FOLDER      the copy must be below that folder
"""
import pathlib
import socket
import subprocess
import sys

import grid

gridnode, folder = sys.argv[1:]
package = pathlib.Path(grid.__file__).parent
assert package.resolve().is_relative_to(pathlib.Path(folder).resolve()), package
assert (package / "py.typed").exists() and (package / "_native.pyi").exists()
with socket.create_server(("127.0.0.1", 0)) as probe:
    address = f"http://127.0.0.1:{probe.getsockname()[1]}"
with subprocess.Popen([gridnode, "--local", address], stdout=subprocess.PIPE) as node:
    try:
        node.stdout.readline()
        assert grid.Client(address).call(79, {"key": "value"}) == {"added": "yes", "key": "value"}
    finally:
        node.terminate()
print(f"Python {sys.version.split()[0]} has called gridnode with {package}")
