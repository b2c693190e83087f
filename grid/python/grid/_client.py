"""Calls and streams to the handlers of a server."""

from __future__ import annotations  # or each call would evaluate those of its inner function

import contextvars
import functools
from collections.abc import Callable, Mapping, Sequence
from typing import Any, overload

from . import _native
from ._endpoint import Backend, Endpoint, plain, until_connected, when_connected
from ._errors import Unavailable
from ._operations import Awaited, Handle, Operation, Result, awaited, block, wait
from ._schemas import Servers
from ._streams import AsyncStream, Opened, Stream
from ._values import Handler, Request, Response, Signature
from ._workers import _current, deadline_of

Metadata = Mapping[str, str] | None


def metadata_of(own: Metadata) -> Any:
    """The metadata of a call: that of the running handler, and its own entries."""
    given = None if own is None else plain(own)
    if (parent := _current.get()) is None or not isinstance(given, dict | None):
        return given
    inherited = {key: text for key, text in parent.metadata.items() if isinstance(key, str) and isinstance(text, str)}
    return inherited | (given or {})


class Client(Endpoint):
    """Calls the handlers of a server, or of any one in a list. It connects at its first use.

    The options are the fields of NodeOptions, `token` and `insecure`. Times are seconds.
    Any thread or fork may use a client.
    """

    def __init__(self, servers: str | Sequence[str], **options: Any) -> None:
        if not servers:
            raise ValueError("servers: expected at least one")
        self.__setstate__(dict(members=servers, client=True, directory="none", **options))

    def __setstate__(self, options: dict[str, Any]) -> None:
        super().__setstate__(options)
        servers = self._options["members"]
        self._host: str = servers if isinstance(servers, str) else ""  # empty: any of them

    @property
    def aio(self) -> AsyncClient:
        """The same client with coroutines, for any event loop."""
        return AsyncClient(self)

    @overload
    def call(self, handler: Handler[Request, Response], request: Request = ..., *, timeout: float | None = ...,
             subroute: str = ..., metadata: Metadata = ...) -> Response: ...

    @overload
    def call(self, handler: str | int, request: object = ..., *, timeout: float | None = ...,
             subroute: str = ..., metadata: Metadata = ...) -> Any: ...

    def call(self, handler: Any, request: object = None, *, timeout: float | None = None,
             subroute: str = "", metadata: Metadata = None) -> Any:
        """Returns the handler's response, or raises a grid.Error. The default timeout is a minute."""
        return block(self._call(handler, request, timeout, subroute, metadata))

    @overload
    def stream(self, handler: Handler[Request, Response], request: Request = ..., *, timeout: float | None = ...,
               subroute: str = ..., metadata: Metadata = ...) -> Stream[Response]: ...

    @overload
    def stream(self, handler: str | int, request: object = ..., *, timeout: float | None = ...,
               subroute: str = ..., metadata: Metadata = ...) -> Stream[Any]: ...

    def stream(self, handler: Any, request: object = None, *, timeout: float | None = None,
               subroute: str = "", metadata: Metadata = None) -> Stream[Any]:
        """Opens a stream with `request`. The timeout is for the whole stream, and by default there is none."""
        return Stream(self._opening(handler, request, timeout, subroute, metadata))

    def _call(self, handler: object, request: object, timeout: float | None, subroute: str,
              metadata: Metadata) -> Operation[Any]:
        end, backend, metadata = deadline_of(timeout), self._current(), metadata_of(metadata)
        if not backend.started:  # the usual call enters no further generator
            backend = yield from self._start(end)
        if not (isinstance(handler, Handler) and handler.id):
            def send(to: Handle, found: Signature) -> Operation[Any]:
                body = found.request.encode(request)
                return found.response.decode((yield _native.attempt_request, to, found.id, body, end, metadata))

            return (yield from _after_look_up(backend, handler, subroute, False, end, send))
        signature = handler._signature
        step = (_native.request, backend.destination(self._host, subroute), signature.id,
                signature.request.encode(request), end, metadata)
        try:
            return signature.response.decode((yield step))
        except Unavailable as error:
            if not error.safe_to_retry:
                raise
        return signature.response.decode((yield from when_connected(step, end)))

    def _opening(self, handler: object, request: object, timeout: float | None, subroute: str,
                 metadata: Metadata) -> Callable[[], Operation[Opened]]:
        # A stream may outlive the running handler, so it does not inherit that deadline.
        own_end = contextvars.Context().run(deadline_of, timeout)
        return functools.partial(self._open, handler, request, own_end, subroute, metadata_of(metadata))

    def _open(self, handler: object, request: object, own_end: float, subroute: str,
              metadata: Metadata) -> Operation[Opened]:
        def send(to: Handle, signature: Signature, function: Any = _native.attempt_stream) -> Operation[Opened]:
            native = yield (function, to, signature.id, signature.request.encode(request),
                            signature.input is not None, own_end, metadata)
            return Opened(native, signature.response.decode, signature.input, self)

        end = min(own_end, deadline_of(None))
        backend = yield from self._start(end)
        if not (isinstance(handler, Handler) and handler.id):
            return (yield from _after_look_up(backend, handler, subroute, True, end, send))
        attempt = functools.partial(send, backend.destination(self._host, subroute), handler._signature,
                                    _native.open_stream)
        return (yield from until_connected(attempt, end))


def _after_look_up(backend: Backend, handler: Any, subroute: str, streams: bool, end: float,
                   send: Callable[[Handle, Signature], Operation[Result]]) -> Operation[Result]:
    if not isinstance(handler, (Handler, str, int)) or isinstance(handler, bool):
        raise TypeError(f"handler: expected a name, an id or a grid.Handler, not {type(handler).__name__}")
    if not (0 < handler <= 65535 if isinstance(handler, int) else handler):
        raise ValueError(f"handler: expected a name, or an id from 1 to 65535, not {handler!r}")
    servers: Servers = backend.servers or Servers(backend)
    backend.servers = servers
    return until_connected(lambda: servers.try_each(handler, subroute, streams, end, send), end)


class AsyncClient:
    """The methods of a Client as coroutines; see Client.aio. Cancelling a task cancels its call."""

    def __init__(self, client: Client) -> None:
        self._blocking = client

    close = awaited(Client.close)

    @overload
    def call(self, handler: Handler[Request, Response], request: Request = ..., *, timeout: float | None = ...,
             subroute: str = ..., metadata: Metadata = ...) -> Awaited[Response]: ...

    @overload
    def call(self, handler: str | int, request: object = ..., *, timeout: float | None = ...,
             subroute: str = ..., metadata: Metadata = ...) -> Awaited[Any]: ...

    def call(self, handler: Any, request: object = None, *, timeout: float | None = None,
             subroute: str = "", metadata: Metadata = None) -> Awaited[Any]:
        """As Client.call."""
        return wait(self._blocking._call(handler, request, timeout, subroute, metadata))

    @overload
    def stream(self, handler: Handler[Request, Response], request: Request = ..., *, timeout: float | None = ...,
               subroute: str = ..., metadata: Metadata = ...) -> AsyncStream[Response]: ...

    @overload
    def stream(self, handler: str | int, request: object = ..., *, timeout: float | None = ...,
               subroute: str = ..., metadata: Metadata = ...) -> AsyncStream[Any]: ...

    def stream(self, handler: Any, request: object = None, *, timeout: float | None = None,
               subroute: str = "", metadata: Metadata = None) -> AsyncStream[Any]:
        """As Client.stream. The stream opens at `async with`, or at its first read or write."""
        return AsyncStream(self._blocking._opening(handler, request, timeout, subroute, metadata))
