"""Isolated actors: what a member passes to their processes, and the main function of such a process."""

import io
import os
import pathlib
import pickle
import sys
import threading
from collections.abc import Callable
from typing import Any

from . import _native

# The description has secrets, so it is not on a line that a traceback shows.
_SCRIPT = """import sys
sys.path[:] = {path!a}
description = {description!r}
import grid._isolated
grid._isolated.main(description)
"""
_INHERITED = 3, 4  # the descriptors of the socket to the member, and of the script
importing = False  # whether this is an actor's process that imports the program's modules


def script(path: str, make: Callable[[], Any], code: Any, options: dict[str, Any]) -> bytes:
    """The script of a kind's processes. `code` is the plugin that has defined it, and `options` make a client."""
    try:
        pickled = pickle.dumps(make)
    except (pickle.PicklingError, AttributeError, TypeError) as error:
        raise TypeError(f"make: an isolated actor's class must be at the top level of a module: {error}") from None
    program: dict[str, Any] = {"sys_argv": sys.argv}
    if b"__main__" in pickled:
        module = sys.modules["__main__"]
        name, file = getattr(module.__spec__, "name", "__main__"), getattr(module, "__file__", "")
        if name.rpartition(".")[2] != "__main__":
            program["init_main_from_name"] = name
        elif os.path.isfile(file):
            program["init_main_from_path"] = os.path.abspath(file)
        else:
            raise TypeError("make: an isolated actor's class must be in a file")
    folders = [os.path.abspath(folder) for folder in (*sys.path, str(pathlib.Path(__file__).parents[1]))]
    return _SCRIPT.format(path=folders, description=pickle.dumps((path, program, code, pickled, options))).encode()


def main(description: bytes) -> None:
    import multiprocessing.spawn

    from ._actors import HostedKind
    from ._node import Node

    global importing
    for descriptor in _INHERITED:
        os.set_inheritable(descriptor, False)  # the member notices a crash when the socket closes
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)  # the process ends without Python's cleanup
    path, program, code, pickled, options = pickle.loads(description)
    arguments, importing = sys.argv, True
    multiprocessing.spawn.prepare(program)
    if code is not None:
        code.run()
    make, importing = pickle.loads(pickled), False
    node = Node(**options)
    # Keep the native node, which has the store. A client replaces it after a failed start.
    kept = node._current(), HostedKind(node, path, make)
    _native.run_isolated(kept[1].native, arguments)
    threading.Event().wait()  # the library ends the process
