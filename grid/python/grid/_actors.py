"""Actors that are written in Python."""

import contextlib
import contextvars
import functools
import inspect
import queue
import threading
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar

from . import _native, _state
from ._errors import Unimplemented
from ._operations import Handle, block
from ._values import Handler, Signature, message_type
from ._workers import Context, Job, Subject, workers

if TYPE_CHECKING:
    from ._node import Node

Function = TypeVar("Function", bound=Callable[..., Any])
# Actors with a thread of their own, unless `threads` is given.
_THREADS_OF_A_KIND = 256
_THREADS_OF_ALL_KINDS = 4096
_STATE_ATTRIBUTES = "load", "save", "erase", "aio"


class Actor:
    """The base of actors; see Node.host. An actor runs one handler or timer at a time, and each may be `async def`.

    `node`, `name` and the `parameters` of its start are set before on_start. Only its running handler or timer may
    call `every`, `subscribe` and `stop`. They take effect when that returns.
    """

    node: "Node"
    name: str
    parameters: dict[str, str]
    _grid_job: Handle = None  # the latest one
    _grid_state: Handle = None
    _grid_timers: tuple[Callable[[], object], ...] = ()

    def __init_subclass__(cls, **options: Any) -> None:
        super().__init_subclass__(**options)
        # Copy a later base's property, because an assignment would bypass its setter behind a _Fallback.
        for name in _STATE_ATTRIBUTES:
            first, *later = (vars(base)[name] for base in cls.__mro__ if name in vars(base))
            if isinstance(first, _Fallback) and later and inspect.isdatadescriptor(later[0]):
                setattr(cls, name, later[0])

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

    def load(self, default: Any = None) -> Any:
        """Returns the saved state, or else `default`. Call it in on_start: former holders then can't save any more."""
        return block(_state.load(self._grid_state, default))

    def save(self, value: object) -> None:
        """Stores a value of MessagePack. Raises FailedPrecondition if a later holder of the name has loaded."""
        block(_state.save(self._grid_state, value))

    def erase(self) -> None:
        """Deletes the saved state."""
        block(_state.erase(self._grid_state))

    @functools.cached_property  # unlike a property, it lets a subclass assign its own attribute
    def aio(self) -> _state.AsyncState:
        """`load`, `save` and `erase` as coroutines."""
        return _state.AsyncState(self._grid_state)


class _Fallback:
    """An attribute of Actor that gives way to a later base class, and is no default for a dataclass's field."""

    def __init__(self, name: str) -> None:
        self._name, self._own = name, vars(Actor)[name]

    def __get__(self, actor: Actor | None, kind: type) -> Any:
        later = kind.__mro__[kind.__mro__.index(Actor) + 1:]
        if any(self._name in vars(base) for base in later):
            return getattr(super(Actor, kind if actor is None else actor), self._name)
        if actor is None and self._name in kind.__annotations__:
            raise AttributeError(self._name)
        return self._own.__get__(actor, kind)


for _name in _STATE_ATTRIBUTES:
    setattr(Actor, _name, _Fallback(_name))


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


class OwnThread:
    """Runs the plain methods of one actor. The thread ends when this object is dropped."""

    all: weakref.WeakSet["OwnThread"] = weakref.WeakSet()

    def __init__(self) -> None:
        self.jobs: queue.SimpleQueue[Callable[[], object] | None] = queue.SimpleQueue()
        threading.Thread(target=self._work, args=[self.jobs], name="grid-actor", daemon=True).start()
        weakref.finalize(self, self.jobs.put, None).atexit = False  # stop hooks need the thread at exit
        self.all.add(self)

    @staticmethod
    def _work(jobs: queue.SimpleQueue[Callable[[], object] | None]) -> None:
        while (job := jobs.get()) is not None:
            job()
            del job


class Cell:
    """A local actor, from the job of its start until its end."""

    actor: Actor

    def __init__(self, subject: Subject) -> None:
        self.subject = subject

    def release(self) -> None:
        if (actor := vars(self).pop("actor", None)) is not None:
            actor._grid_timers = ()  # their functions usually refer to the actor


class HostedKind:
    """Makes the native kind, and receives the jobs of its actors."""

    def __init__(self, node: "Node", path: str, make: Callable[[], Actor], when: str | int = "on-call",
                 idle: float | None = None, revive: bool = False, mailbox: int | None = None,
                 placement: str | None = None, threads: int | None = None) -> None:
        if not callable(make) or (inspect.isclass(make) and not issubclass(make, Actor)):
            raise TypeError(f"make: expected a subclass of grid.Actor, or a function that returns one, not {make!r}")
        if not isinstance(when, int) and when not in ("on-call", "explicit"):
            raise ValueError(f"activation: expected 'on-call', 'explicit' or a count, not {when!r}")
        if threads is not None and (type(threads) is not int or threads < 0):
            raise (ValueError if type(threads) is int else TypeError)(f"threads: expected a count, not {threads!r}")
        self.path, self._node, self._make, self._max_threads, self._workers = path, node, make, threads, workers()
        self._member = node.name
        self._cells: dict[int, Cell] = {}
        self._threads: dict[int, OwnThread] = {}
        count = None if isinstance(when, str) else when
        self.native, self.isolated = _native.new_kind(self._workers.address_of(self), node._current().node, path,
                                                      when == "on-call", count, idle, revive, mailbox, placement)

    def on_start(self, context: Context, number: int, start: tuple[tuple[str, list[tuple[str, str]]], Handle]) -> None:
        (name, parameters), state = start
        cell = self._cells[number] = Cell(Subject(self._member, name, contextvars.Context()))
        if self._has_thread_left():
            with contextlib.suppress(RuntimeError):  # the actor then uses the pool
                self._threads[number] = OwnThread()

        def run() -> Any:
            actor = self._make()
            if not isinstance(actor, Actor):
                raise TypeError(f"make: expected a grid.Actor as its result, not {type(actor).__name__}")
            actor.node, actor.name, actor.parameters = self._node, name, dict(parameters)
            actor._grid_job, actor._grid_state, cell.actor = context._job, state, actor
            return actor.on_start()

        self._run(number, Job(context, f"the start of {name}", run, None, self._node._loop, cell.subject), False)

    def on_message(self, context: Context, number: int, letter: tuple[tuple[str, str], bytes]) -> None:
        actor, ((message, topic), body) = self._cells[number].actor, letter
        name, signature = _handlers_of(type(actor).__mro__).get(message, ("", None))
        if signature is None:
            raise Unimplemented(f"{actor.name} has no handler for the message {message!r}")
        run = functools.partial(getattr(actor, name), signature.request.decode(body))
        self._submit(context, number, f"the message {message!r}", run, signature.response.encode_for_actor,
                     (topic, message))

    def on_timer(self, context: Context, number: int, timer: int) -> None:
        self._submit(context, number, "a timer", self._cells[number].actor._grid_timers[timer])

    def on_stop(self, context: Context, number: int, epoch: int) -> None:
        context._stopping_epoch = epoch
        self._submit(context, number, "on_stop", self._cells[number].actor.on_stop)

    def on_end(self, number: int) -> None:
        if (cell := self._cells.pop(number, None)) is not None:
            # Drop the actor on its own thread, where its finalizers can close what it has opened there.
            thread = self._threads.pop(number, None)
            cell.release() if thread is None else thread.jobs.put(cell.release)

    def _has_thread_left(self) -> bool:
        if self._max_threads is not None:
            return len(self._threads) < self._max_threads
        return len(self._threads) < _THREADS_OF_A_KIND and len(OwnThread.all) < _THREADS_OF_ALL_KINDS

    def _submit(self, context: Context, number: int, event: str, function: Callable[[], Any],
                encode: Callable[[Any], Any] | None = None, letter: tuple[str, str] = ("", "")) -> None:
        cell = self._cells[number]
        cell.actor._grid_job = context._job
        subject = Subject(*cell.subject[:3], *letter)
        job = Job(context, f"{event} of {subject.name}", function, encode, self._node._loop, subject)
        self._run(number, job, inspect.iscoroutinefunction(function))

    def _run(self, number: int, job: Job, is_async: bool) -> None:
        if not is_async and (thread := self._threads.get(number)) is not None:
            return thread.jobs.put(job.run)
        self._workers.submit(job, is_async)
