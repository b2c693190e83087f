"""Definitions of handlers, and the conversion between values and bytes."""

import enum
import functools
import re
import typing
from collections.abc import Iterable, Set
from typing import Annotated, Any, Generic, NamedTuple, TypeVar

import msgpack  # type: ignore

from . import _native
from ._errors import InvalidArgument
from ._types import Mismatch, compile_check, hashable

Request = TypeVar("Request")
Response = TypeVar("Response")
Value = TypeVar("Value")
Raw = Annotated[bytes, "grid.Raw"]  # the type of a payload that is sent as it is
_idle_packers: list[Any] = []  # making one costs more than packing a small value
_MAX_KEPT_BYTES = 64 << 10  # a packer keeps the memory of its largest value


class Attached(NamedTuple, Generic[Value]):
    """A value with an attachment: bytes that travel beside it. Received `data` is always `bytes`."""

    value: Value
    data: bytes | bytearray | memoryview


class Form:
    """The encoding of a payload of the type `kind`. The native module's body is a payload, or a pair with its data.

    `limited` bounds the memory of a decoded value. It is for the payloads that other programs send unasked.
    """

    def __init__(self, kind: Any = Any, attached: bool = False, limited: bool = False) -> None:
        if (typing.get_origin(kind) or kind) is Attached:
            kind, attached = (typing.get_args(kind) or [Any])[0], True
        self._protobuf = kind if hasattr(kind, "FromString") else None
        self._raw, self._attached, self._limited = kind == Raw, attached, limited
        self.shape = 0 if self._raw or self._protobuf else 1 + attached  # see TypesOf in native/serving.cc
        # A payload that is declared as None is ignored, whatever it is.
        self._check = compile_check(kind) if self.shape and kind not in (None, type(None)) else None

    def encode(self, value: Any) -> Any:
        if type(value) is Attached:
            return self._pack(value.value), _native.new_attachment(_sendable(value.data))
        return self._pack(value)

    def encode_for_actor(self, value: Any) -> Any:
        if type(value) is Attached:
            raise TypeError("the response of an actor can't have an attachment")
        return self._pack(value)

    def decode(self, body: Any) -> Any:
        payload, data = body if type(body) is tuple else (body, b"")
        try:
            if self._raw:
                value = payload
            elif self._protobuf:
                value = self._protobuf.FromString(payload)
            else:
                value = self._unpack(payload, _native.scan(payload, self._limited)) if payload else None
                if (check := self._check) is not None and (
                        check.parts or check.convert or type(value) not in check.classes):
                    try:
                        check.verify(value)
                        value = check.converted(value)
                    except RecursionError:  # too deep to be checked
                        pass
        except Mismatch as error:
            raise InvalidArgument(f"payload{error.path:.500}: {error}") from None
        except Exception as error:
            raise InvalidArgument(f"can't decode the payload: {error!s:.200}") from None
        return Attached(value, data) if data or self._attached else value

    def _unpack(self, payload: bytes, has_container_key: bool) -> Any:
        return unpack(payload, object_pairs_hook=dict_of) if has_container_key else unpack(payload)

    def _pack(self, value: Any) -> Any:
        if self._raw and (value is None or isinstance(value, (bytes, bytearray, memoryview))):
            return _sendable(value)
        if (not isinstance(value, dict) and hasattr(value, "SerializeToString")  # some dicts have every attribute
                and isinstance(value, self._protobuf or object)):
            return value.SerializeToString()
        if not self.shape:
            raise TypeError(f"the payload must be {(self._protobuf or bytes).__name__}, not {type(value).__name__}")
        if type(value) is memoryview:
            _sendable(value)
        try:
            packer = _idle_packers.pop()
        except IndexError:
            packer = msgpack.Packer(default=_packable, datetime=True, unicode_errors="surrogateescape")
        try:
            packed = packer.pack(value)
        except (OverflowError, RecursionError, BufferError) as error:
            raise ValueError(f"can't encode the payload: {error}") from None
        if len(packed) <= _MAX_KEPT_BYTES:
            _idle_packers.append(packer)
        return packed


ANY = Form()
unpack = functools.partial(msgpack.unpackb, timestamp=3, strict_map_key=False, unicode_errors="surrogateescape")


def dict_of(pairs: Iterable[tuple[Any, Any]]) -> dict[Any, Any]:
    return {hashable(key): value for key, value in pairs}


def _sendable(data: Any) -> Any:
    """Refuses a buffer whose bytes are not its values."""
    if data is None or isinstance(data, (bytes, bytearray)):
        return data
    # Ask numpy's arrays for their type, because those of times have no format.
    if (has_objects := getattr(getattr(data, "dtype", None), "hasobject", None)) is None:
        try:
            has_objects = "O" in re.sub(":[^:]*:", "", memoryview(data).format)  # without the names of fields
        except (TypeError, ValueError, BufferError):  # the native module decides
            has_objects = False
    if has_objects:
        raise TypeError("an array of Python objects holds only their addresses; convert it with astype or tolist")
    if not getattr(getattr(data, "flags", None), "c_contiguous", True):
        raise TypeError("the array is not contiguous in C order; pass numpy.ascontiguousarray(array)")
    return data


def _packable(value: Any) -> Any:
    """Converts a value that msgpack does not know. msgpack raises its own error for one that is returned as it is."""
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, Set):
        return list(value)
    if not hasattr(type(value), "__array__"):
        return value
    if getattr(value, "shape", None) != ():
        raise TypeError(f"can't encode this {type(value).__name__}; send it as the data of grid.Attached, "
                        "or convert it with tolist")
    # The item of a time is an int too, without its unit.
    return value.item() if getattr(getattr(value, "dtype", None), "kind", "") in ("b", "i", "u", "f") else value


class Signature(NamedTuple):
    id: int
    request: Form = Form(limited=True)
    response: Form = ANY
    input: Form | None = None


class Handler(Generic[Request, Response]):
    """Defines a handler, or a message for actors: `Handler[str, Item](1, "stock.find")`.

    The types are those of MessagePack, `Raw`, messages of Protocol Buffers, or `Attached` of one of these.
    `input` is the type of the messages that the caller writes to a stream. A message for actors needs only `name`.
    """

    def __init__(self, id: int = 0, name: str = "", *, input: object = None) -> None:
        if not isinstance(id, int) or isinstance(id, bool) or not isinstance(name, str):
            raise TypeError(f"Handler takes an int as id and a str as name, not {id!r} and {name!r}")
        if not 0 <= id <= 65535 or not (id or name):
            raise ValueError(f"Handler needs an id from 1 to 65535, or a name, not {id}")
        self.id, self.name, self._input = int(id), name, input

    def __repr__(self) -> str:
        return f"grid.Handler({self.id}, {self.name!r})"

    def __getstate__(self) -> dict[str, Any]:
        """Leaves out the signature, because its checks can't be pickled."""
        return {name: value for name, value in vars(self).copy().items() if name != "_signature"}

    @functools.cached_property
    def _signature(self) -> Signature:
        # Python sets __orig_class__ only after __init__.
        request, response = typing.get_args(getattr(self, "__orig_class__", None)) or (Any, Any)
        return Signature(self.id, Form(request, limited=True), Form(response),
                         None if self._input is None else Form(self._input, limited=True))


def message_type(message: Handler[Any, Any] | str) -> tuple[str, Signature]:
    """The name and the forms of a message for actors or topics."""
    if not isinstance(message, (Handler, str)):
        raise TypeError(f"message: expected a str or a grid.Handler, not {type(message).__name__}")
    return (message, Signature(0)) if isinstance(message, str) else (message.name, message._signature)
