"""Prints the interfaces of a running server as typed classes, for grid.remote and grid.serve.

Each class also gets a twin with `async def`, such as AsyncChunks. The server needs a Node or an Admin, and
the caller the action `status`. The words after the server are options of grid.Client. A function is left out,
with a message, if it has a multimap or a parameter that Python can't name.
"""

import argparse
import builtins
import keyword
import re
import sys
from collections.abc import Iterator
from typing import Any

from . import Client, Error, Handler, _native

_LIST_HANDLERS = Handler[Any, Any](250)
_HEAD = """from __future__ import annotations

import collections.abc as _abc
import datetime as _datetime
import typing as _typing

import grid"""
# The numbers of handlers/internal/schema.h.
_NO_PAYLOAD, _MESSAGEPACK = 1, 2
_OPTIONAL, _MULTIMAP, _STRUCT = 10, 13, 14
_SCALARS = {1: "None", 2: "bool", 3: "int", 4: "int", 5: "float", 6: "str", 7: "bytes", 8: "_datetime.datetime"}
_CONTAINERS = {_OPTIONAL: "{} | None", 11: "list[{}]", 12: "dict[{}]", 15: "tuple[{}]"}
# Inside a class, a function with one of these names would hide it from the annotations.
_USED_NAMES = {"grid", "bool", "int", "float", "str", "bytes", "list", "dict", "tuple"}

Json = dict[str, Any]


class _Unsupported(Exception):
    """Why a function is left out."""


def _identifier(name: str, taken: set[str]) -> str:
    """Returns a free Python name for `name`, and adds it to `taken`."""
    free = re.sub(r"[^0-9A-Za-z_]+", "_", name).strip("_")
    free = free if free[:1].isalpha() else f"x{free}"
    while free in taken or keyword.iskeyword(free):
        free += "_"
    taken.add(free)
    return free


class _Stubs:
    def __init__(self, class_names: list[str]) -> None:
        self._taken = set(dir(builtins)) | _USED_NAMES
        self._classes = {name: _identifier(name, self._taken) for name in class_names}
        self._async_classes = {name: _identifier(f"Async{own}", self._taken) for name, own in self._classes.items()}
        self._struct_names: dict[tuple[str, ...], str] = {}
        self._structs: list[str] = []
        self._functions: dict[str, list[tuple[str, str]]] = {}  # the blocking and the async form, by class
        self._function_names: dict[str, set[str]] = {}

    def add(self, name: str, offer: Json, signature: Json) -> None:
        owner, _, function = name.rpartition(".")
        parameters = self._parameters(signature["request"]["types"])
        reads = signature["input"]["format"] != _NO_PAYLOAD or signature["input"]["attachment"]
        result = self._payload(signature["response"])
        writes = offer.get("stream") and not offer.get("one_response") and not (reads and result == "None")
        last = "items" if reads else "data"
        while any(one.startswith(f"{last}:") for one in parameters):
            last += "_"
        if reads or signature["request"]["attachment"]:
            parameters = [one.removesuffix(" = None") for one in parameters]
            parameters.append(f"{last}: " + (f"_abc.Iterable[{self._payload(signature['input'])}]" if reads
                                             else "grid.Attachment"))
        own = _identifier(function, self._function_names.setdefault(owner, set(_USED_NAMES)))
        id = offer.get("handler", 0)
        chosen_id = f", id={id:d}" if id not in (0, _native.derived_id(name)) else ""
        mark = f"    @grid.named({function!r}{chosen_id})\n" if chosen_id or own != function else ""

        def written(prefix: str, stream: str) -> str:
            listed = ", ".join(["self", *parameters]).replace("_abc.Iterable[", f"_abc.{stream}Iterable[")
            returned = f"_abc.{stream}Iterator[{result}]" if writes else result
            return f"{mark}    {prefix}def {own}({listed}) -> {returned}: raise NotImplementedError"

        self._functions.setdefault(owner, []).append((written("", ""), written("" if writes else "async ", "Async")))

    def text(self) -> str:
        parts = [_HEAD + "".join(f"\n\n{struct}" for struct in self._structs)]
        for owner, functions in self._functions.items():
            for own, forms in zip((self._classes[owner], self._async_classes[owner]), zip(*functions)):
                mark = "" if own == owner else f"@grid.named({owner!r})\n"
                parts.append("\n".join([f"{mark}class {own}:", *forms]))
        return "\n\n\n".join(parts)

    def _parameters(self, types: list[Json]) -> list[str]:
        parameters: list[str] = []
        may_omit = True
        for name, part in reversed(list(zip(types[0]["fields"], types[0]["parts"]))):
            if not name.isidentifier() or not name.isascii() or name == "self" or name.startswith("__") or (
                    name.endswith("_") and keyword.iskeyword(name[:-1])):
                raise _Unsupported(f"Python can't name a parameter {name!r}")
            may_omit = may_omit and types[part]["kind"] == _OPTIONAL
            parameters.insert(0, f"{name}{'_' * keyword.iskeyword(name)}: {self._type(types, part)}"
                              + " = None" * may_omit)
        return parameters

    def _payload(self, schema: Json) -> str:
        if schema["format"] not in (_NO_PAYLOAD, _MESSAGEPACK):
            return "grid.Attached[grid.Raw]" if schema["attachment"] else "grid.Raw"
        kind = self._type(schema["types"], 0) if schema["types"] else "None"
        return kind if not schema["attachment"] else "grid.Attachment" if kind == "None" else f"grid.Attached[{kind}]"

    def _type(self, types: list[Json], index: int) -> str:
        one = types[index]
        if one["kind"] == _MULTIMAP:
            raise _Unsupported("a dict would lose the repeated keys of its multimap; call it by its name")
        if one["kind"] == _STRUCT:
            return self._struct(types, one)
        parts = [self._type(types, part) for part in one["parts"]]
        if one["kind"] in _CONTAINERS:
            return _CONTAINERS[one["kind"]].format(", ".join(parts) or "()")
        return _SCALARS.get(one["kind"], "_typing.Any")

    def _struct(self, types: list[Json], struct: Json) -> str:
        if (key := (struct["name"], *struct["fields"])) in self._struct_names:  # it may contain itself
            return self._struct_names[key]
        name = self._struct_names[key] = _identifier(re.sub(r"\w+::", "", struct["name"]), self._taken)
        try:
            fields = {field: ("_typing.NotRequired[{}]" if types[part]["kind"] == _OPTIONAL else "{}")
                      .format(self._type(types, part)) for field, part in zip(struct["fields"], struct["parts"])}
        except _Unsupported:
            del self._struct_names[key]
            raise
        self._structs.append(f"{name} = _typing.TypedDict({name!r}, {fields!r})")
        return name


def _functions_of(client: Client) -> Iterator[tuple[str, Json, Json]]:
    """The name, the listed handler and the signature of each function. The first subroute stands for the others."""
    listed = client.call(_LIST_HANDLERS, {})
    if listed["more"]:
        print(f"the server lists only its first {len(listed['handlers'])} handlers", file=sys.stderr)
    queries: dict[str, tuple[Json, Json]] = {one["name"]: ({}, {"actor": one["kind"] + "/0", "message": one["name"]})
                                             for one in listed.get("messages", [])}
    queries |= {one["name"]: (one, {"handler": one["handler"], "subroute": one["subroute"]})
                for one in reversed(listed["handlers"]) if one["request"].startswith("(")}
    for name, (offer, query) in sorted(queries.items()):
        signature = client.call(_LIST_HANDLERS, query).get("signature")
        types = signature["request"]["types"] if signature else []
        if types and types[0]["name"].startswith("("):  # a list of parameters
            yield name, offer, signature


def stubs_of(client: Client) -> str:
    """The text of a module. Each function that it leaves out is named on stderr."""
    functions = list(_functions_of(client))
    if not functions:
        raise ValueError("the server has no class of C++; for one of Python, import that class itself")
    stubs = _Stubs(list(dict.fromkeys(name.rpartition(".")[0] for name, _, _ in functions)))
    for name, offer, signature in functions:
        try:
            stubs.add(name, offer, signature)
        except _Unsupported as why:
            print(f"{name!a} is left out: {why}", file=sys.stderr)
    return stubs.text()


def _main() -> None:
    parser = argparse.ArgumentParser("python3 -m grid.stubs", description=__doc__)
    parser.add_argument("server", help="a server with a Node or an Admin, which list their handlers")
    parser.add_argument("options", nargs="*", metavar="OPTION=VALUE", help="of grid.Client, such as token_file=PATH")
    arguments = parser.parse_args()
    options = {name: {"true": True, "false": False}.get(value, value)
               for name, _, value in (option.partition("=") for option in arguments.options)}
    try:
        with Client(arguments.server, **options) as client:
            sys.stdout.buffer.write(f"{stubs_of(client)}\n".encode())
    except (Error, TypeError, ValueError) as error:
        sys.exit(f"grid.stubs: can't read the classes of {arguments.server}: {str(error)!a}")


if __name__ == "__main__":
    _main()
