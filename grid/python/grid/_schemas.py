"""Asks a server for the signature of a handler or a message (handler 250), and checks values against it."""

import collections
import copy
import functools
import math
import time
from collections.abc import Callable, Iterable
from typing import Any

from . import _native
from ._endpoint import Backend, when_connected
from ._errors import Error, InvalidArgument, PermissionDenied, Unavailable, Unimplemented
from ._operations import Handle, Operation, Result, in_order
from ._values import ANY, Form, Handler, Raw, Signature, dict_of, unpack

_LIST_HANDLERS = 250
RESERVED_IDS = range(224, 256)
# The numbers of handlers/internal/schema.h.
_NO_PAYLOAD, _MESSAGEPACK = 1, 2
_OPTIONAL, _LIST, _MAP, _MULTIMAP, _STRUCT, _TUPLE, _VARIANT = range(10, 17)
_UNKNOWN = {"kind": 0, "parts": [], "fields": []}
_MAX_SIGNATURES = 65_536  # for each server
_FIRST_DIAL_SECONDS = 2.0  # after this time, a server that is still being dialed counts as down
# A message does not wait longer for its schema, and a failed query is repeated only after a while.
_MESSAGE_QUERY_SECONDS = 1.0
_MESSAGE_REQUERY_SECONDS = 30.0


class _Pairs(dict[Any, Any]):
    """A map whose keys may repeat. msgpack writes a subclass of dict by these two methods."""

    def __init__(self, pairs: Iterable[tuple[Any, Any]]) -> None:
        self._pairs = list(pairs)

    def __len__(self) -> int:
        return len(self._pairs)

    def items(self) -> Any:
        return self._pairs


class CheckedForm(Form):
    """Refuses unknown fields, which the server would ignore. A multimap is a list of pairs."""

    def __init__(self, types: list[dict[str, Any]], attached: bool) -> None:
        super().__init__(Any, attached)
        self._types = types
        self._has_multimap = any(one["kind"] == _MULTIMAP for one in types)

    def _pack(self, value: Any) -> Any:
        try:
            return super()._pack(self._convert(value, self._types[0], True) if self._types else value)
        except RecursionError as error:
            raise ValueError(f"can't encode the payload: {error}") from None

    def _unpack(self, payload: bytes, has_container_key: bool) -> Any:
        if not self._has_multimap:
            return super()._unpack(payload, has_container_key)
        return self._convert(unpack(payload, object_pairs_hook=_Pairs), self._types[0], False)

    def _convert(self, value: Any, declared: dict[str, Any], outgoing: bool) -> Any:
        """Returns the value for msgpack, or else for the program."""
        kind, fields = declared["kind"], declared["fields"]
        # An ExtType is a tuple too, but only exact lists and _Pairs come from msgpack as containers.
        if not isinstance(value, (dict, list, tuple) if outgoing else (dict, list)) or outgoing and kind < _OPTIONAL:
            return value
        parts = [self._types[index] for index in declared["parts"]]
        if kind == _OPTIONAL:
            return self._convert(value, parts[0], outgoing)
        if kind == _STRUCT and isinstance(value, dict):
            if outgoing and (unknown := [key for key in value if key not in fields]):
                raise InvalidArgument(f"{declared['name']} has no field {unknown[0]!r}, only {fields}", "not-sent")
            return {key: self._convert(item, parts[fields.index(key)] if key in fields else _UNKNOWN, outgoing)
                    for key, item in value.items()}
        if outgoing and not self._has_multimap and kind in (_LIST, _MAP) and not parts[-1]["parts"]:
            return value  # its elements have no fields
        if isinstance(value, dict) or kind == _MULTIMAP:
            keys, items = (parts[0], parts[-1]) if kind in (_MAP, _MULTIMAP) else (_UNKNOWN, _UNKNOWN)
            pairs = [(self._convert(key, keys, outgoing), self._convert(item, items, outgoing))
                     for key, item in (value.items() if isinstance(value, dict) else map(_pair, value))]
            return _Pairs(pairs) if outgoing else pairs if kind == _MULTIMAP else dict_of(pairs)
        if kind == _LIST:
            parts *= len(value)
        elif kind == _VARIANT:
            parts = [_UNKNOWN, parts[value[0]]] if value and value[0] in range(len(parts)) else []
        return [self._convert(item, parts[index] if index < len(parts) else _UNKNOWN, outgoing)
                for index, item in enumerate(value)]


def _pair(entry: Any) -> Any:
    if not isinstance(entry, (list, tuple)) or len(entry) != 2:
        raise InvalidArgument(f"a multimap takes a dict or a list of pairs, not the entry {entry!r:.100}", "not-sent")
    return entry


@functools.lru_cache(maxsize=1024)  # the subroutes of a handler share one
def _signature_of(id: int, packed: bytes) -> Signature:
    schemas = unpack(packed)
    request, response, input = (
        CheckedForm(one["types"], one["attachment"]) if one["format"] in (_NO_PAYLOAD, _MESSAGEPACK)
        else Form(Raw, one["attachment"]) for one in (schemas["request"], schemas["response"], schemas["input"]))
    return Signature(id, request, response, None if schemas["input"]["format"] == _NO_PAYLOAD else input)


def _as_declared(found: Signature, declared: Signature) -> Signature:
    """The forms of a definition. Only the server's schema knows of a multimap."""
    def merged(server: Any, own: Any) -> Any:
        if not (own and own.shape and isinstance(server, CheckedForm) and server._has_multimap):
            return own
        form = copy.copy(server)
        form._check, form._attached = own._check, own._attached
        return form

    return Signature(found.id, *map(merged, found[1:], declared[1:]))


class _Connection:
    """The results of look-ups on one connection. The next one may lead to a process with other ids."""

    def __init__(self, number: int) -> None:
        self.number = number
        self.signatures: collections.OrderedDict[tuple[str | int, str], Signature] = collections.OrderedDict()
        self._ids: dict[str, dict[str, int]] = {}  # of the last listing, by name and subroute

    def look_up(self, to: Handle, handler: str | int, subroute: str, end: float) -> Operation[Signature]:
        try:
            listing = self._ids
            signature = yield from self._fetch(to, handler, subroute, end)
            if signature is None and isinstance(handler, str):
                yield from in_order(self, end, self._list_unless_newer(to, listing, end))
                signature = yield from self._fetch(to, handler, subroute, end)
        except (PermissionDenied, Unimplemented) as error:
            raise type(error)(f"can't look up the handler {handler!r}; define it with grid.Handler and its id: {error}",
                              "not-sent") from None
        except Error as error:
            error.delivery = "not-sent"  # only the query was sent
            raise
        if signature is None:
            names = sorted(name for name, ids in self._ids.items() if name and min(ids.values()) not in RESERVED_IDS)
            raise Unimplemented(f"the server has no handler {handler!r}" + (f" on {subroute!r}" if subroute else "")
                                + (f"; it has {', '.join(names[:50])}" if names else ""), "not-sent")
        if len(self.signatures) >= _MAX_SIGNATURES:
            self.signatures.popitem(last=False)
        self.signatures[handler, subroute] = signature
        return signature

    def _fetch(self, to: Handle, handler: str | int, subroute: str, end: float) -> Operation[Signature | None]:
        ids = self._ids.get(handler, {}) if isinstance(handler, str) else {subroute: int(handler)}
        # A subroute that the listing lacks usually has the same id as the others. The response confirms the name.
        if not (id := ids.get(subroute) or next(iter(ids.values()), 0)):
            return None
        found = yield from self._query(to, end, handler=id, subroute=subroute)
        if not found.get("signature") or isinstance(handler, str) and found["handlers"][0]["name"] != handler:
            return None
        return _signature_of(id, ANY.encode(found["signature"]))

    def _list_unless_newer(self, to: Handle, listing: object, end: float) -> Operation[None]:
        if self._ids is listing:
            ids: dict[str, dict[str, int]] = {}
            for one in (yield from self._query(to, end))["handlers"]:
                ids.setdefault(one["name"], {})[one["subroute"]] = one["handler"]
            self._ids = ids

    def _query(self, to: Handle, end: float, **query: object) -> Operation[Any]:
        return ANY.decode((yield _native.attempt_query, to, _LIST_HANDLERS, ANY.encode(query), end, None))


class Servers:
    """The servers of a client, for calls that look their handler up."""

    def __init__(self, backend: Backend) -> None:
        self._native = _native.new_servers(backend.node)
        self._connections: dict[str, _Connection] = {}
        self._begun = time.monotonic()

    def try_each(self, handler: Handler[Any, Any] | str | int, subroute: str, streams: bool, end: float,
                 send: Callable[[Handle, Signature], Operation[Result]]) -> Operation[Result]:
        """Runs `send` for one server after the other, until the handler may have run."""
        name = handler.name if isinstance(handler, Handler) else handler
        to = _native.new_attempts(self._native, subroute, hash(name) % 65535 + 1 if streams else 0)
        failure: Error | None = None
        missing = dialing = False
        dials_end = min(self._begun + _FIRST_DIAL_SECONDS, (self._begun + end) / 2)  # leaves time for the call
        try:
            while (server := _native.next_attempt(to, missing))[0]:
                try:
                    return (yield from self._try(to, server[0], server[1], handler, name, subroute, end, send))
                except Error as error:
                    if not error.safe_to_retry:
                        raise
                    missing = isinstance(error, Unimplemented)
                    # Prefer the error of a first dial, so that the call is repeated: that server may have the handler.
                    is_dialed = server[1] < 0 and time.monotonic() < dials_end
                    if failure is None or is_dialed or isinstance(failure, Unavailable) and not dialing:
                        failure, dialing = error, is_dialed
            raise failure or Unavailable("the client has no servers", "not-sent")
        finally:
            failure = None  # it would otherwise form a cycle with its traceback

    def _try(self, to: Handle, host: str, number: int, handler: object, name: str | int, subroute: str, end: float,
             send: Callable[[Handle, Signature], Operation[Result]]) -> Operation[Result]:
        if number <= 0:
            # This request can't leave. It raises the reason, and ends the pause before the next dial.
            yield _native.attempt_request, to, 1, None, end, None
        if (connection := self._connections.get(host)) is None or connection.number != number:
            connection = self._connections[host] = _Connection(number)
        while True:
            known = connection.signatures.get((name, subroute))
            found = known or (yield from connection.look_up(to, name, subroute, end))
            try:
                return (yield from send(to, _as_declared(found, handler._signature)
                                        if isinstance(handler, Handler) else found))
            except Unimplemented as error:
                if not (known and error.safe_to_retry):
                    raise
            connection.signatures.pop((name, subroute), None)  # the server has removed that id


def find_message(backend: Backend, actor: str, message: str, end: float) -> Operation[Signature]:
    """The signature that the actor's kind has declared. Kinds need not declare one, and rules may deny the query."""
    kind, host = _native.find_kind(backend.node, actor)
    signature, expiry = backend.cache.get(("message", kind, message), (Signature(0), 0))
    if not kind or (now := time.monotonic()) < expiry:
        return signature  # type: ignore[no-any-return]
    try:
        end = now + min(_MESSAGE_QUERY_SECONDS, (end - now) / 2)
        query = ANY.encode({"actor": actor, "message": message})
        step = _native.request, backend.destination(host), _LIST_HANDLERS, query, end, None
        schemas = ANY.decode((yield from when_connected(step, end))).get("signature")
        signature, expiry = _signature_of(0, ANY.encode(schemas)) if schemas else signature, math.inf
    except Error as error:
        expiry = math.inf if isinstance(error, PermissionDenied) else now + _MESSAGE_REQUERY_SECONDS
    return backend.remember(("message", kind, message), (signature, expiry))[0]  # type: ignore[no-any-return]
