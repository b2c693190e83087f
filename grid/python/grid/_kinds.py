"""Runs the actors of a kind."""

import contextlib
import contextvars
import functools
import inspect
import queue
import threading
import weakref
from collections.abc import Callable
from typing import Any

from . import _native
from ._actors import Actor, handlers_of
from ._code import Caller, Version, collect_garbage, running_actor
from ._errors import Unimplemented
from ._operations import Handle
from ._workers import Context, Job, Subject, workers

# Actors with a thread of their own, unless `threads` is given.
_THREADS_OF_A_KIND = 256
_THREADS_OF_ALL_KINDS = 4096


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

    def __init__(self, subject: Subject, kept: object) -> None:
        self.subject, self._kept = subject, kept
        self.caller = Caller(kept.name if isinstance(kept, Version) else "", is_starting=True)
        subject.variables.run(running_actor.set, self.caller)

    def release(self) -> None:
        if (actor := vars(self).pop("actor", None)) is not None:
            actor._grid_timers = ()  # their functions usually refer to the actor
        actor = None
        self._kept = None
        collect_garbage()


class HostedKind:
    """Makes the native kind for a Node, and receives the jobs of its actors.

    It holds `kept`, such as the Version of its code, until the library has released the kind and its last actor.
    """

    def __init__(self, node: Any, path: str, make: Callable[[], Actor], kept: object, when: str | int = "on-call",
                 idle: float | None = None, revive: bool = False, mailbox: int | None = None,
                 placement: str | None = None, threads: int | None = None, start_timeout: float | None = None,
                 stop_timeout: float | None = None) -> None:
        if not callable(make) or (inspect.isclass(make) and not issubclass(make, Actor)):
            raise TypeError(f"make: expected a subclass of grid.Actor, or a function that returns one, not {make!r}")
        if not isinstance(when, int) and when not in ("on-call", "explicit"):
            raise ValueError(f"activation: expected 'on-call', 'explicit' or a count, not {when!r}")
        if threads is not None and (type(threads) is not int or threads < 0):
            raise (ValueError if type(threads) is int else TypeError)(f"threads: expected a count, not {threads!r}")
        self.path, self._node, self._make, self._max_threads, self._workers = path, node, make, threads, workers()
        self._member, self._kept = node.name, kept
        self._handlers_of = functools.lru_cache(maxsize=1024)(handlers_of)
        self._cells: dict[int, Cell] = {}
        self._threads: dict[int, OwnThread] = {}
        count = None if isinstance(when, str) else when
        self.native, self.isolated = _native.new_kind(self._workers.address_of(self), node._current().node, path,
                                                      when == "on-call", count, idle, revive, mailbox, placement,
                                                      start_timeout, stop_timeout)

    def on_start(self, context: Context, number: int, start: tuple[tuple[str, list[tuple[str, str]]], Handle]) -> None:
        (name, parameters), state = start
        cell = self._cells[number] = Cell(Subject(self._member, name, contextvars.Context()), self._kept)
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
        name, signature = self._handlers_of(type(actor).__mro__).get(message, ("", None))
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

    def on_release(self) -> None:
        self._node._receivers.discard(self)
        del self._make, self._handlers_of, self._kept

    def _has_thread_left(self) -> bool:
        if self._max_threads is not None:
            return len(self._threads) < self._max_threads
        return len(self._threads) < _THREADS_OF_A_KIND and len(OwnThread.all) < _THREADS_OF_ALL_KINDS

    def _submit(self, context: Context, number: int, event: str, function: Callable[[], Any],
                encode: Callable[[Any], Any] | None = None, letter: tuple[str, str] = ("", "")) -> None:
        cell = self._cells[number]
        cell.actor._grid_job, cell.caller.is_starting = context._job, False
        subject = Subject(*cell.subject[:3], *letter)
        job = Job(context, f"{event} of {subject.name}", function, encode, self._node._loop, subject)
        self._run(number, job, inspect.iscoroutinefunction(function))

    def _run(self, number: int, job: Job, is_async: bool) -> None:
        if not is_async and (thread := self._threads.get(number)) is not None:
            return thread.jobs.put(job.run)
        self._workers.submit(job, is_async)
