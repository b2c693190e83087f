"""Calls and streams to the handlers of a server."""

import functools
from collections.abc import Mapping, Sequence
from typing import Any, overload

from . import _native
from ._endpoint import Backend, Endpoint, plain, when_connected
from ._errors import Unavailable
from ._operations import Awaited, Operation, awaited, block, wait
from ._schemas import find_handler
from ._streams import AsyncStream, Opened, Stream
from ._values import Handler, Request, Response, Signature
from ._workers import deadline_of

Metadata = Mapping[str, str] | None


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
    def aio(self) -> "AsyncClient":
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
        return Stream(functools.partial(self._open, handler, request, deadline_of(timeout), subroute, metadata))

    def _look_up(self, backend: Backend, handler: object, subroute: str, end: float) -> Operation[Signature]:
        if isinstance(handler, Handler):
            id = handler.id or (yield from find_handler(backend, self._host, handler.name, subroute, end)).id
            return handler._signature._replace(id=id)
        if not isinstance(handler, (str, int)) or isinstance(handler, bool):
            raise TypeError(f"handler: expected a name, an id or a grid.Handler, not {type(handler).__name__}")
        if not (handler if isinstance(handler, str) else 0 < handler <= 65535):
            raise ValueError(f"handler: expected a name, or an id from 1 to 65535, not {handler!r}")
        return (yield from find_handler(backend, self._host, handler, subroute, end))

    def _call(self, handler: object, request: object, timeout: float | None, subroute: str,
              metadata: Metadata) -> Operation[Any]:
        end, backend = deadline_of(timeout), self._current()
        if not backend.started:  # the usual call enters no further generator
            backend = yield from self._start(end)
        signature = (handler._signature if type(handler) is Handler and handler.id
                     else (yield from self._look_up(backend, handler, subroute, end)))
        step = (_native.request, backend.destination(self._host, subroute), signature.id,
                signature.request.encode(request), end, None if metadata is None else plain(metadata))
        try:
            return signature.response.decode((yield step))
        except Unavailable as error:
            if not error.safe_to_retry:
                raise
        return signature.response.decode((yield from when_connected(step, end)))

    def _open(self, handler: object, request: object, end: float, subroute: str,
              metadata: Metadata) -> Operation[Opened]:
        backend = yield from self._start(end)
        signature = yield from self._look_up(backend, handler, subroute, end)
        step = (_native.open_stream, backend.destination(self._host, subroute), signature.id,
                signature.request.encode(request), signature.input is not None, end, plain(metadata))
        return Opened((yield from when_connected(step, end)), signature.response.decode, signature.input, self)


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
        opening = functools.partial(self._blocking._open, handler, request, deadline_of(timeout), subroute, metadata)
        return AsyncStream(opening)
