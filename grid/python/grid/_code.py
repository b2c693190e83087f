"""The versions of the files of a code folder, and the names of their modules.

Each version has modules of its own, so that running actors keep their code. A pickle records these names, and
outlives them. So the name of a replaced module means the same module in the version of the caller.
"""

import contextvars
import dataclasses
import gc
import importlib
import importlib.abc
import importlib.machinery
import importlib.util
import pathlib
import re
import sys
import types
import typing
import uuid
import weakref
from collections.abc import Iterable, Iterator
from typing import Any

# Saved states contain these names. A file's module has no version of its own in those of 0.12.0.
_MODULE_NAME = re.compile(r"(?P<realm>grid_plugins_[^.]+)_[0-9a-f]{8}"
                          r"(?:(?P<helper>\._.*)|(?P<file>\.[^.]+_plugin)(?:_[0-9a-f]{8})?)?")
_versions: weakref.WeakValueDictionary[str, "Version"] = weakref.WeakValueDictionary()  # by module, oldest first
_has_garbage = False
running_version = contextvars.ContextVar("grid_version", default="")  # the module of the running actor's file


def _unique() -> str:
    return uuid.uuid4().hex[:8]


class Realm:
    """A package with one version of a realm's helpers. They are imported from memory, so later edits have no effect."""

    def __init__(self, folder: pathlib.Path, helpers: dict[pathlib.Path, bytes]) -> None:
        self.folder, self.helpers = folder, helpers
        self.prefix = f"grid_plugins_{folder.name.replace('.', '_')}"
        self.package = f"{self.prefix}_{_unique()}"

    def file_of(self, helper: str) -> pathlib.Path | None:
        """`helper` is the part of a module's name after the package."""
        base = self.folder.joinpath(*helper.split("."))
        if not helper or any(file.is_relative_to(base) for file in self.helpers):
            return base / "__init__.py"
        return file if (file := base.with_suffix(".py")) in self.helpers else None


@dataclasses.dataclass(frozen=True)
class Code:
    """One version of a file. It is pickled for the processes of isolated actors."""

    realm: Realm
    file: pathlib.Path
    source: bytes
    unique: str = dataclasses.field(default_factory=_unique, compare=False)


class Version:
    """Keeps the modules of `code` imported as long as it exists."""

    def __init__(self, code: Code) -> None:
        self.code, self.has_run = code, False
        self._file = f".{code.file.stem.replace('.', '_')}_plugin"
        self.name = f"{code.realm.package}{self._file}_{code.unique}"
        _versions[self.name] = self
        weakref.finalize(self, _drop_unused_modules).atexit = False

    def run(self) -> types.ModuleType:
        if _importer not in sys.meta_path:
            sys.meta_path.insert(0, _importer)
        for name, module in _plugin_modules():
            _mark_if_replaced(name, module)
        importlib.import_module(self.code.realm.package)
        spec = _importer.spec(self.name, self.code.file, self.code.source)
        module = sys.modules[self.name] = importlib.util.module_from_spec(spec)
        _importer.exec_module(module)
        self.has_run = True
        return module

    def own_name(self, name: str) -> str | None:
        """The name that this version has for a module of any version, if it has that module."""
        if (parts := _MODULE_NAME.fullmatch(name)) is None or parts["realm"] != self.code.realm.prefix:
            return None
        if parts["file"]:
            return self.name if parts["file"] == self._file else None
        helper = parts["helper"] or ""
        return self.code.realm.package + helper if self.code.realm.file_of(helper) else None


def _newest_first() -> list[Version]:
    return [version for weak in reversed(_versions.valuerefs()) if (version := weak()) is not None]


def _translated(name: str, versions: Iterable[Version]) -> str | None:
    return next(filter(None, (version.own_name(name) for version in versions)), None)


def _latest_name(name: str) -> str | None:
    return _translated(name, (version for version in _newest_first() if version.has_run))


def _callers() -> Iterator[Version]:
    """The version of the running actor, and then those on the stack, for a thread that the program has started."""
    if (version := _versions.get(running_version.get())) is not None:
        yield version
    frame: types.FrameType | None = sys._getframe()
    while frame is not None:
        if (version := _versions.get(frame.f_globals.get("__name__", ""))) is not None:
            yield version
        frame = frame.f_back


class _ReplacedModule(types.ModuleType):
    """Gives a caller of another version the attributes of its own, so that it never unpickles an outdated class."""

    def __getattribute__(self, attribute: str) -> Any:
        if not attribute.startswith("__") and (own := _translated(self.__name__, _callers())) not in (
                None, self.__name__) and hasattr(module := importlib.import_module(own or ""), attribute):
            return getattr(module, attribute)
        return super().__getattribute__(attribute)


class _AbsentModule(_ReplacedModule):
    """Stands for a module that was dropped, or that another process had. It falls back to the latest version."""

    def __init__(self, name: str, dropped: object = None) -> None:
        super().__init__(name)
        self.__path__ = []
        # Keep its classes and functions while they are in use, because pickling them looks them up here.
        self.__survivors__ = weakref.WeakValueDictionary({
            key: value for key, value in getattr(dropped, "__dict__", {}).copy().items()
            if issubclass(type(value), (type, types.FunctionType)) and value.__module__ == name})

    def __getattr__(self, attribute: str) -> Any:
        if (survivor := self.__survivors__.get(attribute)) is not None:
            return survivor
        if attribute.startswith("__") or (latest := _latest_name(self.__name__)) is None:
            raise AttributeError(f"module {self.__name__!r} has no attribute {attribute!r}")
        return getattr(importlib.import_module(latest), attribute)


class _Importer(importlib.abc.MetaPathFinder, importlib.abc.Loader):
    def find_spec(self, name: str, path: object, target: object = None) -> importlib.machinery.ModuleSpec | None:
        package = name.partition(".")[0]
        if not package.startswith("grid_plugins_"):
            return None
        realm = next((one.code.realm for one in _newest_first() if one.code.realm.package == package), None)
        if realm is not None and (file := realm.file_of(name.removeprefix(package))) is not None:
            return self.spec(name, file, realm.helpers.get(file, b""))
        is_missing_helper = realm is not None and name.startswith(package + "._")
        if is_missing_helper or _translated(name, _newest_first()) is None:
            return None
        return importlib.machinery.ModuleSpec(name, self)

    def spec(self, name: str, file: pathlib.Path, source: bytes) -> importlib.machinery.ModuleSpec:
        spec = importlib.machinery.ModuleSpec(name, self, origin=str(file), loader_state=source,
                                              is_package=file.name == "__init__.py")
        spec.has_location = True
        return spec

    def create_module(self, spec: importlib.machinery.ModuleSpec) -> types.ModuleType | None:
        return None if spec.has_location else _AbsentModule(spec.name)

    def exec_module(self, module: types.ModuleType) -> None:
        if (spec := module.__spec__) is not None and spec.has_location:
            _mark_if_replaced(spec.name, module)
            exec(compile(spec.loader_state, str(spec.origin), "exec", dont_inherit=True), vars(module))


_importer = _Importer()


def _plugin_modules() -> list[tuple[str, types.ModuleType]]:
    return [(name, module) for name, module in sys.modules.copy().items() if _MODULE_NAME.fullmatch(name)]


def _mark_if_replaced(name: str, module: types.ModuleType) -> None:
    if module.__class__ is types.ModuleType and _translated(name, _newest_first()) != name:
        module.__class__ = _ReplacedModule


def _drop_unused_modules() -> None:
    global _has_garbage
    modules, versions = _plugin_modules(), _newest_first()  # in this order, because a version precedes its modules
    for name, module in modules:
        if type(module) is not _AbsentModule and all(version.own_name(name) != name for version in versions):
            sys.modules[name], _has_garbage = _AbsentModule(name, module), True


def collect_garbage() -> None:
    """Frees the dropped modules, which are cycles. Python may otherwise keep them for days."""
    global _has_garbage
    if _has_garbage:
        _has_garbage = False
        for clear in getattr(typing, "_cleanups", ()):  # its caches hold the classes of Handler[A, B]
            clear()
        gc.collect()
