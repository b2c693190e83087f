"""The functions of an annotated class as definitions of handlers. The rules are those of grid/remote.h."""

import collections.abc
import functools
import inspect
import keyword
import typing
from collections.abc import Callable
from types import NoneType
from typing import Annotated, Any, NotRequired, TypeVar

from . import _native
from ._errors import InvalidArgument
from ._schemas import RESERVED_IDS
from ._shared import Shared
from ._types import compile_check
from ._values import Attached, Form, Handler, Signature, sendable

Attachment = Annotated[bytes, "grid.Attachment"]  # the type of a last parameter, a result or a stream's item
Target = TypeVar("Target")
_ATTACHMENTS = Attachment, Shared[None]
_ASYNC_STREAMS = collections.abc.AsyncIterator, collections.abc.AsyncIterable
_STREAMS = collections.abc.Iterator, collections.abc.Iterable, *_ASYNC_STREAMS
_EMPTY = inspect.Parameter.empty


def named(name: str, *, id: int = 0) -> Callable[[Target], Target]:
    """Decorates an interface or a function with its name on the wire. `id` replaces a function's derived id."""
    if not (isinstance(name, str) and name):
        raise TypeError(f"named: expected a name, not {name!r}")
    if id in RESERVED_IDS or not 0 <= id <= 65535:
        raise ValueError(f"id: expected 1 to 223 or 256 to 65535, not {id}")

    def mark(target: Target) -> Target:
        if id and isinstance(target, type):
            raise TypeError("id: only a function can have one")
        setattr(target, "_grid_named", (name, id))
        return target

    return mark


def _wire_name(name: str) -> str:
    """A keyword is written with a trailing underscore."""
    return name[:-1] if name.endswith("_") and keyword.iskeyword(name[:-1]) else name


def _takes_none(kind: Any) -> bool:
    check = compile_check(kind)
    return check is None or type(None) in check.classes


def _has_parts(kind: Any) -> bool:
    check = Form(kind)._check
    return check is not None and bool(check.parts or check.convert)


class _CheckedForm(Form):
    """Checks what it sends if that `has_parts`, because C++ would read a missing or nil part as its default."""

    def __init__(self, kind: Any, has_parts: bool, limited: bool) -> None:
        super().__init__(kind, limited=limited)
        self._sent = Form(kind) if has_parts else None

    def _pack(self, value: Any) -> Any:
        payload = super()._pack(value)
        if self._sent is not None:
            try:
                self._sent.decode(payload)
            except InvalidArgument as error:
                raise TypeError(str(error)) from None
        return payload


def _item_of(kind: Any) -> Any:
    """The type of a stream's items; None for any other type."""
    if (typing.get_origin(kind) or kind) not in _STREAMS:
        return None
    return (typing.get_args(kind) or [Any])[0] or NoneType


class _AttachmentForm(Form):
    """An attachment without a value."""

    def __init__(self, kind: Any, limited: bool = False) -> None:
        super().__init__(Shared[None] if kind == Shared[None] else Attached[None], limited=limited)

    def encode(self, value: Any) -> Any:
        return self._pack(None), self.data_of(value)

    def data_of(self, value: Any) -> Any:
        """The second half of the body."""
        if type(value) not in (Attached, Shared) and value is not None:
            return _native.copy_data(sendable(value))
        if value is None or value.value is not None:
            raise TypeError("expected the data of an attachment, or a grid.Shared whose value is None")
        return super().encode(value)[1]

    def decode(self, body: Any) -> Any:
        decoded = super().decode(body)
        if decoded.value is not None:
            raise InvalidArgument("payload: expected only an attachment, but it has a value")
        return decoded if self.is_shared else decoded.data


class _ValueForm(_CheckedForm):
    """A result or a stream's item. It refuses a None that C++ would read as 0 or as an empty value."""

    def __init__(self, kind: Any, limited: bool = False) -> None:
        super().__init__(kind, _has_parts(kind), limited)
        self._kind, self._takes_none = kind, _takes_none(kind)

    def _pack(self, value: Any) -> Any:
        if value is None and not (self._takes_none or self._attached):
            raise TypeError(f"expected {getattr(self._kind, '__name__', self._kind)}, not None")
        return super()._pack(value)

    def decode(self, body: Any) -> Any:
        if type(body) is tuple and len(body[1]) and not self._attached:
            raise InvalidArgument("payload: it has an attachment, but its type has none")
        return super().decode(body)


def _form_of(kind: Any, limited: bool = False) -> Form:
    return (_AttachmentForm if kind in _ATTACHMENTS else _ValueForm)(kind, limited)


class _ParametersForm(_CheckedForm):
    """A function's arguments in their order. They travel as a map by name, and perhaps an attachment."""

    def __init__(self, fields: dict[str, tuple[Any, Any]], attachment: Any) -> None:
        """`fields` has the type and the default of each."""
        record = typing.cast(Any, typing.TypedDict)(
            "parameters", {name: NotRequired[kind] for name, (kind, _) in fields.items()})
        super().__init__(record | None, any(_has_parts(kind) for kind, _ in fields.values()), True)
        self._never_none = [name for name, (kind, _) in fields.items() if not _takes_none(kind)]
        self._attachment = _AttachmentForm(attachment) if attachment else None
        self._defaults = {name: None if default is _EMPTY and type(None) in typing.get_args(kind) else default
                          for name, (kind, default) in fields.items()}
        self.shape += bool(attachment)

    def encode(self, value: Any) -> Any:
        fields = dict(zip(self._defaults, value))
        for name in self._never_none:
            if fields[name] is None:
                raise InvalidArgument(f"parameter {name!r} is None", "not-sent")
        payload = self._pack(fields)
        return payload if self._attachment is None else (payload, self._attachment.data_of(value[-1]))

    def decode(self, body: Any) -> list[Any]:
        payload, data = body if type(body) is tuple else (body, b"")
        given = super().decode(payload) or {}
        arguments = [given.pop(name, default) for name, default in self._defaults.items()]
        for name, argument in zip(self._defaults, arguments):
            if argument is _EMPTY:
                raise InvalidArgument(f"parameter {name!r} is missing")
        for name, argument in given.items():
            if argument is not None:
                raise InvalidArgument(f"parameter {name!r:.100}: this program does not know it")
        if self._attachment is not None:
            arguments.append(self._attachment.decode((b"", data)))
        elif len(data):
            raise InvalidArgument("the request has an attachment, but the function takes none")
        return arguments


class Method:
    """One function of an interface. It `reads` and `writes` streams."""

    def __init__(self, class_name: str, attribute: str, function: Any) -> None:
        own_name, id = getattr(function, "_grid_named", (_wire_name(attribute), 0))
        self.attribute, self.name = attribute, f"{class_name}.{own_name}"
        self._signature = inspect.signature(function)
        parameters = list(self._signature.parameters.values())[1:]
        hints = typing.get_type_hints(function, include_extras=True)
        self.parameters = [one.name for one in parameters]
        for name in *self.parameters, "return":
            if name not in hints:
                raise TypeError(f"{self.name}: {name!r} needs an annotation")
        if any(one.kind is not one.POSITIONAL_OR_KEYWORD for one in parameters):
            raise TypeError(f"{self.name}: each parameter needs a position and a name, so no *, ** or /")
        last, result = parameters and hints[parameters[-1].name], hints["return"]
        item_in, item_out, attachment = _item_of(last), _item_of(result), last if last in _ATTACHMENTS else None
        self.reads, self.writes = item_in is not None, item_out is not None
        self.is_async = inspect.iscoroutinefunction(function) or typing.get_origin(result) in _ASYNC_STREAMS
        self.returns_none = result is NoneType
        self.is_message = not (self.reads or self.writes or attachment or result in _ATTACHMENTS)
        fields = {_wire_name(one.name): (hints[one.name], one.default)
                  for one in (parameters[:-1] if self.reads or attachment else parameters)}
        for name, (kind, _) in fields.items():
            if kind in _ATTACHMENTS or typing.get_origin(kind) in (Attached, Shared) or _item_of(kind):
                raise TypeError(f"{self.name}: only the last parameter can be a stream, a grid.Attachment or a "
                                f"grid.Shared[None], not {name!r}")
        if attachment and self.writes:
            raise TypeError(f"{self.name}: a function with a stream can have attachments only as its items")
        self.handler: Handler[Any, Any] = Handler(id or _native.derived_id(self.name), self.name, input=item_in)
        self.handler._signature = Signature(id or self.name, _ParametersForm(fields, attachment),
                                            _form_of(item_out or result), item_in and _form_of(item_in, limited=True))

    def bind(self, arguments: tuple[Any, ...], keywords: dict[str, Any]) -> tuple[Any, ...]:
        """All arguments by position, with the defaults."""
        try:
            bound = self._signature.bind(None, *arguments, **keywords)
        except TypeError as error:
            raise TypeError(f"{self.name}: {error}") from None
        bound.apply_defaults()
        return bound.args[1:]


def _name_of(interface: type, declaring: type) -> str:
    """The instances of a generic class would share its name, so it needs a named class."""
    generic = bool(getattr(declaring, "__parameters__", ()))
    derived = [kind for kind in reversed(interface.__mro__) if generic and declaring in kind.__mro__[1:]]
    for kind in *derived, declaring:
        if "_grid_named" in vars(kind):
            return str(vars(kind)["_grid_named"][0])
    if generic:
        raise TypeError(f"{declaring.__name__} is generic: derive a class from it, and give that @grid.named")
    return declaring.__name__


@functools.lru_cache(maxsize=1024)
def methods_of(interface: type) -> list[Method]:
    """The public functions, each named after the last class that declares it."""
    if not isinstance(interface, type):
        raise TypeError(f"interface: expected a class, not {interface!r}")
    declared = {name: (kind, member) for kind in reversed(interface.__mro__) for name, member in vars(kind).items()
                if not name.startswith("_")}
    methods: dict[int, Method] = {}
    for name, (kind, member) in declared.items():
        if inspect.isfunction(member):
            method = Method(_name_of(interface, kind), name, member)
            if (other := methods.setdefault(method.handler.id, method)) is not method:
                raise TypeError(f"{method.name} has the id of {other.name}: give one of them another with @grid.named")
    if not methods:
        raise TypeError(f"{interface.__name__} has no public function")
    return list(methods.values())
