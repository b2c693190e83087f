"""Implementations of interfaces, as handlers and as actors."""

import contextlib
import inspect
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any, TypeVar, cast

from ._actors import Actor, on
from ._methods import Method, methods_of
from ._node import Node

Interface = TypeVar("Interface")
Class = TypeVar("Class", bound=type)


def serve(node: Node, interface: Callable[..., Interface], service: Interface, *,
          max_concurrent: int | None = None) -> None:
    """Serves each function of the class `interface` with that of `service`, as Node.handle does."""
    methods = methods_of(cast(type, interface))
    functions = [_implementation(service, cast(type, interface), method) for method in methods]
    for method, function in zip(methods, functions):
        node.handle(method.handler, max_concurrent=max_concurrent)(_handler_of(method, function))


def implements(interface: type) -> Callable[[Class], Class]:
    """Decorates a subclass of Actor, whose messages are then the functions of `interface`.

    The functions also get the publications of the topics that the actor subscribes to.
    """
    def add(actor: Class) -> Class:
        if Actor not in getattr(actor, "__mro__", ()):
            raise TypeError(f"implements: expected a subclass of grid.Actor, not {actor!r}")
        for method in methods_of(interface):
            if not method.is_message:
                raise TypeError(f"{method.name} is no message for actors, which have no streams or attachments")
            _implementation(actor, interface, method)
            setattr(actor, f"_grid_{method.name}", _Receiver(method))
        return actor

    return add


class _Receiver:
    """An actor's handler of one message. It looks the function up at each call, because a subclass may override it."""

    def __init__(self, method: Method) -> None:
        self._method = method
        on(method.handler)(cast(Any, self))

    def __get__(self, actor: object, kind: type) -> Any:
        return self if actor is None else _handler_of(self._method, getattr(actor, self._method.attribute))


def _implementation(owner: object, interface: type, method: Method) -> Any:
    """Refuses the interface's own function, which would respond as if it had succeeded."""
    function = getattr(owner, method.attribute, None)
    declared = [vars(kind).get(method.attribute) for kind in interface.__mro__]
    if not callable(function) or getattr(function, "__func__", function) in declared:
        name = (owner if isinstance(owner, type) else type(owner)).__name__
        raise TypeError(f"{name} does not implement {method.attribute} of {interface.__name__}")
    _check_order(method, function)
    return function


def _check_order(method: Method, function: Callable[..., Any]) -> None:
    """Refuses swapped parameters, because the function gets its arguments by position."""
    with contextlib.suppress(ValueError):  # a built-in function may have no signature
        shared = [name for name in inspect.signature(function).parameters if name in method.parameters]
        if shared != sorted(shared, key=method.parameters.index):
            raise TypeError(f"{method.name} needs a function with its parameters in the order "
                            + ", ".join(method.parameters))


def _handler_of(method: Method, function: Callable[..., Any]) -> Callable[..., Any]:
    def respond(arguments: list[Any]) -> Any:
        return function(*arguments)

    async def respond_async(arguments: list[Any]) -> Any:
        return await function(*arguments)

    def refuse_generator(is_generator: bool) -> None:
        if is_generator and not method.writes:
            raise TypeError(f"{method.name} returns no Iterator, so its function can't be a generator")

    def stream(arguments: list[Any], *items: object) -> Iterator[Any]:
        result = function(*arguments, *items)
        refuse_generator(inspect.isgenerator(result) or inspect.isasyncgen(result))
        if method.writes:
            yield from result
        elif inspect.isawaitable(result):
            raise TypeError(f"{method.name} must be an `async def`, to return an awaitable")
        elif not method.returns_none:
            yield result

    async def stream_async(arguments: list[Any], *items: object) -> AsyncIterator[Any]:
        result = function(*arguments, *items)
        if inspect.isawaitable(result):
            result = await result
        refuse_generator(inspect.isgenerator(result) or inspect.isasyncgen(result))
        if not method.writes:
            if not method.returns_none:
                yield result
            return
        async with contextlib.aclosing(result) if inspect.isasyncgen(result) else contextlib.nullcontext():
            async for item in result:
                yield item

    inner = inspect.unwrap(function)  # a decorator hides the kind of a function
    is_async = any(inspect.iscoroutinefunction(one) or inspect.isasyncgenfunction(one) for one in (function, inner))
    refuse_generator(inspect.isgeneratorfunction(inner) or inspect.isasyncgenfunction(inner))
    if method.reads or method.writes:
        return stream_async if is_async else stream
    return respond_async if is_async else respond
