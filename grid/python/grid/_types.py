"""Checks decoded values against the types that a Handler declares."""

import collections.abc
import datetime
import sys
import types
import typing
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

import msgpack  # type: ignore


class Mismatch(Exception):
    """A value of another type. Each container adds its part of `path`."""

    path = ""


class Check(NamedTuple):
    """A value must have one of the exact `classes`, and pass `parts`, which raises Mismatch."""

    classes: frozenset[type]
    parts: Callable[[Any], None] | None = None

    def verify(self, value: object, step: str = "", key: object = None) -> None:
        """`step` is the format of the value's part of the path."""
        try:
            if type(value) not in self.classes:
                expected = " or ".join(sorted(kind.__name__ for kind in self.classes - _IMPLIED or self.classes))
                raise Mismatch(f"expected {expected}, not {type(value).__name__}")
            if self.parts is not None:
                self.parts(value)
        except Mismatch as error:
            error.path = step.format(key)[:100] + error.path
            raise


# The decoded classes for each declared one. A key that is an array becomes a tuple.
_ARRAYS = frozenset({list, tuple})
_IMPLIED = {bool, tuple}
_SCALARS: dict[type, set[type]] = {
    type(None): {type(None)}, bool: {bool}, int: {int, bool}, float: {float, int, bool}, str: {str}, bytes: {bytes},
    bytearray: {bytes}, memoryview: {bytes}, datetime.datetime: {datetime.datetime}}
_QUALIFIERS = typing.Annotated, typing.Required, typing.NotRequired


def compile_check(kind: Any, records: dict[Any, Check] | None = None) -> Check | None:
    """None accepts every value, also for a type that is unknown here. `records` ends the recursion of classes."""
    records = {} if records is None else records
    origin, arguments = typing.get_origin(kind) or kind, typing.get_args(kind)
    if origin in _QUALIFIERS:
        return compile_check(arguments[0], records)
    if isinstance(kind, typing.NewType):
        return compile_check(kind.__supertype__, records)
    if origin is typing.Literal:
        return _literal([getattr(choice, "value", choice) for choice in arguments])
    if origin in (typing.Union, types.UnionType):
        return _union([compile_check(one, records) for one in arguments])
    if not isinstance(origin := type(None) if origin is None else origin, type):
        return None
    if issubclass(origin, msgpack.ExtType):  # a named tuple that is not sent as an array
        return Check(frozenset({msgpack.ExtType}))
    if issubclass(origin, dict) and hasattr(origin, "__required_keys__"):
        return records.get(origin) or _typed_dict(origin, records)
    if issubclass(origin, tuple) and hasattr(origin, "_field_defaults"):
        return records.get(origin) or _named_tuple(origin, records)
    if scalar := next((base for base in origin.__mro__ if base in _SCALARS), None):
        return Check(frozenset(_SCALARS[scalar]))
    # The arguments of a program's own generic class may mean anything.
    standard = origin.__module__ in ("builtins", "collections", "collections.abc")
    parts = [compile_check(one, records) for one in arguments] if standard else []
    if issubclass(origin, collections.abc.Mapping):
        return _mapping(*parts) if len(parts) == 2 else Check(frozenset({dict}))
    if any(getattr(one, "__unpacked__", False) or typing.get_origin(one) is typing.Unpack for one in arguments):
        return None  # such as tuple[str, *tuple[int, ...]]
    if origin is tuple and arguments and arguments[-1] is not ...:
        return Check(_ARRAYS, lambda value: _verify_positions(value, parts, len(parts)))
    if origin in (list, tuple, set, frozenset, collections.abc.Sequence) or issubclass(origin, list):
        # A str or bytes is a Sequence too.
        classes = _ARRAYS | {text for text in (str, bytes) if issubclass(text, origin)}
        item = parts[0] if parts else None
        return Check(classes, item and (lambda value: _verify_each(item, value, range(len(value)))))
    return None


def _verify_each(check: Check, values: Iterable[object], keys: Iterable[object]) -> None:
    if check.parts is not None or not check.classes.issuperset(map(type, values)):
        for key, value in zip(keys, values):
            check.verify(value, "[{!r}]", key)


def _verify_positions(value: list[object], parts: list[Check | None], required: int) -> None:
    if not required <= len(value) <= len(parts):
        raise Mismatch(f"expected {len(parts)} elements, not {len(value)}")
    for index, (item, check) in enumerate(zip(value, parts)):
        if check is not None:
            check.verify(item, "[{}]", index)


def _literal(choices: list[Any]) -> Check:
    def verify(value: object) -> None:
        if value not in choices:
            raise Mismatch(f"expected one of {choices}")

    return Check(frozenset(map(type, choices)), verify)


def _union(checks: list[Check | None]) -> Check | None:
    known = [check for check in checks if check is not None]

    def verify(value: object) -> None:
        *others, last = (check for check in known if type(value) in check.classes)
        for check in others:
            try:
                return check.verify(value)
            except Mismatch:
                pass
        last.verify(value)

    classes = frozenset(kind for check in known for kind in check.classes)
    return Check(classes, verify if any(check.parts for check in known) else None) if known == checks else None


def _mapping(keys: Check | None, values: Check | None) -> Check:
    def verify(mapping: dict[object, object]) -> None:
        for check, parts in (keys, mapping.keys()), (values, mapping.values()):
            if check is not None:
                _verify_each(check, parts, mapping)

    return Check(frozenset({dict}), verify)


def _hint(record: Any, field: str) -> Any:
    """Resolves one field, so that a name that exists only for a type checker spares the others."""
    written = getattr(record, "__annotations__", {}).get(field, Any)
    module = sys.modules.get(getattr(written, "__forward_module__", None) or record.__module__)
    try:
        return typing.get_type_hints(types.SimpleNamespace(__annotations__={field: written}),
                                     getattr(module, "__dict__", {}), {record.__name__: record}, True)[field]
    except Exception:
        return typing.NotRequired[Any] if "NotRequired[" in repr(written) else Any


def _typed_dict(record: Any, records: dict[Any, Check]) -> Check:
    fields: list[tuple[str, bool, Check | None]] = []

    def verify(value: dict[object, object]) -> None:
        for name, required, check in fields:
            if name not in value:
                if required:
                    raise Mismatch(f"the field {name!r} of {record.__name__} is missing")
            elif check is not None and (check.parts is not None or type(value[name]) not in check.classes):
                check.verify(value[name], ".{}", name)

    records[record] = Check(frozenset({dict}), verify)
    for name in record.__annotations__:
        # __required_keys__ overlooks a qualifier in a quoted annotation.
        hint = _hint(record, name)
        qualifier = typing.get_origin(hint.__origin__ if typing.get_origin(hint) is typing.Annotated else hint)
        required = qualifier is typing.Required or (
            qualifier is not typing.NotRequired and name in record.__required_keys__)
        fields.append((name, required, compile_check(hint, records)))
    # Containers come last, or a union of recursive records would check them once for each of its alternatives.
    fields.sort(key=lambda field: field[2] is not None and not field[2].classes.isdisjoint((dict, list)))
    return records[record]


def _named_tuple(record: Any, records: dict[Any, Check]) -> Check:
    parts: list[Check | None] = []
    required = len(record._fields) - len(record._field_defaults)
    records[record] = Check(_ARRAYS, lambda value: _verify_positions(value, parts, required))
    parts += (compile_check(_hint(record, name), records) for name in record._fields)
    return records[record]
