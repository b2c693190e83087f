"""The main function of an isolated actor's process."""

import atexit
import io
import os
import pickle
import signal
import sys
import threading
import weakref
from typing import NoReturn

from . import _isolated, _native
from ._code import Version
from ._kinds import HostedKind
from ._node import Node

_SCRIPT_DESCRIPTOR = 4
_JOIN_SECONDS = 3  # of the 5 s after which the member kills the process
_kept: list[object] = []  # until the exit


class _Lifetime:
    """Is dropped after the actor."""


def _end_join(*_: object) -> NoReturn:
    raise TimeoutError(f"a thread, a child process or an exit handler still runs {_JOIN_SECONDS} s after the stop")


def main(description: bytes) -> None:
    _native.prepare_isolated()
    os.set_inheritable(_SCRIPT_DESCRIPTOR, False)
    atexit.register(signal.alarm, 0)  # first, so that it runs after the program's handlers
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)  # a kill does not flush it
    del sys.modules["__main__"].__file__  # or `spawn` would run that script in its children
    import multiprocessing.spawn

    path, program, code, pickled, options, stop_timeout = pickle.loads(description)
    arguments, _isolated.importing = sys.argv, True
    multiprocessing.spawn.prepare(program)
    if code is not None:
        _kept.append(version := Version(code))
        version.run()
    make, _isolated.importing = pickle.loads(pickled), False
    node, lifetime, ended = Node(**options), _Lifetime(), threading.Event()
    weakref.finalize(lifetime, ended.set)
    kind = HostedKind(node, path, make, lifetime, stop_timeout=stop_timeout)
    del lifetime
    # Keep the native node, which has the store. A client replaces it after a failed start.
    _kept.extend([node._current(), kind])
    _native.run_isolated(kind.native, arguments)
    ended.wait()
    # Interrupt Python's wait for threads and children, so that the exit handlers run and the files are flushed.
    signal.signal(signal.SIGALRM, _end_join)
    signal.alarm(_JOIN_SECONDS)
