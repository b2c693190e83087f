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
import time
import weakref
from collections.abc import Callable, Coroutine, Generator
from typing import Any, Concatenate, NamedTuple, ParamSpec, TypeVar

from . import _native
from ._errors import Error

Result = TypeVar("Result")
Given = ParamSpec("Given")
Operation = Generator[tuple[Any, ...], Any, Result]
Awaited = Coroutine[Any, Any, Result]
Handle = Any  # a capsule of the native module
EXPIRED = object()
_SLICE = 0.1  # any thread may get a signal, so the main thread must look for one this often


class Until(NamedTuple):
    """Waits for `step` until `end` of time.monotonic. The result is then EXPIRED. Without a step it is a pause."""

    end: float
    step: tuple[Any, ...] = (lambda reply: None,)


class LoopPort:
    """Completes the futures of one event loop. Only the loop's reader holds it, so it ends with the loop."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        descriptor = os.eventfd(0, os.O_CLOEXEC | os.O_NONBLOCK)  # type: ignore[attr-defined]
        self.native = _native.new_port(descriptor)
        self.futures: dict[int, asyncio.Future[Any]] = {}
        loop.add_reader(descriptor, lambda: self.complete(_native.take_events(self.native, 0)))

    def complete(self, events: list[tuple[int, object]]) -> None:
        for number, result in events:
            if (future := self.futures.get(number)) is not None and not future.done():
                future.set_result(result)


_numbers = itertools.count()
_idle_replies: list[tuple[Handle, int]] = []  # each has an empty port, and serves one wait at a time
_loop_ports: weakref.WeakValueDictionary[int, LoopPort] = weakref.WeakValueDictionary()
for _hook in _native.after_fork, _idle_replies.clear, _loop_ports.clear:
    os.register_at_fork(after_in_child=_hook)


def block(operation: Operation[Result]) -> Result:
    running = None
    try:
        step = next(operation)
        while True:
            end, step = step if type(step) is Until else (math.inf, step)
            try:
                reply = _idle_replies.pop()
            except IndexError:
                reply = _native.new_port(None), 0
            running, result = step[0](reply, *step[1:]), EXPIRED
            while result is EXPIRED and (left := end - time.monotonic()) > 0:
                if events := _native.take_events(reply[0], _SLICE if left > _SLICE else left):
                    running, result = None, events.pop()[1]
                    _idle_replies.append(reply)
            step = operation.throw(result) if isinstance(result, Error) else operation.send(result)
    except StopIteration as stop:
        return stop.value  # type: ignore[no-any-return]
    finally:
        result = None  # an error would otherwise form a cycle with its traceback
        _end(operation, running)


async def wait(operation: Operation[Result]) -> Result:
    loop = asyncio.get_running_loop()
    port = _loop_ports.get(id(loop)) or _loop_ports.setdefault(id(loop), LoopPort(loop))
    running = timer = None
    try:
        step = next(operation)
        while True:
            number = next(_numbers)
            port.futures[number] = loop.create_future()
            try:
                if type(step) is Until:
                    timer = loop.call_later(step.end - time.monotonic(), port.complete, [(number, EXPIRED)])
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
