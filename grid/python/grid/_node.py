"""A member of a cluster, or a client of one."""

import asyncio
import contextlib
import functools
import inspect
import logging
import math
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Literal, NamedTuple

import msgpack  # type: ignore

from . import _isolated, _native
from ._actors import Actor, Function
from ._endpoint import Backend, Endpoint, log, plain, when_connected
from ._errors import Error, FailedPrecondition, InvalidArgument, NotFound
from ._handlers import ServedHandler
from ._kinds import HostedKind
from ._operations import Handle, Operation, Until, awaited, block, blocking, wait
from ._plugins import Additions, Plugins
from ._recipients import Recipients
from ._streams import SKIPPED, AsyncStream, Opened, Stream
from ._values import ANY, Form, Handler, message_type
from ._workers import hook_epoch, unless_deadlocked, workers

_STOP_SIGNALS = signal.SIGINT, signal.SIGTERM
_SUBSCRIBE = 245
_CONFIRMATION_SECONDS = 2.0
_UNDEFINED = Form(limited=True)
OnGap = Callable[[], object] | None


class Message(NamedTuple):
    """A publication. `missed` counts those that were dropped before it.

    Without a definition of its type, `value` is decoded if it is MessagePack, and otherwise bytes.
    """

    topic: str
    type: str
    value: Any
    missed: int


def _take_publications(stream: Handle) -> list[dict[bytes, Any] | None]:
    """None stands for a gap. Leaves out the confirmation, which has no type."""
    taken: list[dict[bytes, Any] | None] = []
    for message in _native.take_messages(stream):
        fields = msgpack.unpackb(message, raw=True)  # a body is packed as text, so unpack all texts as bytes
        if fields.get(b"gap"):
            taken.append(None)
        if fields[b"type"]:
            taken.append(fields)
    return taken


def _message_of(forms: dict[str, Form], on_gap: OnGap, fields: dict[bytes, Any] | None) -> object:
    if fields is None:
        if on_gap is not None:
            on_gap()
        return SKIPPED
    name, value = fields[b"type"].decode(errors="surrogateescape"), fields[b"body"]
    try:
        value = forms.get(name, _UNDEFINED).decode(value)
    except InvalidArgument:
        if name in forms:
            raise
    return Message(fields.get(b"topic", b"").decode(), name, value, fields[b"missed"])


class Node(Endpoint):
    """With the option `local` or `config` a member of a cluster, and otherwise a client of it.

    It starts at its first use. The options are as for Client, and those of gridnode. Any thread may use a node.
    """

    _program_loop: asyncio.AbstractEventLoop | None = None
    _additions: Additions | None = None  # while the `register` of a plugin runs
    _reloads = False  # at SIGHUP

    def __init__(self, **options: Any) -> None:
        if options.get("config") is not None and options.get("client") is None:
            options["client"] = False
        self.__setstate__(options)
        self._own_kinds: set[str] = set()  # not those of plugins
        if not self._is_member:
            return
        if _isolated.importing:
            raise FailedPrecondition("an isolated actor's process has imported code that makes a member; "
                                     "guard it with `if __name__ == '__main__':`", "not-sent")
        native = self._current().node
        folder = _native.plugins_folder(native)
        self._reloads = bool(folder or options.get("config"))
        if folder:
            self._receivers.add(plugins := Plugins(self, folder))
            _native.serve_reloads(workers().address_of(plugins), native)
            for line in plugins.load():
                log(logging.INFO, line)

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
                    placement: str | None = None, timeout: float = 60) -> Operation[str]:
        """Starts an actor unless it runs, and returns its member. `placement` replaces that of its kind."""
        step = _native.start_actor, (yield from self._start()).node, name, plain(parameters), placement, timeout
        return str((yield from unless_deadlocked(step, self.name, name)))

    @blocking
    def stop_actor(self, name: str, *, limit: float = 30) -> Operation[None]:
        """Stops an actor after the messages in its mailbox, or kills it after `limit` seconds; with 0 never.

        Raises NotFound if it does not run, and DataLoss if it has ended without finishing on_stop.
        """
        node = (yield from self._start()).node
        if (member := dict((yield _native.names, node, name)).get(name)) is None:
            raise NotFound(f"the actor {name} does not run", "not-sent")
        yield from unless_deadlocked((_native.stop_actor, node, name, member, limit), self.name, name)

    @blocking
    def names(self, path: str = "") -> Operation[dict[str, str]]:
        """Returns the member of each name below `path`."""
        return dict((yield _native.names, (yield from self._start()).node, path))

    @blocking
    def publish(self, topic: str, message: Handler[Any, Any] | str, value: object = None) -> Operation[None]:
        """Sends a message to the subscribers of a topic, and waits until they have acknowledged it."""
        name, signature = message_type(message)
        backend = yield from self._start()
        step = _native.publish, backend.node, topic, name, signature.request.encode(value), hook_epoch()
        yield from unless_deadlocked(step, backend.name, topic, name)

    def subscribe(self, topic: str, *definitions: Handler[Any, Any], lossy: bool = False,
                  on_gap: OnGap = None) -> Stream[Message]:
        """Returns the publications of a topic or a pattern from now on. `definitions` decode those of their names.

        Publishers wait for a reader that is 64 MiB behind. With `lossy`, the reader misses messages instead.
        A read calls `on_gap` where messages may be missing because the member had lost its lease.
        """
        return Stream(functools.partial(self._subscribe, topic, definitions, lossy, on_gap))

    def handle(self, handler: Handler[Any, Any], *,
               max_concurrent: int | None = None) -> Callable[[Function], Function]:
        """Decorates a function of the request. A generator serves a stream; with `input` it also gets a Stream.

        Calls and streams beyond `max_concurrent` wait. The default is 256, or 10,000 for `async def`.
        """
        if not isinstance(handler, Handler):
            raise TypeError(f"handler: expected a grid.Handler, not {type(handler).__name__}")

        def register(function: Function) -> Function:
            def serve() -> None:
                self._receivers.add(ServedHandler(self, self._member("handle").node, handler, function, max_concurrent))

            serve() if self._additions is None else self._additions.handlers.append((handler, serve))
            return function

        return register

    def host(self, path: str, make: Callable[[], Actor], *,
             activation: Literal["on-call", "explicit"] | int = "on-call", idle: float | None = None,
             revive: bool = False, mailbox: int | None = None, placement: str | None = None,
             threads: int | None = None, start_timeout: float | None = None,
             stop_timeout: float | None = None) -> None:
        """Hosts the actors below `path`, before the start. An int as `activation` keeps that many running.

        An actor stops after `idle` seconds without a message; with 0 never. With `revive`, it returns by itself after
        its member has failed. `mailbox` is the number of messages that may wait, and `placement` the text of a
        Placement. The first `threads` actors, by default 256, have a thread each. An isolated actor must start within
        `start_timeout` seconds, and an async on_stop is cancelled after `stop_timeout`; both are 10 by default.
        """
        backend, plugin = self._member("host"), self._additions
        if backend.start_begun and plugin is None:
            raise FailedPrecondition("host must be called before the node starts", "not-sent")
        version = None if plugin is None else plugin.version
        kind = HostedKind(self, path, make, version, activation, idle, revive, mailbox, placement, threads,
                          start_timeout, stop_timeout)
        if kind.isolated:
            options = {name: text for name, text in _native.client_options(backend.node) if text}
            options["insecure"] = "insecure" in options
            script = _isolated.script(path, make, None if version is None else version.code, options, stop_timeout)
            _native.isolate(kind.native, sys.executable, script)
        if plugin is not None:
            return plugin.kinds.append(kind)
        self._own_kinds.add(path)
        self._host([kind], 0)

    @blocking
    def reload(self) -> Operation[list[str]]:
        """Reads the configuration and the plugins again, and returns what has changed. Raises if a file is unusable."""
        self._member("reload")
        return list((yield _native.reload, (yield from self._start()).node))

    def serve(self) -> None:
        """Starts the node, and closes it at SIGINT or SIGTERM. For the main thread.

        SIGHUP reloads a node that has `config` or `plugins`.
        """
        hangups: list[int] = []
        handlers: dict[int, Any] = dict.fromkeys(_STOP_SIGNALS, signal.default_int_handler)
        if self._reloads:
            handlers[signal.SIGHUP] = lambda number, _: hangups.append(number)
        former = {number: signal.signal(number, handler) for number, handler in handlers.items()}

        def restore(numbers: Iterable[int] = handlers) -> None:
            for number in former.keys() & numbers:
                handler = former.pop(number)
                signal.signal(number, signal.SIG_DFL if handler is None else handler)

        forking = threading.local()

        def block_signals() -> None:
            forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, list(former))

        def unblock_signals() -> None:
            if (mask := vars(forking).pop("mask", None)) is not None:
                signal.pthread_sigmask(signal.SIG_SETMASK, mask)

        # Restore the handlers in a child before a signal can reach it, so that terminate() ends a pool's worker.
        os.register_at_fork(after_in_child=restore)
        os.register_at_fork(before=block_signals, after_in_parent=unblock_signals, after_in_child=unblock_signals)
        try:
            with contextlib.suppress(KeyboardInterrupt):
                block(self._start())
                while self._backend is not None:
                    time.sleep(0.1)
                    if hangups:
                        hangups.clear()
                        with contextlib.suppress(Error):  # the library has logged it
                            self.reload()
        finally:
            restore(_STOP_SIGNALS)  # SIGHUP must not end the process during the stop
            try:
                self.close()
            finally:
                restore()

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

    def _host(self, kinds: list[HostedKind], version: int) -> None:
        backend = self._current()
        self._receivers.update(kinds)
        _native.host(backend.node, [kind.native for kind in kinds], version, backend.start_begun)

    def _subscribe(self, topic: str, definitions: tuple[Handler[Any, Any], ...], lossy: bool,
                   on_gap: OnGap) -> Operation[Opened]:
        if not (on_gap is None or callable(on_gap)) or inspect.iscoroutinefunction(on_gap):
            raise TypeError(f"on_gap: expected a plain function, not {on_gap!r}")
        if not all(isinstance(definition, Handler) and definition.name for definition in definitions):
            raise TypeError("subscribe: expected grid.Handler objects with names after the topic")
        forms = {name: signature.request for name, signature in map(message_type, definitions)}
        if not isinstance(topic, str):
            raise TypeError(f"topic: expected a str, not {type(topic).__name__}")
        backend = yield from self._start()
        member = backend.destination(backend.name if self._is_member else "")
        body = ANY.encode({"path": topic, "confirm": True, "lossless": not lossy, "gaps": on_gap is not None})
        native = yield from when_connected((_native.open_stream, member, _SUBSCRIBE, body, False, math.inf, None))
        yield Until(time.monotonic() + _CONFIRMATION_SECONDS, (_native.await_messages, native))
        return Opened(native, functools.partial(_message_of, forms, on_gap), None, self, _take_publications,
                      inherits_deadline=False)


class AsyncNode:
    """The methods of a Node that wait, as coroutines; see Node.aio."""

    def __init__(self, node: Node) -> None:
        self._blocking = node

    start_actor = awaited(Node.start_actor)
    stop_actor = awaited(Node.stop_actor)
    names = awaited(Node.names)
    publish = awaited(Node.publish)
    reload = awaited(Node.reload)
    close = awaited(Node.close)

    def subscribe(self, topic: str, *definitions: Handler[Any, Any], lossy: bool = False,
                  on_gap: OnGap = None) -> AsyncStream[Message]:
        """As Node.subscribe. The subscription begins at `async with`, or at the first read."""
        return AsyncStream(functools.partial(self._blocking._subscribe, topic, definitions, lossy, on_gap))
