"""Messages to actors."""

import copy
from typing import Any, overload

from . import _native
from ._client import metadata_of
from ._endpoint import Backend, Endpoint
from ._errors import Error, InvalidArgument
from ._operations import Awaited, Operation, block, in_order, wait
from ._schemas import find_message
from ._values import Handler, Request, Response, Signature, message_type
from ._workers import deadline_of, unless_deadlocked


class Recipients:
    """The result of Node.actor or Node.actors. `timeout` covers all attempts, and replaces the policy's deadline."""

    def __init__(self, node: Endpoint, target: str, below: bool, key: str | None, policy: str) -> None:
        self._node, self._selection = node, (target, below, key, policy)

    @property
    def aio(self) -> "AsyncRecipients":
        """The same recipients with coroutines."""
        return AsyncRecipients(self)

    @overload
    def call(self, message: Handler[Request, Response], value: Request = ..., *,
             timeout: float | None = ...) -> Response: ...

    @overload
    def call(self, message: str, value: object = ..., *, timeout: float | None = ...) -> Any: ...

    def call(self, message: Any, value: object = None, *, timeout: float | None = None) -> Any:
        """Returns the response of one actor."""
        return block(self._deliver("call", message, value, timeout))

    def send(self, message: Handler[Request, Any] | str, value: Request | None = None, *,
             timeout: float | None = None) -> None:
        """Sends to one actor, and waits for the acknowledgement of the policy: by default until it is processed."""
        block(self._deliver("send", message, value, timeout))

    def gather(self, message: Handler[Request, Any] | str, value: Request | None = None, *,
               timeout: float | None = None) -> dict[str, Any]:
        """Calls all running actors. Returns the response or the grid.Error of each, by name."""
        return dict(block(self._deliver("gather", message, value, timeout)))

    def _prepare(self, message: object, name: str, declared: Signature, end: float,
                 queued_at: Backend) -> Operation[tuple[Backend, Signature]]:
        if queued_at.failure is not None:  # or each queued message would wait for a start of its own
            raise copy.copy(queued_at.failure)
        backend, (target, below, *_) = (yield from self._node._start(end)), self._selection
        if not isinstance(message, str) or not isinstance(target, str):
            return backend, declared
        return backend, (yield from find_message(backend, target + "/0" if below else target, name, end))

    def _deliver(self, how: str, message: Any, value: object, timeout: float | None) -> Operation[Any]:
        end, (name, declared) = deadline_of(timeout), message_type(message)
        # Later messages must not overtake one that waits for the start, or for its schema.
        backend, signature = yield from in_order((self._node, str(self._selection[0])), end,
                                                 self._prepare(message, name, declared, end, self._node._current()))
        to = _native.recipients(backend.node, *self._selection, how == "gather", timeout is not None)
        step = _native.deliver, to, how, name, signature.request.encode(value), end, metadata_of(None)
        result = yield from unless_deadlocked(step, backend.name, self._selection[0], name)
        if how != "gather":
            return signature.response.decode(result) if how == "call" else None
        results = dict(result)
        for actor, body in result:
            try:
                results[actor] = body if isinstance(body, Error) else signature.response.decode(body)
            except InvalidArgument as error:
                results[actor] = error
        return results


class AsyncRecipients:
    """The methods of Recipients as coroutines; see Recipients.aio."""

    def __init__(self, recipients: Recipients) -> None:
        self._recipients = recipients

    @overload
    def call(self, message: Handler[Request, Response], value: Request = ..., *,
             timeout: float | None = ...) -> Awaited[Response]: ...

    @overload
    def call(self, message: str, value: object = ..., *, timeout: float | None = ...) -> Awaited[Any]: ...

    def call(self, message: Any, value: object = None, *, timeout: float | None = None) -> Awaited[Any]:
        """As Recipients.call."""
        return wait(self._recipients._deliver("call", message, value, timeout))

    def send(self, message: Handler[Request, Any] | str, value: Request | None = None, *,
             timeout: float | None = None) -> Awaited[None]:
        """As Recipients.send."""
        return wait(self._recipients._deliver("send", message, value, timeout))

    def gather(self, message: Handler[Request, Any] | str, value: Request | None = None, *,
               timeout: float | None = None) -> Awaited[dict[str, Any]]:
        """As Recipients.gather."""
        return wait(self._recipients._deliver("gather", message, value, timeout))
