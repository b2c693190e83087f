"""Calls to the functions of an interface."""

import asyncio
import contextvars
import functools
import threading
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from typing import Any, ParamSpec, TypeVar, cast, overload

from ._client import AsyncClient, Client
from ._errors import Cancelled, Error, Internal
from ._groups import AsyncGroup, Group
from ._methods import Method, methods_of
from ._node import AsyncNode, Node
from ._recipients import AsyncRecipients, Recipients

Interface = TypeVar("Interface")
Result = TypeVar("Result")
Arguments = ParamSpec("Arguments")
_BLOCKING = Client, Group, Recipients, Node
_ASYNC = AsyncClient, AsyncGroup, AsyncRecipients, AsyncNode


class _Call:
    """One function of a remote object. `how` is "call", "quorum" or "gather"."""

    def __init__(self, method: Method, to: Any, how: str, options: dict[str, Any]) -> None:
        self._method, self._to, self._options = method, to, options
        to = to.aio if method.is_async and isinstance(to, _BLOCKING) else to
        self._is_async, self._to_quorum = isinstance(to, _ASYNC), how == "quorum"
        self._send = _sender(method, to, how, options)

    def __call__(self, /, *arguments: Any, **keywords: Any) -> Any:
        method = self._method
        if keywords or len(arguments) != len(method.parameters):
            arguments = method.bind(arguments, keywords)
        try:
            result = self._send(method.handler, arguments)
            if method.reads:
                return self._stream(result, arguments[-1])
        except Error as error:
            raise _named(error, method)
        return _await_named(result, method) if self._is_async and not method.writes else result

    def _stream(self, stream: Any, items: Any) -> Any:
        if self._method.writes:
            return _exchange_async(stream, items) if self._is_async else _exchange(stream, items)
        if self._is_async:
            return _await_named(self._upload_async(stream, items), self._method)
        with stream:
            for item in items:
                stream.write(item)
            if self._to_quorum:
                return stream.finish()
            stream.close_send()
            return self._only(list(stream))

    async def _upload_async(self, stream: Any, items: Any) -> Any:
        async with stream:
            await _write_async(stream, items)
            if self._to_quorum:
                return await stream.finish()
            stream.close_send()
            return self._only([response async for response in stream])

    def _only(self, responses: list[Any]) -> Any:
        if self._method.returns_none:
            return None
        if len(responses) != 1:
            raise Internal(f"{self._method.name}: the handler gave {len(responses)} responses instead of one")
        return responses[0]


def _sender(method: Method, to: Any, how: str, options: dict[str, Any]) -> Any:
    """The target's operation for the method. If there is none, only a call of that method fails."""
    streams = method.reads or method.writes
    if isinstance(to, (Node, AsyncNode)):
        if method.is_message and method.returns_none and how == "call":
            return functools.partial(to.publish, options["topic"])
        why = "only a function without a result, a stream or an attachment can be sent to a topic"
    elif isinstance(to, (Recipients, AsyncRecipients)) and not method.is_message:
        why = "actors take no streams or attachments"
    else:
        if streams:
            how = "stream" if how == "call" else "upload" if how == "quorum" and not method.writes else ""
        elif how == "call" and method.returns_none and hasattr(to, "send"):
            how = "send"
        if send := getattr(to, how, None):
            return functools.partial(send, **options) if options else send
        why = ("a stream needs a Client, or grid.quorum and a Group if it is an upload" if streams else
               f"a {type(to).__name__} has no {how}")

    def refuse(*_: object) -> None:
        raise TypeError(f"{method.name}: {why}")

    return refuse


def _named(error: Error, method: Method) -> Error:
    """The function's own error keeps its text."""
    if error.delivery != "executed" and method.name not in str(error):
        error.args = (f"{method.name}: {error}",)
    return error


async def _await_named(call: Any, method: Method) -> Any:
    try:
        return await call
    except Error as error:
        raise _named(error, method)


async def _write_async(stream: Any, items: Any) -> None:
    if hasattr(items, "__aiter__"):
        async for item in items:
            await stream.write(item)
    else:
        for item in items:
            await stream.write(item)


def _exchange(stream: Any, items: Any) -> Iterator[Any]:
    """Writes on a second thread, because each end may wait for the other to read."""
    failures: list[BaseException] = []

    def write() -> None:
        try:
            for item in items:
                stream.write(item)
            stream.close_send()
        except BaseException as error:
            failures.append(error)
            stream.cancel()

    threading.Thread(target=contextvars.copy_context().run, args=[write], name="grid-writer", daemon=True).start()
    try:
        yield from stream
    except Cancelled as error:
        raise failures[0] if failures else error from None
    finally:
        stream.cancel()


async def _exchange_async(stream: Any, items: Any) -> AsyncIterator[Any]:
    failures: list[BaseException] = []

    async def write() -> None:
        try:
            await _write_async(stream, items)
            stream.close_send()
        except BaseException as error:
            failures.append(error)
            stream.cancel()

    writer = asyncio.create_task(write())
    try:
        async for item in stream:
            yield item
    except Cancelled as error:
        raise failures[0] if failures else error from None
    finally:
        stream.cancel()
        writer.cancel()


class _Remote:
    def __init__(self, interface: type, to: Any, options: dict[str, Any]) -> None:
        self._arguments = interface, to, options
        for method in methods_of(interface):
            setattr(self, method.attribute, _Call(method, to, "call", options))

    def __reduce__(self) -> tuple[Any, ...]:
        return _Remote, self._arguments


def remote(interface: Callable[..., Interface], to: object, **options: Any) -> Interface:
    """An object with the functions of the class `interface`, which call `to`.

    That is a Client, any server of a Group, Recipients, or a Node with the option `topic`. The other `options` are
    those of its calls, such as `timeout`. With the `aio` of a target, or with `async def`, the calls are awaited.

    Recipients are one actor, or all with grid.gather. A topic takes only functions that return None. The only
    streams of a Group are the uploads of grid.quorum. If a function has streams in both directions, a second
    thread or task writes the caller's items. The calls are never idempotent or ordered.
    """
    if not isinstance(to, _BLOCKING + _ASYNC):
        raise TypeError(f"to: expected a Client, a Group, Recipients or a Node, not {type(to).__name__}")
    if isinstance(to, (Node, AsyncNode)) and list(options) != ["topic"]:
        raise TypeError("to: a Node needs topic=, and no other option; for actors pass node.actor(name)")
    return cast(Interface, _Remote(cast(type, interface), to, options))


def _through(function: object, how: str, options: dict[str, Any]) -> Any:
    if not isinstance(function, _Call):
        raise TypeError(f"{how}: expected a function of the result of grid.remote, not {type(function).__name__}")
    return _Call(function._method, function._to, how, function._options | options)


@overload
def quorum(function: Callable[Arguments, Coroutine[Any, Any, Result]],  # type: ignore[misc]
           **options: Any) -> Callable[Arguments, Coroutine[Any, Any, dict[str, Result]]]: ...


@overload
def quorum(function: Callable[Arguments, Result], **options: Any) -> Callable[Arguments, dict[str, Result]]: ...


def quorum(function: Any, **options: Any) -> Any:
    """The function of a `remote` as Group.quorum, or as Group.upload if it reads a stream."""
    return _through(function, "quorum", options)


@overload
def gather(function: Callable[Arguments, Coroutine[Any, Any, Result]],  # type: ignore[misc]
           **options: Any) -> Callable[Arguments, Coroutine[Any, Any, dict[str, Result | Error]]]: ...


@overload
def gather(function: Callable[Arguments, Result], **options: Any) -> Callable[Arguments, dict[str, Result | Error]]: ...


def gather(function: Any, **options: Any) -> Any:
    """The function of a `remote` as the `gather` of its Group or Recipients."""
    return _through(function, "gather", options)
