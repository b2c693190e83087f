"""Asks a server for the signature of a handler or a message (handler 250), and checks values against it."""

import math
import time
from typing import Any

from . import _native
from ._endpoint import Backend, when_connected
from ._errors import Error, InvalidArgument, PermissionDenied, Unimplemented
from ._operations import Operation
from ._values import ANY, Form, Raw, Signature

_LIST_HANDLERS = 250
RESERVED_IDS = range(224, 256)
# The numbers of handlers/internal/schema.h.
_NO_PAYLOAD, _MESSAGEPACK = 1, 2
_OPTIONAL, _LIST, _MAP, _MULTIMAP, _STRUCT, _TUPLE = range(10, 16)
# A message does not wait longer for its schema, and a failed query is repeated only after a while.
_MESSAGE_QUERY_SECONDS = 1.0
_MESSAGE_REQUERY_SECONDS = 30.0


class CheckedForm(Form):
    """Refuses unknown fields, which the server would ignore."""

    def __init__(self, types: list[dict[str, Any]], attached: bool) -> None:
        super().__init__(Any, attached)
        self._types = types

    def _pack(self, whole: Any) -> Any:
        packed = super()._pack(whole)  # first, because it refuses cycles
        pending = [(whole, 0)] if self._types else []
        while pending:
            value, index = pending.pop()
            if not isinstance(value, (dict, list, tuple)):
                continue
            declared = self._types[index]
            kind, parts, fields = declared["kind"], declared["parts"], declared["fields"]
            if kind == _OPTIONAL:
                pending.append((value, parts[0]))
            elif kind == _STRUCT and isinstance(value, dict):
                for key, item in value.items():
                    if key not in fields:
                        raise InvalidArgument(f"{declared['name']} has no field {key!r}, only {fields}", "not-sent")
                    pending.append((item, parts[fields.index(key)]))
            elif kind in (_STRUCT, _TUPLE):
                pending += zip(value, parts)
            elif kind in (_LIST, _MAP, _MULTIMAP) and self._types[parts[-1]]["parts"]:
                pending += ((item, parts[-1]) for item in (value.values() if isinstance(value, dict) else value))
        return packed


def _signature_of(id: int, schemas: dict[str, Any]) -> Signature:
    request, response, input = (
        CheckedForm(one["types"], one["attachment"]) if one["format"] in (_NO_PAYLOAD, _MESSAGEPACK)
        else Form(Raw, one["attachment"]) for one in (schemas["request"], schemas["response"], schemas["input"]))
    return Signature(id, request, response, None if schemas["input"]["format"] == _NO_PAYLOAD else input)


def _query(backend: Backend, host: str, end: float, **query: object) -> Operation[Any]:
    step = _native.request, backend.destination(host), _LIST_HANDLERS, ANY.encode(query), end, None
    return ANY.decode((yield from when_connected(step, end)))


def find_handler(backend: Backend, host: str, handler: str | int, subroute: str, end: float) -> Operation[Signature]:
    """The signature of the handler with this name or id."""
    key = "handler", handler, backend.destination(host, subroute)
    if known := backend.cache.get(key):
        return known  # type: ignore[no-any-return]
    id, offered, schemas = handler, [], None
    try:
        if isinstance(handler, str):
            offered = (yield from _query(backend, host, end))["handlers"]
            id = next((one["handler"] for one in offered if (one["name"], one["subroute"]) == (handler, subroute)), 0)
        if id:
            schemas = (yield from _query(backend, host, end, handler=id, subroute=subroute)).get("signature")
    except (PermissionDenied, Unimplemented) as error:
        raise type(error)(f"can't look up the handler {handler!r}; define it with grid.Handler and its id: {error}",
                          "not-sent") from None
    except Error as error:
        error.delivery = "not-sent"  # only the query was sent
        raise
    if schemas is None:
        names = sorted({one["name"] for one in offered if one["name"] and one["handler"] not in RESERVED_IDS})
        raise Unimplemented(f"the server has no handler {handler!r}" + (f" on {subroute!r}" if subroute else "")
                            + (f"; it has {', '.join(names[:50])}" if names else ""), "not-sent")
    return backend.remember(key, _signature_of(int(id), schemas))


def find_message(backend: Backend, actor: str, message: str, end: float) -> Operation[Signature]:
    """The signature that the actor's kind has declared. Kinds need not declare one, and rules may deny the query."""
    kind, host = _native.find_kind(backend.node, actor)
    signature, expiry = backend.cache.get(("message", kind, message), (Signature(0), 0))
    if not kind or (now := time.monotonic()) < expiry:
        return signature  # type: ignore[no-any-return]
    try:
        answer = yield from _query(backend, host, now + min(_MESSAGE_QUERY_SECONDS, (end - now) / 2),
                                   actor=actor, message=message)
        signature, expiry = _signature_of(0, answer["signature"]) if answer.get("signature") else signature, math.inf
    except Error as error:
        expiry = math.inf if isinstance(error, PermissionDenied) else now + _MESSAGE_REQUERY_SECONDS
    return backend.remember(("message", kind, message), (signature, expiry))[0]  # type: ignore[no-any-return]
