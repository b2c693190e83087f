"""The native node of a Client or a Node: its start, its log, its end, and its replacement after a fork."""

import atexit
import collections
import concurrent.futures
import contextlib
import copy
import importlib
import logging
import math
import os
import sys
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from . import _native
from ._errors import DeadlineExceeded, Error, FailedPrecondition, Unavailable
from ._operations import EXPIRED, Handle, Operation, Result, Until, blocking, fork_hooks, notice_fork, take_events

_CONNECT_SECONDS = 5.0
_MAX_CACHED = 4096
# A client serves no calls, so it needs few threads, and only its own calls delay its end.
_CLIENT_DEFAULTS = {"workers": 1, "actor_threads": 1, "start_timeout": _CONNECT_SECONDS, "drain_timeout": 1}
Self = TypeVar("Self", bound="Endpoint")
logger = logging.getLogger("grid")


class Process:
    """The state that a fork replaces."""

    def __init__(self) -> None:
        self.members: set[Endpoint] = set()  # they serve until they are closed, even if the program drops them
        self.calls: set[concurrent.futures.Future[Any]] = set()  # unfinished ones of the loop's executor
        self.exiting = self._has_finalizer = self.shows_log = False
        self._log_port: Handle = None

    def keep(self, member: "Endpoint") -> None:
        self.members.add(member)
        if not self._has_finalizer and _skips_atexit():
            finalize = importlib.import_module("multiprocessing.util").Finalize
            finalize(None, _exit_if_childless, exitpriority=100)  # before the queues, which stop hooks may use
            finalize(None, _exit_after_threads, exitpriority=-100)
            self._has_finalizer = True

    def log_port(self) -> Handle:
        if self._log_port is None:
            self._log_port = _native.new_port()
            threading.Thread(target=self._forward_log, args=[self._log_port], name="grid-log", daemon=True).start()
        return self._log_port

    def _forward_log(self, port: Handle) -> None:
        # Python aborts if a daemon thread holds the lock of stderr at exit.
        with contextlib.suppress(FailedPrecondition):  # under gevent this is a greenlet, which a fork copies
            while (lines := take_events(port, 3600)) is not None and not self.exiting:
                for level, text, dropped in lines:
                    self.shows_log |= level == logging.DEBUG  # a file or an operator has asked for it
                    log(level, text + (f" ({dropped} earlier lines were dropped)" if dropped else ""))


process = Process()
fork_hooks.append(lambda: globals().update(process=Process()))


def log(level: int, text: str) -> None:
    # Print it if the program has not configured `logging`, which would then print only warnings and errors.
    if process.shows_log and logger.level <= level < logging.WARNING and not logger.hasHandlers():
        logging.StreamHandler().handle(logging.makeLogRecord({"msg": text}))
    else:
        logger.log(level, "%s", text)


def _await_executor() -> None:
    notice_fork()
    with contextlib.suppress(KeyboardInterrupt):
        concurrent.futures.wait(process.calls.copy())


# Wait when Python does for its own executors, because that work may need the members and the program's files.
with contextlib.suppress(RuntimeError):  # that time has passed
    getattr(threading, "_register_atexit")(_await_executor)


@atexit.register
def _exit() -> None:
    notice_fork()
    for member in list(process.members):
        with contextlib.suppress(Error, KeyboardInterrupt):
            member.close()
    _await_executor()  # stop hooks may have added work
    process.exiting = True
    _native.before_exit()


def _skips_atexit() -> bool:
    """Whether this is a forked child of multiprocessing."""
    if (module := sys.modules.get("multiprocessing")) is None or module.parent_process() is None:
        return False
    return bool((getattr(module.current_process(), "_start_method", None) or module.get_start_method(True)) != "spawn")


def _exit_if_childless() -> None:
    """Leaves the exit for later if multiprocessing will join child processes, which may still call the members."""
    if all(child.daemon for child in sys.modules["multiprocessing"].active_children()):
        _exit_after_threads()


def _exit_after_threads() -> None:
    if process.exiting:
        return
    getattr(threading, "_shutdown")()  # multiprocessing would join the threads only after its finalizers
    _exit()


def when_connected(step: tuple[Any, ...], end: float = math.inf) -> Operation[Any]:
    """As until_connected, for one step."""
    def attempt() -> Operation[Any]:
        return (yield step)

    return until_connected(attempt, end)


def until_connected(attempt: Callable[[], Operation[Result]], end: float) -> Operation[Result]:
    """Repeats `attempt` while it finds no connection, for at most 5 s. Then raises the reason."""
    pause, end = 0.001, min(end, time.monotonic() + _CONNECT_SECONDS)
    while True:
        try:
            return (yield from attempt())
        except Unavailable as error:
            if not error.safe_to_retry or time.monotonic() + 2 * pause > end:
                raise
        yield Until(time.monotonic() + pause)
        pause = min(2 * pause, 0.05)


def plain(argument: object) -> Any:
    """The argument in the types that the native module reads. That module refuses wrong ones."""
    if isinstance(argument, (list, tuple)):
        return [plain(item) for item in argument]
    if isinstance(argument, os.PathLike):
        return os.fspath(argument)
    return dict(argument) if isinstance(argument, Mapping) else argument


class Backend:
    """A native node, and its cache of destinations and signatures."""

    def __init__(self, options: dict[str, Any]) -> None:
        notice_fork()
        process.shows_log |= options.get("log_level") in ("debug", "info")
        self.node, self.name = _native.new_node(options, process.log_port())
        self.process, self.start_begun, self.started = process, False, False
        self.failure: Error | None = None  # of the start
        self.servers: Any = None  # a client's Servers
        self.cache: collections.OrderedDict[tuple[object, ...], Any] = collections.OrderedDict()

    def remember(self, key: tuple[object, ...], value: Result) -> Result:
        if len(self.cache) >= _MAX_CACHED:
            self.cache.popitem(last=False)
        self.cache[key] = value
        return value

    def destination(self, host: str, subroute: str = "") -> Handle:
        """The connection to `host`, or without one any member."""
        known = self.cache.get((host, subroute)) if isinstance(subroute, str) else None
        return known or self.remember((host, subroute), _native.new_destination(self.node, host, subroute))


class Endpoint:
    """The base of Client and Node. It is pickled as its options."""

    def __getstate__(self) -> dict[str, Any]:
        if self._is_member:
            raise TypeError("a member can't be pickled")
        return self._options

    def __setstate__(self, options: dict[str, Any]) -> None:
        given = {name: plain(value) for name, value in options.items() if value is not None}
        self._is_member = given.setdefault("client", not given.get("local")) is False
        self._options: dict[str, Any] = given if self._is_member else _CLIENT_DEFAULTS | given
        self._backend: Backend | None = Backend(self._options)  # None: closed
        self._receivers: set[object] = set()  # of a member's handlers and kinds

    def _current(self) -> Backend:
        if self._backend is None:
            raise FailedPrecondition(f"the {type(self).__name__} is closed", "not-sent")
        notice_fork()
        if self._backend.process is not process:
            if self._is_member:
                raise FailedPrecondition("a member belongs to the process from before the fork", "not-sent")
            self._backend = Backend(self._options)
        return self._backend

    def _start(self, end: float = math.inf) -> Operation[Backend]:
        backend = self._current()
        if backend.started:
            return backend
        backend.start_begun = True
        try:
            result = yield Until(end, (_native.start_or_stop, backend.node, True))
        except Error as error:
            error.delivery = "not-sent"
            backend.failure = copy.copy(error)  # without the traceback
            if self._is_member:
                with contextlib.suppress(Error):
                    yield _native.start_or_stop, backend.node, False  # frees the port
            elif self._backend is backend:
                self._backend = Backend(self._options)  # for the next call, because a node starts only once
            raise
        if result is EXPIRED:
            raise DeadlineExceeded("the timeout has passed while the node was starting", "not-sent")
        backend.started = True
        if self._is_member and self._backend is backend:
            process.keep(self)
        return backend

    @blocking
    def close(self) -> Operation[None]:
        """Ends the connections. A member first lets its handlers and actors finish, and raises if that fails."""
        backend = self._backend
        try:
            if backend is not None and backend.start_begun and backend.process is process:
                # Don't wait for a start, which can't be interrupted. The node stops after it.
                yield Until(math.inf if backend.started else 0, (_native.start_or_stop, backend.node, False))
        except Error:
            if self._is_member:
                raise
        finally:
            self._backend, self._receivers = None, set()  # only now, because stop hooks may call other actors
            process.members.discard(self)

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    async def __aenter__(self: Self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await getattr(self, "aio").close()
