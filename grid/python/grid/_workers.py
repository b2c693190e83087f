"""Runs the program's handlers: plain functions on a pool of threads, and coroutines on an event loop."""

import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import itertools
import math
import queue
import threading
import time
import weakref
from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple

from . import _endpoint, _native
from ._code import collect_garbage, running_actor
from ._endpoint import logger
from ._errors import CLASSES, Cancelled, Error, FailedPrecondition, Internal, ResourceExhausted, Unknown
from ._operations import EXPIRED, Handle, Operation, Until, fork_hooks, take_events, wait, waiting

# Further jobs wait. The library's limits bound them: one for each actor, and a number for each handler.
_MAX_RUNNING = 1024  # threads of the pool that do not wait for the library
_MAX_THREADS = 16_384
_SPARE_THREADS = 4  # they stay idle, so that not each job waits for a check while the others are waiting
_CHECK_SECONDS = 0.1  # how often the pool counts its waiting threads, while jobs are queued
_DEADLOCK_SECONDS = 0.5
_LONGEST_TIMEOUT = 49 * 24 * 3600.0
_ROUNDING = 0.001  # the wire rounds a timeout up, and each hop would otherwise regain that time


class Context:
    """The call or message that a handler serves. `caller` is the name that the calling process has given itself."""

    _hook_epoch = 0  # of the actor, during its on_start or on_stop

    def __init__(self, job: Handle, caller: str, metadata: list[tuple[str, str]], deadline: float) -> None:
        self.caller, self.metadata = caller, dict(metadata)
        self._job, self._deadline = job, deadline

    @property
    def cancelled(self) -> bool:
        """Whether the caller has stopped waiting."""
        return bool(_native.is_cancelled(self._job))

    def _end(self) -> None:
        """Frees the tasks that outlive the handler from its rules."""
        self._deadline, self._hook_epoch = math.inf, 0


_current: contextvars.ContextVar[Context | None] = contextvars.ContextVar("grid", default=None)
_tasks: set[asyncio.Task[None]] = set()  # a loop holds its tasks only weakly
_async_actor_jobs: set[weakref.ref["Job"]] = set()  # those that need their loop; a job that it drops must end


def context() -> Context:
    """Returns the context of the running handler. Raises FailedPrecondition outside of one."""
    if (running := _current.get()) is None:
        raise FailedPrecondition("grid.context() was called outside of a handler", "not-sent")
    return running


def hook_epoch() -> int:
    """The epoch of the actor whose on_start or on_stop is the caller, or 0."""
    return 0 if (running := _current.get()) is None else running._hook_epoch


def deadline_of(timeout: float | None) -> float:
    """When a call ends, by time.monotonic. Infinite if the library's default applies."""
    inherited = math.inf if (parent := _current.get()) is None else parent._deadline - _ROUNDING
    if timeout is None:
        return inherited
    if isinstance(timeout, bool) or not isinstance(timeout, (int, float)) or timeout != timeout:
        raise (ValueError if timeout != timeout else TypeError)(f"timeout: expected seconds, not {timeout!r}")
    return min(inherited, time.monotonic() + max(0, min(timeout, _LONGEST_TIMEOUT)))


def unless_deadlocked(step: tuple[Any, ...], caller: str, target: str, message: str = "") -> Operation[Any]:
    """Runs a step that waits for the actor, the actors or the topic `target`, for the node `caller`.

    A blocking call stalls the event loop of its thread. It raises if the target needs that loop to respond.
    """
    if threading.get_ident() not in waiting or (loop := asyncio._get_running_loop()) is None:
        return (yield step)

    def deadlocked() -> bool:
        return any((job := weak()) and job.delays(loop, caller, target, message) for weak in _async_actor_jobs.copy())

    if (result := (yield Until(time.monotonic() + _DEADLOCK_SECONDS, step, deadlocked))) is EXPIRED:
        raise FailedPrecondition(f"this call blocks the event loop that {target} needs to respond; in async code, "
                                 "await the same method of `aio`", "maybe-executed")
    return result


class Subject(NamedTuple):
    """The actor of a job."""

    member: str
    name: str
    variables: contextvars.Context  # the same for all its jobs
    topic: str = ""  # of the job's message
    message: str = ""


class Job:
    """One run of a handler. `encode` gets the result of `function`; without it, the result is dropped."""

    def __init__(self, context: Context, name: str, function: Callable[[], Any], encode: Callable[[Any], Any] | None,
                 loop: asyncio.AbstractEventLoop, actor: Subject | None = None) -> None:
        self._context, self._name, self._function, self._encode, self._loop = context, name, function, encode, loop
        self._actor, self._begun = actor, False
        self._variables = contextvars.Context() if actor is None else actor.variables

    def run(self) -> None:
        # Respond only outside of the variables, because the actor's next job may enter them on another thread.
        try:
            result, is_async = self._variables.run(self._call)
            if not is_async:
                return self._answer(result)
            if self._actor is not None:
                _async_actor_jobs.add(weakref.ref(self, _async_actor_jobs.discard))
            self._loop.call_soon_threadsafe(self._start_task, result)
        except BaseException as error:
            self._variables.copy().run(self._fail, error)  # the log's filters may read the variables

    def reject(self, error: Error) -> None:
        fail(self._context, error, rejected=True)

    def delays(self, loop: asyncio.AbstractEventLoop, caller: str, target: str, message: str) -> bool:
        """Whether a call of the node `caller` to `target` waits until `loop` has run this job."""
        if loop is not self._loop or self._actor is None:
            return False
        if self._actor.name == target and self._actor.member == caller:
            return True
        selected = self._actor.topic == target or f"{self._actor.name}/".startswith(f"{target}/")
        return selected and not self._begun and (self._context.caller, self._actor.message) == (caller, message)

    def _call(self) -> tuple[Any, bool]:
        _current.set(self._context)
        result = self._function()
        if not isinstance(result, dict) and hasattr(result, "__await__"):  # some dicts have every attribute
            return result, True
        return self._encode and self._encode(result), False

    def _start_task(self, awaitable: Awaitable[Any]) -> None:
        coroutine = self._await(awaitable)
        try:
            _tasks.add(self._loop.create_task(coroutine, context=self._variables))
        except TypeError:  # the loop's task factory takes no context, so the task gets a copy
            self._variables.copy().run(lambda: _tasks.add(self._loop.create_task(coroutine)))

    async def _await(self, awaitable: Awaitable[Any]) -> None:
        task: Any = asyncio.current_task()
        watcher, self._begun = self._loop.create_task(wait(self._cancel_with_call(task))), True
        try:
            result = await awaitable
            self._end_task(self._answer, self._encode and self._encode(result))
        except asyncio.CancelledError:
            self._end_task(self._fail, Cancelled("the handler's task was cancelled"))
        except GeneratorExit:  # the interpreter ends
            raise
        except BaseException as error:
            self._end_task(self._fail, error)
            if isinstance(error, KeyboardInterrupt) and threading.current_thread() is threading.main_thread():
                raise  # Ctrl-C must end the program's loop
        finally:
            watcher.cancel()
            _tasks.discard(task)
            _async_actor_jobs.discard(weakref.ref(self))

    def _end_task(self, respond: Callable[[Any], None], outcome: object) -> None:
        self._context._end()  # at once, because the tasks that it has made run next
        if self._actor is None:
            return respond(outcome)
        self._loop.call_soon(respond, bytes(outcome) if isinstance(outcome, (bytearray, memoryview)) else outcome)

    def _cancel_with_call(self, task: asyncio.Task[None]) -> Operation[None]:
        yield _native.await_cancellation, self._context._job
        task.cancel()

    def _answer(self, response: object) -> None:
        self._context._end()
        try:
            _native.answer(self._context._job, response)
        except Exception as error:  # the response is no buffer
            self._fail(error)

    def _fail(self, error: BaseException) -> None:
        try:
            if not isinstance(error, Error):
                logger.error("%s has failed", self._name, exc_info=error)
                error = Internal(f"{type(error).__name__}: {error}")
            fail(self._context, error)
        except Exception:  # the exception itself is broken
            fail(self._context, Internal(type(error).__name__))


def fail(context: Context, error: Error, rejected: bool = False) -> None:
    context._end()
    code = CLASSES.index(next((kind for kind in CLASSES if isinstance(error, kind)), Unknown)) + 1
    details = {url: data.decode(errors="surrogateescape") for url, data in error.details.items()}
    _native.fail(context._job, code, str(error).encode(errors="backslashreplace").decode(), details, rejected)


class _Call(concurrent.futures.Future[Any]):
    """A function for `_Executor`, and its result."""

    def __init__(self, function: Callable[[], Any]) -> None:
        super().__init__()
        self._function, self._caller = function, running_actor.get()

    def run(self) -> None:
        running_actor.set(self._caller)
        if self.set_running_or_notify_cancel():
            try:
                self.set_result(self._function())
            except BaseException as error:
                self.set_exception(error)

    def reject(self, error: Error) -> None:
        self.set_exception(error)


class Pool:
    """The threads for plain functions. A handler may wait for another one, so the pool grows."""

    def __init__(self, limit: int = _MAX_THREADS) -> None:
        self._jobs: queue.SimpleQueue[Job | _Call] = queue.SimpleQueue()
        self._limit, self._reserved = limit, 0
        self._lock = threading.Lock()
        self._threads: set[int | None] = set()
        self._idle = 0  # negative while jobs are queued
        self._checked = self._progress = time.monotonic()  # the second is the last end of a job, or of a backlog
        self._grow(1)

    @property
    def has_backlog(self) -> bool:
        return self._idle < 0

    def reserve(self, threads: int) -> None:
        """Lets so many further threads run."""
        self._reserved += threads

    @property
    def _max_running(self) -> int:
        return _MAX_RUNNING + self._reserved

    def submit(self, job: Job | _Call) -> None:
        with self._lock:
            self._jobs.put(job)
            if self._idle >= 0:
                self._progress = time.monotonic()
            self._idle -= 1
            self._grow(min(-self._idle, min(self._max_running, self._limit) - len(self._threads)))

    def check(self) -> None:
        """Replaces the threads that wait for the library, because they may wait for a queued job."""
        if (now := time.monotonic()) < self._checked + _CHECK_SECONDS:
            return
        with self._lock:
            self._checked, running = now, len(self._threads - waiting)
            before = len(self._threads)
            self._grow(min(-self._idle, self._max_running - running, _MAX_THREADS - before))
            if running or len(self._threads) > before or now < self._progress + 2 * _DEADLOCK_SECONDS:
                return
            with contextlib.suppress(queue.Empty):
                while self._idle < 0:
                    self._jobs.get_nowait().reject(ResourceExhausted(
                        f"all {len(self._threads)} threads wait for other calls, and no further one can start"))
                    self._idle += 1

    def _grow(self, count: int) -> None:
        with contextlib.suppress(RuntimeError):  # the jobs then wait for a running thread
            for _ in range(count):
                thread = threading.Thread(target=self._work, name="grid-worker", daemon=True)
                thread.start()
                self._threads.add(thread.ident)
                self._idle += 1

    def _work(self) -> None:
        while True:
            self._jobs.get().run()
            with self._lock:
                self._progress = time.monotonic()
                if self._idle >= _SPARE_THREADS and len(self._threads) > self._max_running:
                    return self._threads.remove(threading.get_ident())
                self._idle += 1


try:
    from concurrent.futures import ThreadPoolExecutor
except RuntimeError:  # the main thread has ended, and no loop can have an executor any more
    ThreadPoolExecutor = object  # type: ignore[assignment, misc]


class _Executor(ThreadPoolExecutor):
    """Serves asyncio.to_thread and name lookups. Python closes its own executors before members stop at exit."""

    def __init__(self) -> None:
        super().__init__()
        self._pool = Pool(self._max_workers)

    def submit(self, function: Callable[..., Any], /, *arguments: Any, **options: Any) -> _Call:
        call, unfinished = _Call(functools.partial(function, *arguments, **options)), _endpoint.process.calls
        unfinished.add(call)
        call.add_done_callback(unfinished.discard)
        self._pool.submit(call)
        return call


class Workers:
    """The threads of a process. One takes the library's events, and calls the method of a receiver that each names."""

    def __init__(self) -> None:
        self._port = _native.new_port()
        self._receivers: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()
        self._numbers = itertools.count()
        self.loop = asyncio.new_event_loop()
        if issubclass(_Executor, concurrent.futures.Executor):
            self.loop.set_default_executor(_Executor())
        # Four threads start now, because stop hooks need them at exit, when Python may refuse new threads.
        self._pool = Pool()
        for name, target in ("events", self._dispatch), ("loop", self.loop.run_forever):
            threading.Thread(target=target, name=f"grid-{name}", daemon=True).start()

    def address_of(self, receiver: object) -> tuple[Handle, int]:
        """Where the library sends events for `receiver`, as long as the caller keeps it."""
        self._receivers[number := next(self._numbers)] = receiver
        return self._port, number

    def reserve_threads(self, count: int) -> None:
        self._pool.reserve(count)

    def submit(self, job: Job, is_async: bool = False) -> None:
        job.run() if is_async else self._pool.submit(job)  # an async function only makes a coroutine

    def _dispatch(self) -> None:
        while True:
            # A call, so that no event outlives its delivery.
            self._deliver(take_events(self._port, _CHECK_SECONDS if self._pool.has_backlog else 3600))
            collect_garbage()
            if self._pool.has_backlog:
                self._pool.check()

    def _deliver(self, events: list[tuple[Any, ...]]) -> None:
        for number, method, *arguments in events:
            if (receiver := self._receivers.get(number)) is None:
                continue  # its node is closed, and the dropped job responds with an error
            if method not in ("on_end", "on_release"):
                arguments[:4] = [Context(*arguments[:4])]
            try:
                getattr(receiver, method)(*arguments)
            except Error as error:  # the message is unknown or unreadable
                fail(arguments[0], error, rejected=True)
            except Exception:  # such as from an attribute of the program's actor
                logger.exception("a job could not be started")


workers = functools.cache(Workers)
fork_hooks.extend([workers.cache_clear, lambda: _current.set(None)])
