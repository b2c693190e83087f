"""Streams, for threads and for tasks."""

import collections
import math
import time
from collections.abc import Callable
from typing import Any, Generic, NamedTuple, TypeVar

from . import _endpoint, _native
from ._errors import Cancelled, DeadlineExceeded, FailedPrecondition
from ._operations import EXPIRED, Awaited, Handle, Operation, Until, block, notice_fork, wait
from ._values import Form
from ._workers import deadline_of

Item = TypeVar("Item", covariant=True)
SKIPPED = object()  # Opened.decode returns it for a message that the reader does not get
_WRITES_PER_WAIT = 64  # so that a writer lets other tasks run, and notices its handler's deadline
_SECONDS_PER_WAIT = 0.005  # the same for a task that computes between its writes


class Opened(NamedTuple):
    native: Handle
    decode: Callable[[Any], Any]
    outgoing: Form | None  # None: this end can't write
    owner: object = None  # a stream keeps its client alive
    take: Callable[[Handle], list[Any]] = _native.take_messages
    inherits_deadline: bool = True  # for the reads and writes of a handler


def _within_handler(step: tuple[Any, ...], limited: bool) -> Operation[Any]:
    """Waits for `step` at most until the deadline of the running handler, which the stream itself may outlive."""
    if not limited or (end := deadline_of(None)) == math.inf:
        return (yield step)
    # A handler that has returned no longer limits the tasks that it has left.
    if end <= time.monotonic() or (result := (yield Until(end, step, lambda: deadline_of(None) == end))) is EXPIRED:
        raise DeadlineExceeded("the deadline of the handler that uses this stream has passed", "maybe-executed")
    return result


class BaseStream(Generic[Item]):
    """An AsyncStream opens at its first use, because `aio.stream` is not awaited."""

    def __init__(self, source: Opened | Callable[[], Operation[Opened]]) -> None:
        self._source, self._process = source, _endpoint.process
        self._arrived: collections.deque[Any] = collections.deque()
        self._opened: Opened | None = None
        self._opening = self._send_closed = self._cancelled = False
        self._writes, self._next_wait = 0, 0.0
        self._limited = deadline_of(None) < math.inf  # a late handler must not break a stream of the whole program
        if isinstance(self, Stream):
            block(self._open())

    def _open(self) -> Operation[Opened]:
        while self._opening:  # another task does it
            yield Until(time.monotonic() + 0.001)
        if self._opened is None:
            if self._cancelled:
                raise Cancelled("the stream was cancelled", "not-sent")
            self._opening = True
            try:
                opened = self._source if isinstance(self._source, Opened) else (yield from self._source())
            finally:
                self._opening = False
            self._decode: Callable[[Any], Item] = opened.decode
            self._opened, self._limited = opened, self._limited and opened.inherits_deadline
            if self._cancelled or self._send_closed:
                _native.end_stream(opened.native, self._cancelled)
        return self._opened

    def _fill(self) -> Operation[bool]:
        """Waits for a message in `_arrived`. False at the end."""
        opened = self._opened or (yield from self._open())
        if self._process is not _endpoint.process:
            raise FailedPrecondition("a stream belongs to the process from before the fork", "not-sent")
        while not self._arrived:
            if not (yield from _within_handler((_native.await_messages, opened.native), self._limited)):
                return False
            self._arrived.extend(opened.take(opened.native))
        return True

    def _write(self, opened: Opened, value: object) -> Operation[None] | None:
        """Queues the message at once if it can. Otherwise it returns the operation that sends it."""
        if opened.outgoing is None:
            raise FailedPrecondition("this stream takes no input; a grid.Handler needs input= for it", "not-sent")
        body = opened.outgoing.encode(value)
        self._writes += 1
        if self._writes % _WRITES_PER_WAIT and not self._cancelled and _native.try_write(opened.native, body):
            return None
        return self._send(opened, body)

    def _send(self, opened: Opened, body: object) -> Operation[None]:
        try:
            yield from _within_handler((_native.write, opened.native, body), self._limited)
        except (GeneratorExit, DeadlineExceeded):
            self.cancel()  # the message may or may not have been sent
            raise

    def _finish(self) -> Operation[Item]:
        self.close_send()
        last: Any = None
        try:
            while self._arrived or (yield from self._fill()):
                last = self._decode(self._arrived.popleft())
        except BaseException:
            self.cancel()
            raise
        return last  # type: ignore[no-any-return]

    def _leave(self, failed: bool) -> Operation[None]:
        if not (failed or self._cancelled) and self._opened is not None and self._opened.outgoing is not None:
            yield from self._finish()
        self.cancel()

    def close_send(self) -> None:
        """Ends the input. The handler's messages can still be read."""
        self._send_closed = True
        if self._opened is not None:
            _native.end_stream(self._opened.native, False)

    def cancel(self) -> None:
        """Cancels the stream, unless it has ended. A reader then gets Cancelled."""
        self._cancelled = True
        notice_fork()
        if self._opened is not None and self._process is _endpoint.process:
            _native.end_stream(self._opened.native, True)


class Stream(BaseStream[Item]):
    """An iterator of messages. Leaving `with` finishes an upload. An exception or a drop cancels any stream."""

    def write(self, value: object) -> None:
        """Sends a message. Waits while the other end does not keep up."""
        assert self._opened is not None
        if sending := self._write(self._opened, value):
            block(sending)

    def finish(self) -> Item:
        """Ends the input, and waits for the stream's end. Returns the last unread message, or None."""
        return block(self._finish())

    def __iter__(self) -> "Stream[Item]":
        return self

    def __next__(self) -> Item:
        while (self._arrived and self._process is _endpoint.process) or block(self._fill()):
            if (item := self._decode(self._arrived.popleft())) is not SKIPPED:
                return item
        raise StopIteration

    def __enter__(self) -> "Stream[Item]":
        return self

    def __exit__(self, kind: object, *exception: object) -> None:
        block(self._leave(kind is not None))


class AsyncStream(BaseStream[Item]):
    """A Stream for `async for` and `async with`. A cancelled read loses no message."""

    async def write(self, value: object) -> None:
        """As Stream.write. Cancelling it cancels the stream."""
        opened: Opened = self._opened if self._opened is not None else await wait(self._open())
        if (now := time.monotonic()) > self._next_wait:
            self._writes, self._next_wait = -1, now + _SECONDS_PER_WAIT
        if sending := self._write(opened, value):
            await wait(sending)

    def finish(self) -> Awaited[Item]:
        """As Stream.finish."""
        return wait(self._finish())

    def __aiter__(self) -> "AsyncStream[Item]":
        return self

    async def __anext__(self) -> Item:
        while (self._arrived and self._process is _endpoint.process) or await wait(self._fill()):
            if (item := self._decode(self._arrived.popleft())) is not SKIPPED:
                return item
        raise StopAsyncIteration

    async def __aenter__(self) -> "AsyncStream[Item]":
        await wait(self._open())
        return self

    async def __aexit__(self, kind: object, *exception: object) -> None:
        await wait(self._leave(kind is not None))
