"""Actors that are written in Python."""

import functools
import inspect
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar

from . import _native
from ._errors import Unimplemented
from ._operations import Handle
from ._values import Handler, Signature, message_type
from ._workers import Context, Job, workers

if TYPE_CHECKING:
    from ._node import Node

Function = TypeVar("Function", bound=Callable[..., Any])


class Actor:
    """The base of actors; see Node.host. An actor runs one handler or timer at a time, and each may be `async def`.

    `node`, `name` and the `parameters` of its start are set before on_start. Only its running handler or timer may
    call `every`, `subscribe` and `stop`. They take effect when that returns.
    """

    node: "Node"
    name: str
    parameters: dict[str, str]
    _grid_job: Handle = None  # the latest one
    _grid_timers: tuple[Callable[[], object], ...] = ()

    def on_start(self) -> Any:
        """Runs before the first message. An exception fails the start."""

    def on_stop(self) -> Any:
        """Runs after the last message, unless the actor is killed or has lost its lease."""

    def every(self, seconds: float, function: Callable[[], object]) -> None:
        """Calls `function` with this period, between the actor's messages."""
        if not (seconds and callable(function)):
            raise ValueError(f"every takes more than 0 seconds and a function, not {seconds!r} and {function!r}")
        _native.order(self._grid_job, len(self._grid_timers), seconds, None)
        self._grid_timers += (function,)

    def subscribe(self, topic: str) -> None:
        """Passes the publications of a topic or a pattern to the actor's handlers, until it stops."""
        _native.order(self._grid_job, 0, None, "" if topic is None else topic)

    def stop(self) -> None:
        """Ends the actor."""
        _native.order(self._grid_job, 0, None, None)


def on(message: Handler[Any, Any] | str) -> Callable[[Function], Function]:
    """Marks a method of an Actor as the handler of a message. It gets the value, and returns the response."""
    name, signature = message_type(message)
    if not name:
        raise ValueError("message: expected a name")

    def mark(method: Function) -> Function:
        if not hasattr(method, "__dict__"):
            raise TypeError(f"on: expected a method, not {type(method).__name__}")
        setattr(method, "_grid_messages", {**_messages_of(method), name: signature})
        return method

    return mark


def _messages_of(member: object) -> dict[str, Signature]:
    """Reads `__dict__`, because other attributes of the class may be proxies that compute any attribute."""
    function = member.__func__ if type(member) in (staticmethod, classmethod) else None  # type: ignore[attr-defined]
    return {message: signature for one in (function, member)
            for message, signature in getattr(one, "__dict__", {}).get("_grid_messages", {}).items()}


@functools.lru_cache(maxsize=1024)
def _handlers_of(classes: tuple[type, ...]) -> dict[str, tuple[str, Signature]]:
    """The method's name and the signature of each message. An override handles the messages of its original."""
    return {message: (name, signature) for base in reversed(classes) for name, member in vars(base).items()
            for message, signature in _messages_of(member).items()}


class HostedKind:
    """Registers a kind with the native node, and receives the jobs of its actors."""

    def __init__(self, node: "Node", native: Handle, path: str, make: Callable[[], Actor], when: str | int) -> None:
        if not callable(make) or (inspect.isclass(make) and not issubclass(make, Actor)):
            raise TypeError(f"make: expected a subclass of grid.Actor, or a function that returns one, not {make!r}")
        if not isinstance(when, int) and when not in ("on-call", "explicit"):
            raise ValueError(f"activation: expected 'on-call', 'explicit' or a count, not {when!r}")
        self._node, self._make, self._workers = node, make, workers()
        self._actors: dict[int, Actor] = {}
        count = None if isinstance(when, str) else when
        _native.host(self._workers.address_of(self), native, path, when == "on-call", count)

    def on_start(self, context: Context, number: int, start: tuple[str, list[tuple[str, str]]]) -> None:
        def run() -> Any:
            actor = self._make()
            if not isinstance(actor, Actor):
                raise TypeError(f"make: expected a grid.Actor as its result, not {type(actor).__name__}")
            actor.node, actor.name, actor.parameters = self._node, start[0], dict(start[1])
            actor._grid_job, self._actors[number] = context._job, actor
            return actor.on_start()

        self._workers.submit(Job(context, f"the start of {start[0]}", run, None, self._node._loop))

    def on_message(self, context: Context, number: int, letter: tuple[str, bytes]) -> None:
        actor, (message, body) = self._actors[number], letter
        name, signature = _handlers_of(type(actor).__mro__).get(message, ("", None))
        if signature is None:
            raise Unimplemented(f"{actor.name} has no handler for the message {message!r}")
        run = functools.partial(getattr(actor, name), signature.request.decode(body))
        self._submit(context, actor, f"the message {message!r}", run, signature.response.encode_for_actor)

    def on_timer(self, context: Context, number: int, timer: int) -> None:
        self._submit(context, self._actors[number], "a timer", self._actors[number]._grid_timers[timer])

    def on_stop(self, context: Context, number: int, _: object) -> None:
        self._submit(context, self._actors[number], "on_stop", self._actors[number].on_stop)

    def on_end(self, number: int) -> None:
        self._actors.pop(number, None)

    def _submit(self, context: Context, actor: Actor, event: str, function: Callable[[], Any],
                encode: Callable[[Any], Any] | None = None) -> None:
        actor._grid_job = context._job
        job = Job(context, f"{event} of {actor.name}", function, encode, self._node._loop)
        self._workers.submit(job, inspect.iscoroutinefunction(function))
