"""grid for Python: calls, streams, actors and topics, through the C++ library. See grid/docs/python.md."""

import sys

if "t" in sys.abiflags:  # the native module would crash
    raise ImportError("grid does not support a free-threaded build of Python; use one with the GIL")

from . import _native
from ._actors import Actor, on
from ._client import AsyncClient, Client
from ._errors import (Aborted, AlreadyExists, Cancelled, DataLoss, DeadlineExceeded, Error, FailedPrecondition,
                      Internal, InvalidArgument, NotFound, OutOfRange, PermissionDenied, ResourceExhausted,
                      Unauthenticated, Unavailable, Unimplemented, Unknown)
from ._node import AsyncNode, Message, Node
from ._recipients import AsyncRecipients, Recipients
from ._streams import AsyncStream, Stream
from ._values import Attached, Handler, Raw
from ._workers import Context, context

__version__: str = _native.version()
__all__ = [
    "Aborted", "Actor", "AlreadyExists", "AsyncClient", "AsyncNode", "AsyncRecipients", "AsyncStream", "Attached",
    "Cancelled", "Client", "Context", "DataLoss", "DeadlineExceeded", "Error", "FailedPrecondition", "Handler",
    "Internal", "InvalidArgument", "Message", "Node", "NotFound", "OutOfRange", "PermissionDenied", "Raw",
    "Recipients", "ResourceExhausted", "Stream", "Unauthenticated", "Unavailable", "Unimplemented", "Unknown",
    "context", "on"]
