"""Checks decoded values against the types that a Handler declares, and gives them these types."""

import collections.abc
import datetime
import enum
import importlib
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
    """A value must have one of the exact `classes`, and pass `parts`, which raises Mismatch.

    `convert` gives such a value its declared classes. It is None if decoded values have them already.
    """

    classes: frozenset[type]
    parts: Callable[[Any], None] | None = None
    convert: Callable[[Any], Any] | None = None

    def converted(self, value: Any) -> Any:
        return value if self.convert is None else self.convert(value)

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
# The class that an array becomes for each declared one.
_COLLECTIONS: dict[type, type] = {tuple: tuple, set: set, frozenset: frozenset, collections.abc.Set: set,
                                  collections.abc.MutableSet: set}
# Classes that a list has too. They are checked only if their items need a conversion.
_ITERABLES = (collections.abc.Iterable, collections.abc.Collection, collections.abc.Reversible,
              collections.abc.MutableSequence)


class _Records(dict[Any, Check | None]):
    """The checks of named types, which ends their recursion. `converts` is assumed of an unfinished record."""

    converts = False


def compile_check(kind: Any) -> Check | None:
    """None accepts every value, also for a type that is unknown here."""
    records = _Records()
    if (check := _compile(kind, records)) is None or check.convert is None or not records:
        return check
    records.clear()
    records.converts = True
    return _compile(kind, records)


def hashable(key: Any) -> Any:
    """An array becomes a tuple, and a map a tuple of pairs."""
    if type(key) is dict:
        key = list(key.items())
    return tuple(map(hashable, key)) if type(key) in (list, tuple) else key


def annotations_of(kind: type) -> dict[str, Any]:
    """Those of the class itself. They may have names that only a type checker knows."""
    if sys.version_info < (3, 14):
        return dict(vars(kind).get("__annotations__", {}))
    annotationlib = importlib.import_module("annotationlib")
    return dict(annotationlib.get_annotations(kind, format=annotationlib.Format.FORWARDREF))


def _compile(kind: Any, records: _Records) -> Check | None:
    origin, arguments = typing.get_origin(kind) or kind, typing.get_args(kind)
    if origin in _QUALIFIERS:
        return _compile(arguments[0], records)
    if isinstance(kind, typing.NewType):
        return _compile(kind.__supertype__, records)
    if type(kind).__name__ == "TypeAliasType":
        return records[kind] if kind in records else _alias(kind, records)
    if origin is typing.Literal:
        return _literal(arguments)
    if origin in (typing.Union, types.UnionType):
        return _union([_compile(one, records) for one in arguments])
    if not isinstance(origin := type(None) if origin is None else origin, type):
        return None
    if issubclass(origin, msgpack.ExtType):  # a named tuple that is not sent as an array
        return Check(frozenset({msgpack.ExtType}))
    if issubclass(origin, dict) and hasattr(origin, "__required_keys__"):
        return records.get(origin) or _typed_dict(origin, records)
    if issubclass(origin, tuple) and hasattr(origin, "_field_defaults"):
        return records.get(origin) or _named_tuple(origin, records)
    if issubclass(origin, enum.Enum) and origin.__members__:
        return _enum(origin)
    if scalar := next((base for base in origin.__mro__ if base in _SCALARS), None):
        return Check(frozenset(_SCALARS[scalar]))
    # The arguments of a program's own generic class may mean anything.
    standard = origin.__module__ in ("builtins", "collections", "collections.abc")
    parts = [_compile(one, records) for one in arguments] if standard else []
    if issubclass(origin, collections.abc.Mapping):
        return _mapping(*parts) if len(parts) == 2 else Check(frozenset({dict}))
    if any(getattr(one, "__unpacked__", False) or typing.get_origin(one) is typing.Unpack for one in arguments):
        return Check(_ARRAYS, None, tuple) if origin is tuple else None  # such as tuple[str, *tuple[int, ...]]
    if origin is tuple and arguments and arguments[-1] is not ...:
        return Check(_ARRAYS, lambda value: _verify_positions(value, parts, len(parts)),
                     (lambda value: tuple(_convert_positions(value, parts))) if any(map(_converts, parts)) else tuple)
    item = parts[0] if parts else None
    if (origin in _COLLECTIONS or origin is collections.abc.Sequence or issubclass(origin, list)
            or origin in _ITERABLES and _converts(item)):
        return _array(origin, item)
    return None


def _converts(check: Check | None) -> bool:
    return check is not None and check.convert is not None


def _array(origin: type, item: Check | None) -> Check:
    target, each = _COLLECTIONS.get(origin), item and item.convert

    def convert(value: Any) -> Any:
        if type(value) not in _ARRAYS:
            return value
        items = map(each, value) if each else value
        return (target or type(value))(map(hashable, items) if target in (set, frozenset) else items)

    # A str or bytes is a Sequence too.
    classes = _ARRAYS | {text for text in (str, bytes) if issubclass(text, origin)}
    return Check(classes, item and (lambda value: _verify_each(item, value, range(len(value)))),
                 convert if target or each else None)


def _enum(kind: type[enum.Enum]) -> Check | None:
    def verify(value: object) -> None:
        try:
            kind(hashable(value))
        except ValueError:
            raise Mismatch(f"{value!r:.100} is no member of {kind.__name__}") from None

    checks = [compile_check(type(member.value)) for member in kind.__members__.values()]
    if None in checks:
        return None
    classes = frozenset(one for check in checks if check is not None for one in check.classes)
    return Check(classes, verify, lambda value: kind(hashable(value)))


def _alias(alias: Any, records: _Records) -> Check | None:
    """The statement `type`. It is checked only if it needs a conversion."""
    records[alias] = None
    try:
        value = alias.__value__
    except NameError:  # only a type checker knows it
        return None
    records[alias] = check if _converts(check := _compile(value, records)) else None
    return records[alias]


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


def _convert_positions(value: list[object], parts: list[Check | None]) -> list[object]:
    return [item if check is None else check.converted(item) for item, check in zip(value, parts)]


def _literal(declared: tuple[Any, ...]) -> Check:
    choices = [getattr(choice, "value", choice) for choice in declared]

    def verify(value: object) -> None:
        if value not in choices:
            raise Mismatch(f"expected one of {choices}")

    has_members = any(isinstance(choice, enum.Enum) for choice in declared)
    return Check(frozenset(map(type, choices)), verify,
                 (lambda value: declared[choices.index(value)]) if has_members else None)


def _union(checks: list[Check | None]) -> Check | None:
    known = [check for check in checks if check is not None]

    def choose(value: object) -> tuple[Check, bool]:
        """The first alternative that fits, or else the last one. Also whether it is verified."""
        *others, last = (check for check in known if type(value) in check.classes)
        for check in others:
            try:
                check.verify(value)
                return check, True
            except Mismatch:
                pass
        return last, False

    def verify(value: object) -> None:
        check, verified = choose(value)
        if not verified:
            check.verify(value)

    if known != checks:
        return None
    return Check(frozenset(kind for check in known for kind in check.classes),
                 verify if any(check.parts for check in known) else None,
                 (lambda value: choose(value)[0].converted(value)) if any(map(_converts, known)) else None)


def _mapping(keys: Check | None, values: Check | None) -> Check:
    def verify(mapping: dict[object, object]) -> None:
        for check, parts in (keys, mapping.keys()), (values, mapping.values()):
            if check is not None:
                _verify_each(check, parts, mapping)

    def convert(mapping: dict[object, object]) -> dict[object, object]:
        return {key if keys is None else keys.converted(key): value if values is None else values.converted(value)
                for key, value in mapping.items()}

    return Check(frozenset({dict}), verify, convert if _converts(keys) or _converts(values) else None)


def _hint(record: Any, field: str, written: Any) -> Any:
    """Resolves one field, so that a name that exists only for a type checker spares the others."""
    module = sys.modules.get(getattr(written, "__forward_module__", None) or record.__module__)
    try:
        return typing.get_type_hints(types.SimpleNamespace(__annotations__={field: written}),
                                     getattr(module, "__dict__", {}), {record.__name__: record}, True)[field]
    except Exception:
        return typing.NotRequired[Any] if "NotRequired[" in repr(written) else Any


def _typed_dict(record: Any, records: _Records) -> Check:
    fields: list[tuple[str, bool, Check | None]] = []

    def verify(value: dict[object, object]) -> None:
        for name, required, check in fields:
            if name not in value:
                if required:
                    raise Mismatch(f"the field {name!r} of {record.__name__} is missing")
            elif check is not None and (check.parts is not None or type(value[name]) not in check.classes):
                check.verify(value[name], ".{}", name)

    def convert(value: dict[object, object]) -> dict[object, object]:
        return value | {name: check.convert(value[name]) for name, _, check in fields
                        if check is not None and check.convert is not None and name in value}

    records[record] = Check(frozenset({dict}), verify, convert if records.converts else None)
    for name, written in annotations_of(record).items():
        # __required_keys__ overlooks a qualifier in a quoted annotation.
        hint = _hint(record, name, written)
        qualifier = typing.get_origin(hint.__origin__ if typing.get_origin(hint) is typing.Annotated else hint)
        required = qualifier is typing.Required or (
            qualifier is not typing.NotRequired and name in record.__required_keys__)
        fields.append((name, required, _compile(hint, records)))
    # Containers come last, or a union of recursive records would check them once for each of its alternatives.
    fields.sort(key=lambda field: field[2] is not None and not field[2].classes.isdisjoint((dict, list)))
    converts = any(_converts(check) for _, _, check in fields)
    records[record] = finished = Check(frozenset({dict}), verify, convert if converts else None)
    return finished


def _named_tuple(record: Any, records: _Records) -> Check:
    parts: list[Check | None] = []
    required = len(record._fields) - len(record._field_defaults)
    defaults = [record._field_defaults.get(name) for name in record._fields]
    check = Check(_ARRAYS, lambda value: _verify_positions(value, parts, required),
                  lambda value: record._make(_convert_positions(value, parts) + defaults[len(value):]))
    records[record] = check
    base = next(base for base in record.__mro__ if "_fields" in vars(base))  # a subclass has no annotations
    written = annotations_of(base)
    parts += (_compile(_hint(base, name, written.get(name, Any)), records) for name in record._fields)
    return check
