"""Runs an operation for a thread (`block`) or for a task (`wait`), so that each is written once.

An operation is a generator. It yields a step: a native function and its arguments, without the first one, which is
the address of the reply. It is sent the result, or the grid.Error is thrown into it. An interrupted wait cancels the
step, and closes the generator.
"""

import asyncio
import functools
import itertools
import math
import os
import select
import threading
import time
import types
import weakref
from collections.abc import Callable, Coroutine, Generator, Hashable
from typing import Any, Concatenate, NamedTuple, ParamSpec, TypeVar

from . import _native
from ._errors import DeadlineExceeded, Error

Result = TypeVar("Result")
Given = ParamSpec("Given")
Operation = Generator[tuple[Any, ...], Any, Result]
Awaited = Coroutine[Any, Any, Result]
Handle = Any  # a capsule of the native module
EXPIRED = object()
_SLICE = 0.1  # any thread may get a signal, so the main thread must look for one this often
_SLICE_PER_THREAD = 0.01  # of those that wait: if a thousand woke that often, their contest for the GIL would stall all


class Until(NamedTuple):
    """Waits for `step` until `end` of time.monotonic. The result is then EXPIRED. Without a step it is a pause.

    If `holds` returns False at that time, the wait goes on without an end.
    """

    end: float
    step: tuple[Any, ...] = (lambda reply: None,)
    holds: Callable[[], bool] = lambda: True


_ENDLESS = Until(math.inf)


class _Acquire(NamedTuple):
    """The step of `in_order`. Its result is the lock, or None for a thread."""

    key: Hashable
    end: float


class LoopPort:
    """Completes the futures of one event loop. Only the loop's reader holds it, so it ends with the loop."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.native = _native.new_port()
        self.locks: weakref.WeakValueDictionary[Hashable, asyncio.Lock] = weakref.WeakValueDictionary()
        self.futures: dict[int, asyncio.Future[Any]] = {}
        loop.add_reader(_native.descriptor(self.native), lambda: self.complete(_native.take_events(self.native, 0)))

    def complete(self, events: list[tuple[int, object]]) -> None:
        for number, result in events:
            if (future := self.futures.get(number)) is not None and not future.done():
                future.set_result(result)

    def expire(self, number: int, step: Until) -> None:
        if step.holds():
            self.complete([(number, EXPIRED)])

    async def acquire(self, key: Hashable, end: float) -> asyncio.Lock | Error:
        lock = asyncio.Lock()
        if (first := self.locks.setdefault(key, lock)) is lock:
            await lock.acquire()  # at once, so it needs no timer
            return lock
        try:
            async with asyncio.timeout(None if end == math.inf else end - time.monotonic()):
                await first.acquire()
        except TimeoutError:
            return DeadlineExceeded("the timeout has passed behind an earlier call", "not-sent")
        return first


_numbers = itertools.count()
_idle_replies: list[tuple[Handle, int]] = []  # each has an empty port, and serves one wait at a time
_loop_ports: weakref.WeakValueDictionary[int, LoopPort] = weakref.WeakValueDictionary()
waiting: set[int] = set()  # the threads that are in `block`
fork_hooks: list[Callable[[], object]] = [_idle_replies.clear, _loop_ports.clear, waiting.clear]
_forks = _native.forks()


def notice_fork() -> None:
    """Runs `fork_hooks` once in a child. Each operation calls it, because uWSGI forks without Python's hooks."""
    global _forks
    if _forks != _native.forks():
        _forks = _native.forks()
        for hook in fork_hooks:
            hook()


os.register_at_fork(after_in_child=notice_fork)


def take_events(port: Handle, seconds: float) -> list[Any]:
    """Waits for the events of a port. Returns none after `seconds`."""
    # Poll only if gevent has patched that, because it takes a descriptor for each waiting thread.
    if not isinstance(select.poll, types.BuiltinFunctionType):
        poll = select.poll()
        poll.register(_native.descriptor(port), select.POLLIN)
        poll.poll(math.ceil(1000 * seconds))
        seconds = 0
    return _native.take_events(port, seconds)  # type: ignore[no-any-return]


def in_order(key: Hashable, end: float, operation: Operation[Result]) -> Operation[Result]:
    """Runs `operation` after those with this key that tasks of the same loop have begun earlier.

    A thread does not wait, because it may be the thread of those tasks.
    """
    lock = yield _Acquire(key, end)
    try:
        return (yield from operation)
    finally:
        if lock is not None:
            lock.release()


def block(operation: Operation[Result]) -> Result:
    notice_fork()
    running, thread = None, threading.get_ident()
    longest = _SLICE if thread == threading.main_thread().ident else _SLICE + _SLICE_PER_THREAD * len(waiting)
    try:
        waiting.add(thread)
        step = next(operation)
        while True:
            if type(step) is _Acquire:
                step = operation.send(None)
                continue
            until = step if type(step) is Until else _ENDLESS
            step = step if until is _ENDLESS else until.step
            try:
                reply = _idle_replies.pop()
            except IndexError:
                reply = _native.new_port(), 0
            running, result = step[0](reply, *step[1:]), EXPIRED
            while result is EXPIRED and ((left := until.end - time.monotonic()) > 0 or not until.holds()):
                if events := take_events(reply[0], longest if left > longest else left if left > 0 else _SLICE):
                    running, result = None, events.pop()[1]
                    _idle_replies.append(reply)
            step = operation.throw(result) if isinstance(result, Error) else operation.send(result)
    except StopIteration as stop:
        return stop.value  # type: ignore[no-any-return]
    finally:
        result = None  # an error would otherwise form a cycle with its traceback
        waiting.discard(thread)
        _end(operation, running)


async def wait(operation: Operation[Result]) -> Result:
    notice_fork()
    loop = asyncio.get_running_loop()
    port = _loop_ports.get(id(loop)) or _loop_ports.setdefault(id(loop), LoopPort(loop))
    running = timer = None
    result: Any
    try:
        step = next(operation)
        while True:
            if type(step) is _Acquire:
                result = await port.acquire(*step)
                step = operation.throw(result) if isinstance(result, Error) else operation.send(result)
                continue
            number = next(_numbers)
            port.futures[number] = loop.create_future()
            try:
                if type(step) is Until:
                    timer = loop.call_later(step.end - time.monotonic(), port.expire, number, step)
                    step = step.step
                running = step[0]((port.native, number), *step[1:])
                result, running = await port.futures[number], None
            finally:
                del port.futures[number]
                if timer is not None:
                    timer.cancel()
            step = operation.throw(result) if isinstance(result, Error) else operation.send(result)
    except StopIteration as stop:
        return stop.value  # type: ignore[no-any-return]
    finally:
        result = None  # as in `block`
        _end(operation, running)


def _end(operation: Operation[Any], running: Handle) -> None:
    if running is not None:
        _native.cancel(running)
    operation.close()


def blocking(method: Callable[Given, Operation[Result]]) -> Callable[Given, Result]:
    """Makes a public method of an operation."""
    return functools.wraps(method)(lambda *arguments, **options: block(method(*arguments, **options)))


def awaited(method: Callable[Concatenate[Any, Given], Result]) -> Callable[Concatenate[Any, Given], Awaited[Result]]:
    """Makes the coroutine of a `blocking` method, for an object whose attribute `_blocking` has that method."""
    operation = getattr(method, "__wrapped__")
    return functools.wraps(operation)(lambda aio, /, *more, **options: wait(operation(aio._blocking, *more, **options)))
