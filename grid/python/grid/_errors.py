"""One exception for each status code, in the order of the codes."""
# flake8: noqa: E302, E701

from collections.abc import Mapping
from typing import Literal

from . import _native

Delivery = Literal["not-sent", "rejected", "maybe-executed", "executed"]


class Error(Exception):
    """A failed operation. `delivery` says how far it got, and `details` has the handler's payloads by type URL."""

    # For subclasses with a constructor of their own.
    delivery: Delivery = "executed"
    details: Mapping[str, bytes] = {}

    def __init__(self, message: str = "", delivery: Delivery = "executed",
                 details: Mapping[str, bytes] | None = None) -> None:
        super().__init__(message)
        self.delivery = delivery
        self.details = {url: bytes(memoryview(data)) for url, data in dict(details or {}).items()}

    @property
    def safe_to_retry(self) -> bool:
        """Whether the handler has certainly not run."""
        return self.delivery in ("not-sent", "rejected")


class Cancelled(Error): """The caller has cancelled the operation."""
class Unknown(Error): """The error has no code, as from a peer without the extension `status`."""
class InvalidArgument(Error): """The request is wrong, whatever the server's state."""
class DeadlineExceeded(Error, TimeoutError): """The timeout has passed."""
class NotFound(Error): """The object or the actor does not exist."""
class AlreadyExists(Error): """The object exists already."""
class PermissionDenied(Error): """The caller may not do this."""
class ResourceExhausted(Error): """A limit is reached."""
class FailedPrecondition(Error): """The current state does not allow the operation."""
class Aborted(Error): """A conflict has ended the operation."""
class OutOfRange(Error): """A value is beyond its range."""
class Unimplemented(Error): """There is no such handler."""
class Internal(Error): """The handler has failed."""
class Unavailable(Error): """The peer can't be reached, or is stopping."""
class DataLoss(Error): """Data was lost or damaged."""
class Unauthenticated(Error): """The caller's credentials are missing or wrong."""


CLASSES = Error.__subclasses__()
for _kind in Error, *CLASSES:
    _kind.__module__ = "grid"  # for tracebacks and pickles
_native.set_error_factory(
    lambda code, *fields: (CLASSES[code - 1] if 0 < code <= len(CLASSES) else Unknown)(*fields))
