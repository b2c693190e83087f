"""Runs the program's handlers: plain functions on a pool of threads, and coroutines on an event loop."""

import asyncio
import contextlib
import contextvars
import functools
import itertools
import math
import os
import queue
import threading
import time
import weakref
from collections.abc import Awaitable, Callable
from typing import Any

from . import _native
from ._endpoint import logger
from ._errors import CLASSES, Cancelled, Error, FailedPrecondition, Internal, Unknown
from ._operations import Handle, Operation, wait

# Further jobs wait. The library's limits bound them: one for each actor, and a number for each handler.
_MAX_THREADS = 1024
_LONGEST_TIMEOUT = 49 * 24 * 3600.0
_ROUNDING = 0.001  # the wire rounds a timeout up, and each hop would otherwise regain that time


class Context:
    """The call or message that a handler serves. `caller` is the name that the calling process has given itself."""

    def __init__(self, job: Handle, caller: str, metadata: list[tuple[str, str]], deadline: float) -> None:
        self.caller, self.metadata = caller, dict(metadata)
        self._job, self._deadline = job, deadline

    @property
    def cancelled(self) -> bool:
        """Whether the caller has stopped waiting."""
        return bool(_native.is_cancelled(self._job))


_current: contextvars.ContextVar[Context | None] = contextvars.ContextVar("grid", default=None)
_tasks: set[asyncio.Task[None]] = set()  # a loop holds its tasks only weakly


def context() -> Context:
    """Returns the context of the running handler. Raises FailedPrecondition outside of one."""
    if (running := _current.get()) is None:
        raise FailedPrecondition("grid.context() was called outside of a handler", "not-sent")
    return running


def deadline_of(timeout: float | None) -> float:
    """When a call ends, by time.monotonic. Infinite if the library's default applies."""
    inherited = math.inf if (parent := _current.get()) is None else parent._deadline - _ROUNDING
    if timeout is None:
        return inherited
    if isinstance(timeout, bool) or not isinstance(timeout, (int, float)) or timeout != timeout:
        raise (ValueError if timeout != timeout else TypeError)(f"timeout: expected seconds, not {timeout!r}")
    return min(inherited, time.monotonic() + max(0, min(timeout, _LONGEST_TIMEOUT)))


class Job:
    """One run of a handler. `encode` gets the result of `function`; without it, the result is dropped."""

    def __init__(self, context: Context, name: str, function: Callable[[], Any], encode: Callable[[Any], Any] | None,
                 loop: asyncio.AbstractEventLoop) -> None:
        self._context, self._name, self._function, self._encode, self._loop = context, name, function, encode, loop

    def run(self) -> None:
        _current.set(self._context)
        try:
            result = self._function()
            if not isinstance(result, dict) and hasattr(result, "__await__"):  # some dicts have every attribute
                self._loop.call_soon_threadsafe(lambda: _tasks.add(self._loop.create_task(self._await(result))))
            else:
                self._answer(result)
        except BaseException as error:
            self._fail(error)

    async def _await(self, result: Awaitable[Any]) -> None:
        task: Any = asyncio.current_task()
        watcher = self._loop.create_task(wait(self._cancel_with_call(task)))
        try:
            self._answer(await result)
        except asyncio.CancelledError:
            self._fail(Cancelled("the handler's task was cancelled"))
        except GeneratorExit:  # the interpreter ends
            raise
        except BaseException as error:
            self._fail(error)
            if isinstance(error, KeyboardInterrupt) and threading.current_thread() is threading.main_thread():
                raise  # Ctrl-C must end the program's loop
        finally:
            watcher.cancel()
            _tasks.discard(task)

    def _cancel_with_call(self, task: asyncio.Task[None]) -> Operation[None]:
        yield _native.await_cancellation, self._context._job
        task.cancel()

    def _answer(self, result: object) -> None:
        self._context._deadline = math.inf  # for the tasks that outlive the handler
        _native.answer(self._context._job, None if self._encode is None else self._encode(result))

    def _fail(self, error: BaseException) -> None:
        try:
            if not isinstance(error, Error):
                logger.error("%s has failed", self._name, exc_info=error)
                error = Internal(f"{type(error).__name__}: {error}")
            fail(self._context, error)
        except Exception:  # the exception itself is broken
            fail(self._context, Internal(type(error).__name__))


def fail(context: Context, error: Error, rejected: bool = False) -> None:
    context._deadline = math.inf
    code = CLASSES.index(next((kind for kind in CLASSES if isinstance(error, kind)), Unknown)) + 1
    details = {url: data.decode(errors="surrogateescape") for url, data in error.details.items()}
    _native.fail(context._job, code, str(error).encode(errors="backslashreplace").decode(), details, rejected)


class Workers:
    """The threads of a process. One takes the library's events, and calls the method of a receiver that each names."""

    def __init__(self) -> None:
        self._port = _native.new_port(None)
        self._receivers: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()
        self._numbers = itertools.count()
        self._jobs: queue.SimpleQueue[Job] = queue.SimpleQueue()
        self._lock = threading.Lock()
        self._threads = self._idle = 1  # `_idle` is negative while jobs wait
        self.loop = asyncio.new_event_loop()
        # All three start now, because stop hooks need them at exit, when Python may refuse new threads.
        for name, target in ("events", self._dispatch), ("loop", self.loop.run_forever), ("worker", self._work):
            threading.Thread(target=target, name=f"grid-{name}", daemon=True).start()

    def address_of(self, receiver: object) -> tuple[Handle, int]:
        """Where the library sends events for `receiver`, as long as the caller keeps it."""
        self._receivers[number := next(self._numbers)] = receiver
        return self._port, number

    def submit(self, job: Job, is_async: bool = False) -> None:
        if is_async:  # its function only makes a coroutine
            return contextvars.Context().run(job.run)
        self._jobs.put(job)
        with self._lock:
            self._idle -= 1
            # A handler may wait for another one, so the pool grows.
            if self._idle < 0 and self._threads < _MAX_THREADS:
                with contextlib.suppress(RuntimeError):  # the job then waits for a running thread
                    threading.Thread(target=self._work, name="grid-worker", daemon=True).start()
                    self._threads, self._idle = self._threads + 1, self._idle + 1

    def _dispatch(self) -> None:
        while True:
            self._deliver(_native.take_events(self._port, 3600))  # a call, so that no event outlives its delivery

    def _deliver(self, events: list[tuple[Any, ...]]) -> None:
        for number, method, *arguments in events:
            if (receiver := self._receivers.get(number)) is None:
                continue  # its node is closed, and the dropped job responds with an error
            if method != "on_end":
                arguments[:4] = [Context(*arguments[:4])]
            try:
                getattr(receiver, method)(*arguments)
            except Error as error:  # the message is unknown or unreadable
                fail(arguments[0], error, rejected=True)
            except Exception:  # such as from an attribute of the program's actor
                logger.exception("a job could not be started")

    def _work(self) -> None:
        while True:
            contextvars.Context().run(self._jobs.get().run)
            with self._lock:
                self._idle += 1


workers = functools.cache(Workers)
os.register_at_fork(after_in_child=workers.cache_clear)
os.register_at_fork(after_in_child=lambda: _current.set(None))
