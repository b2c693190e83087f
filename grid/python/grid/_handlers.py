"""Handlers of requests and streams that are written in Python."""

import contextlib
import functools
import inspect
from collections.abc import Callable
from typing import Any

from . import _native
from ._operations import Handle
from ._schemas import RESERVED_IDS
from ._streams import AsyncStream, Opened, Stream
from ._values import ANY, Handler
from ._workers import Context, Job, workers

# Calls of one handler that run at once. Further ones wait in the library, as for any other handler.
_MAX_THREAD_CALLS = 256
_MAX_TASK_CALLS = 10_000


class ServedHandler:
    """Registers `function` with the native node, and receives its jobs."""

    def __init__(self, node: Any, native: Handle, handler: Handler[Any, Any], function: Callable[..., Any]) -> None:
        if not callable(function):
            raise TypeError(f"handle: expected a function, not {type(function).__name__}")
        if not handler.id or handler.id in RESERVED_IDS:
            raise ValueError(f"{handler} needs an id, which is not one of the library's 224 to 255")
        self._node, self._function, self._name, self._workers = node, function, repr(handler), workers()
        self._signature = id, request, response, input = handler._signature
        inner = inspect.unwrap(function)  # a decorator hides a generator
        self._yields_async = inspect.isasyncgenfunction(inner)
        self._is_async = self._yields_async or inspect.iscoroutinefunction(function)
        streams = self._yields_async or inspect.isgeneratorfunction(inner)
        if input is not None and not streams:
            raise TypeError(f"{handler} has input, so its function must be a generator")
        _native.serve(self._workers.address_of(self), native, id, handler.name,
                      _MAX_TASK_CALLS if self._is_async else _MAX_THREAD_CALLS, streams,
                      request.shape, input and input.shape, response.shape)

    def on_request(self, context: Context, body: Any) -> None:
        run = functools.partial(self._function, self._signature.request.decode(body))
        job = Job(context, self._name, run, self._signature.response.encode, self._node._loop)
        self._workers.submit(job, self._is_async)

    def on_stream(self, context: Context, body: Any, native: Handle) -> None:
        _, request, response, input = self._signature
        kind, pump = (AsyncStream, _pump_async) if self._yields_async else (Stream, _pump)
        stream = kind(Opened(native, (input or ANY).decode, response))
        generate = functools.partial(self._function, request.decode(body), *([stream] if input else []))
        job = Job(context, self._name, lambda: pump(generate, stream), None, self._node._loop)
        self._workers.submit(job, self._is_async)


def _pump(generate: Callable[[], Any], stream: Any) -> Any:
    with contextlib.closing(generate()) as items:
        for item in items:
            stream.write(item)


async def _pump_async(generate: Callable[[], Any], stream: Any) -> None:
    async with contextlib.aclosing(generate()) as items:
        async for item in items:
            await stream.write(item)
