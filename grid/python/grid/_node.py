"""A member of a cluster, or a client of one."""

import asyncio
import contextlib
import functools
import math
import os
import signal
import time
from collections.abc import Callable, Mapping
from typing import Any, Literal, NamedTuple

from . import _native
from ._actors import Actor, Function, HostedKind
from ._endpoint import Backend, Endpoint, plain, when_connected
from ._errors import FailedPrecondition, InvalidArgument, NotFound
from ._handlers import ServedHandler
from ._operations import Handle, Operation, Until, awaited, block, blocking, wait
from ._recipients import Recipients
from ._streams import AsyncStream, Opened, Stream
from ._values import ANY, Handler, message_type
from ._workers import workers

_SUBSCRIBE = 245
_CONFIRMATION_SECONDS = 2.0  # a member of release 0.10.0 or earlier never confirms


class Message(NamedTuple):
    """A publication. `value` is bytes if it is no MessagePack. `missed` counts those that were dropped before it."""

    topic: str
    type: str
    value: Any
    missed: int


def _take_publications(stream: Handle) -> list[dict[str, Any]]:
    """Leaves out the confirmation, which has no type."""
    return [fields for fields in map(ANY.decode, _native.take_messages(stream)) if fields["type"]]


def _message_of(fields: dict[str, Any]) -> Message:
    value = fields["body"].encode(errors="surrogateescape")
    with contextlib.suppress(InvalidArgument):
        value = ANY.decode(value)
    return Message(fields.get("topic", ""), fields["type"], value, fields["missed"])


class Node(Endpoint):
    """With the option `local` a member of a cluster, and otherwise a client of it. It starts at its first use.

    The options are as for Client. Any thread may use a node.
    """

    _program_loop: asyncio.AbstractEventLoop | None = None

    def __init__(self, **options: Any) -> None:
        self.__setstate__(options)

    @property
    def name(self) -> str:
        """The node's name in the cluster."""
        return str(self._current().name)

    @property
    def aio(self) -> "AsyncNode":
        """The same node with coroutines, for any event loop."""
        return AsyncNode(self)

    def actor(self, name: str, *, policy: str = "") -> Recipients:
        """Addresses one actor. `policy` is the text of a CallPolicy, such as "attempts=1"."""
        return Recipients(self, name, False, None, policy)

    def actors(self, path: str, *, key: str | None = None, policy: str = "") -> Recipients:
        """Addresses the running actors below `path`. `call` and `send` choose one: by `key`, or else in turn."""
        return Recipients(self, path, True, key, policy)

    @blocking
    def start_actor(self, name: str, parameters: Mapping[str, str] | None = None, *,
                    placement: str | None = None) -> Operation[str]:
        """Starts an actor unless it runs, and returns its member. `placement` replaces that of its kind."""
        return str((yield _native.start_actor, (yield from self._start()).node, name, plain(parameters), placement))

    @blocking
    def stop_actor(self, name: str) -> Operation[None]:
        """Stops an actor after the messages in its mailbox. Raises NotFound if it does not run."""
        node = (yield from self._start()).node
        if (member := dict((yield _native.names, node, name)).get(name)) is None:
            raise NotFound(f"the actor {name} does not run", "not-sent")
        yield _native.stop_actor, node, name, member

    @blocking
    def names(self, path: str = "") -> Operation[dict[str, str]]:
        """Returns the member of each name below `path`."""
        return dict((yield _native.names, (yield from self._start()).node, path))

    @blocking
    def publish(self, topic: str, message: Handler[Any, Any] | str, value: object = None) -> Operation[None]:
        """Sends a message to the subscribers of a topic, and waits until they have acknowledged it."""
        name, signature = message_type(message)
        yield _native.publish, (yield from self._start()).node, topic, name, signature.request.encode(value)

    def subscribe(self, topic: str) -> Stream[Message]:
        """Returns the publications of a topic or a pattern from now on. A slow reader misses some."""
        return Stream(functools.partial(self._subscribe, topic))

    def handle(self, handler: Handler[Any, Any]) -> Callable[[Function], Function]:
        """Decorates a function of the request. A generator serves a stream; with `input` it also gets a Stream."""
        if not isinstance(handler, Handler):
            raise TypeError(f"handler: expected a grid.Handler, not {type(handler).__name__}")

        def register(function: Function) -> Function:
            self._receivers.append(ServedHandler(self, self._member("handle").node, handler, function))
            return function

        return register

    def host(self, path: str, make: Callable[[], Actor], *,
             activation: Literal["on-call", "explicit"] | int = "on-call") -> None:
        """Hosts the actors below `path`, before the start. An int as `activation` keeps that many running."""
        backend = self._member("host")
        if backend.start_begun:
            raise FailedPrecondition("host must be called before the node starts", "not-sent")
        self._receivers.append(HostedKind(self, backend.node, path, make, activation))

    def serve(self) -> None:
        """Starts the node, and closes it at SIGINT or SIGTERM. For the main thread."""
        former = {stop: signal.signal(stop, signal.default_int_handler) for stop in (signal.SIGINT, signal.SIGTERM)}

        def restore() -> None:
            while former:
                number, handler = former.popitem()
                signal.signal(number, signal.SIG_DFL if handler is None else handler)

        os.register_at_fork(after_in_child=restore)  # so that terminate() still ends a pool's worker
        try:
            with contextlib.suppress(KeyboardInterrupt):
                block(self._start())
                while self._backend is not None:
                    time.sleep(0.1)
        finally:
            restore()
            self.close()

    def __enter__(self) -> "Node":
        block(self._start())
        return self

    async def __aenter__(self) -> "Node":
        self._program_loop = asyncio.get_running_loop()
        await wait(self._start())
        return self

    @property
    def _loop(self) -> asyncio.AbstractEventLoop:  # for coroutine handlers
        loop = self._program_loop
        return loop if loop is not None and loop.is_running() else workers().loop

    def _member(self, method: str) -> Backend:
        if not self._is_member:
            raise FailedPrecondition(f"{method} needs a member: pass the option local", "not-sent")
        return self._current()

    def _subscribe(self, topic: str) -> Operation[Opened]:
        if not isinstance(topic, str):
            raise TypeError(f"topic: expected a str, not {type(topic).__name__}")
        backend = yield from self._start()
        member = backend.destination(backend.name if self._is_member else "")
        body = ANY.encode({"path": topic, "confirm": True})
        native = yield from when_connected((_native.open_stream, member, _SUBSCRIBE, body, False, math.inf, None))
        yield Until(time.monotonic() + _CONFIRMATION_SECONDS, (_native.await_messages, native))
        return Opened(native, _message_of, None, self, _take_publications)


class AsyncNode:
    """The methods of a Node that wait, as coroutines; see Node.aio."""

    def __init__(self, node: Node) -> None:
        self._blocking = node

    start_actor = awaited(Node.start_actor)
    stop_actor = awaited(Node.stop_actor)
    names = awaited(Node.names)
    publish = awaited(Node.publish)
    close = awaited(Node.close)

    def subscribe(self, topic: str) -> AsyncStream[Message]:
        """As Node.subscribe. The subscription begins at `async with`, or at the first read."""
        return AsyncStream(functools.partial(self._blocking._subscribe, topic))
