"""Uploads to a quorum of servers, for threads and for tasks. The rules are those of grid/quorum_stream.h."""

import math
from collections.abc import Callable
from typing import Any, Generic, TypeVar

from . import _native
from ._errors import Cancelled, DeadlineExceeded
from ._operations import Awaited, Handle, Operation, block, in_order, wait
from ._shared import Loan
from ._streams import within_handler
from ._values import Handler
from ._workers import deadline_of

Response = TypeVar("Response")
_STRAGGLER_SECONDS = 2.0  # as long as a server may hold up a write


class BaseUpload(Generic[Response]):
    """An AsyncUpload opens at its first use, because `aio.upload` is not awaited."""

    def __init__(self, open: Callable[[], Operation[Handle]], handler: Handler[Any, Response]) -> None:
        self._source, self._handler, self._loan = open, handler, Loan()
        self._native: Handle = None
        self._responses: dict[str, Response] | None = None
        self._cancelled, self._limited = False, deadline_of(None) < math.inf
        if isinstance(self, Upload):
            block(self._open())

    def cancel(self) -> None:
        """Cancels the upload at all servers that have not finished it."""
        self._cancelled = True
        if self._native is not None and self._loan.forks == _native.forks():
            _native.cancel_upload(self._native)

    def _open(self) -> Operation[Handle]:
        if self._native is None and not self._cancelled:
            self._native = yield from self._source()
        if self._cancelled:
            self.cancel()
            raise Cancelled("the upload was cancelled", "not-sent")
        return self._native

    def _wait_for(self, *step: Any) -> Operation[Any]:
        try:
            return (yield from within_handler(step, self._limited))
        except (GeneratorExit, DeadlineExceeded):
            self.cancel()  # a message may or may not have been sent
            raise

    def _write(self, value: object) -> Operation[None]:
        native, form = (yield from self._open()), self._handler._signature.input
        assert form is not None
        yield from self._wait_for(_native.write_upload, native, form.encode(value), self._loan.native)

    def _finish(self) -> Operation[dict[str, Response]]:
        if self._responses is None:
            bodies = yield from self._wait_for(_native.finish_upload, (yield from self._open()))
            self._responses = {server: self._handler._signature.response.decode(body) for server, body in bodies}
        return self._responses

    def _leave(self, failed: bool) -> Operation[None]:
        if self._responses is None:
            self.cancel() if failed or self._cancelled else (yield from self._finish())


class Upload(BaseUpload[Response]):
    """One stream to several servers. Leaving `with` finishes it. An exception or a drop cancels it.

    After `finish` or `with`, the library no longer uses the data of any grid.Shared that was written.
    """

    def write(self, value: object) -> None:
        """Sends a message to each server that is left. Waits while they do not keep up."""
        block(self._write(value))

    def finish(self) -> dict[str, Response]:
        """Ends the input, and returns the results of a quorum, by server. The other servers go on."""
        try:
            return block(self._finish())
        finally:
            self._loan.end(_STRAGGLER_SECONDS)

    def __enter__(self) -> "Upload[Response]":
        return self

    def __exit__(self, kind: object, *exception: object) -> None:
        try:
            block(self._leave(kind is not None))
        finally:
            self._loan.end(_STRAGGLER_SECONDS)


class AsyncUpload(BaseUpload[Response]):
    """An Upload for `async with`. The operations of several tasks run in the order in which they have begun."""

    _unfinished = 0  # writes that have neither returned nor raised, such as one that was cancelled before its turn

    def write(self, value: object) -> Awaited[None]:
        """As Upload.write. Cancelling it cancels the upload, at the latest in `finish`."""
        self._unfinished += 1
        return wait(in_order(self, math.inf, self._counted_write(value)))

    def _counted_write(self, value: object) -> Operation[None]:
        try:
            yield from self._write(value)
        except Exception:
            self._unfinished -= 1
            raise
        self._unfinished -= 1

    def _finish(self) -> Operation[dict[str, Response]]:
        if self._unfinished and self._responses is None:
            self.cancel()  # the servers would store the data with a hole
        return (yield from super()._finish())

    async def finish(self) -> dict[str, Response]:
        """As Upload.finish."""
        try:
            return await wait(in_order(self, math.inf, self._finish()))
        finally:
            await self._loan.end_async(_STRAGGLER_SECONDS)

    async def __aenter__(self) -> "AsyncUpload[Response]":
        await wait(in_order(self, math.inf, self._open()))
        return self

    async def __aexit__(self, kind: object, *exception: object) -> None:
        try:
            await wait(self._leave(True) if kind is not None else in_order(self, math.inf, self._leave(False)))
        finally:
            await self._loan.end_async(_STRAGGLER_SECONDS)
