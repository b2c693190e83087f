"""Calls a gridnode, and runs the example, with an installed copy of the Python package.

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
examples = pathlib.Path(__file__).resolve().parents[2] / "tools/examples/python"
with subprocess.Popen([sys.executable, examples / "member.py", address]) as member:
    try:
        subprocess.run([sys.executable, examples / "start.py", address], check=True, timeout=60)
    finally:
        member.terminate()
print(f"Python {sys.version.split()[0]} has called gridnode and run the example with {package}")
