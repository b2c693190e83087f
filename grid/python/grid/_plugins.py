"""The folder of code of the option `plugins`: FOLDER/REALM/*.py."""

import inspect
import os
import pathlib
import stat
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from ._code import Code, Realm, Version, collect_garbage
from ._endpoint import logger
from ._errors import InvalidArgument
from ._kinds import HostedKind
from ._values import Handler
from ._workers import Context, Job, workers


class Additions(NamedTuple):
    """The calls of one `register`. They take effect once it has returned."""

    version: Version
    kinds: list[HostedKind]
    handlers: list[tuple[Handler[Any, Any], Callable[[], object]]]  # each function registers its handler


class Plugins:
    """Loads the folder into a Node, and receives the jobs of reloads. The library runs one reload at a time."""

    def __init__(self, node: Any, folder: str) -> None:
        self._node, self._folder = node, pathlib.Path(folder)
        self._realms: dict[pathlib.Path, Realm] = {}
        self._loaded: dict[pathlib.Path, Additions] = {}
        self._handlers: dict[tuple[pathlib.Path, int], Version] = {}
        self._version = -1

    def on_reload(self, context: Context) -> None:
        def encode(lines: list[str]) -> bytes:
            return "\n".join(lines).encode(errors="backslashreplace")

        workers().submit(Job(context, "the reload", self.load, encode, self._node._loop))

    def load(self) -> list[str]:
        """Runs the new and changed files, and returns what has changed. An error names all files that have failed."""
        try:
            return self._load()
        finally:
            collect_garbage()

    def _load(self) -> list[str]:
        self._version += 1
        lines: list[str] = []
        errors: list[str] = []
        files = self._read(errors)
        fresh = {}
        for file, code in files.items():
            if file not in self._loaded or self._loaded[file].version.code != code:
                _try(file, errors, lambda: fresh.update({file: self._register(code)}))
        # Add nothing until all have run, because a kind may have moved to an earlier file.
        current = {file: added for file, added in (self._loaded | fresh).items() if file in files}
        for file, added in fresh.items():
            _try(file, errors, lambda: lines.extend(self._add(added, current)))
        lines += [f"{file} is gone; its code stays until a restart" for file in self._loaded if not file.exists()]
        if errors:
            raise InvalidArgument("; ".join(errors), "not-sent")
        return lines if files else [f"there is no {self._folder}/REALM/*.py"]

    def _register(self, code: Code) -> Additions:
        version = Version(code)
        if not callable(register := getattr(version.run(), "register", None)):
            raise TypeError("it has no function register(node, realm); the name of a helper must begin with _")
        added = self._node._additions = Additions(version, [], [])
        try:
            if inspect.iscoroutine(result := register(self._node, code.realm.folder.name)):
                result.close()
                raise TypeError("register must be a plain function")
        finally:
            self._node._additions = None
        return added

    def _add(self, added: Additions, current: dict[pathlib.Path, Additions]) -> Iterator[str]:
        node, file = self._node, added.version.code.file
        for kind in added.kinds:
            owners = [owner for owner, other in current.items() for one in other.kinds if one.path == kind.path]
            if len(owners) > 1 or kind.path in node._own_kinds:
                others = ", ".join(map(str, owners)) + " and the program" * (kind.path in node._own_kinds)
                raise InvalidArgument(f"the kind {kind.path} is hosted more than once, by {others}")
        for handler, serve in added.handlers:
            if (file, handler.id) in self._handlers:
                yield f"{handler} keeps its former code until a restart"
            else:
                serve()
                self._handlers[file, handler.id] = added.version
        node._host(added.kinds, self._version)
        self._loaded[file] = added
        yield f"loaded the plugin {file}"

    def _read(self, errors: list[str]) -> dict[pathlib.Path, Code]:
        files: dict[pathlib.Path, Code] = {}

        def read_realm(folder: pathlib.Path) -> None:
            sources = dict(_sources(folder))
            helpers = {file: text for file, text in sources.items() if file.parent != folder or file.name[0] == "_"}
            if folder not in self._realms or self._realms[folder].helpers != helpers:
                self._realms[folder] = Realm(folder, helpers)
            files.update({file: Code(self._realms[folder], file, text)
                          for file, text in sources.items() if file not in helpers})

        entries: list[pathlib.Path] = []
        _try(self._folder, errors, lambda: entries.extend(_entries(self._folder)))
        for entry in entries:
            if entry.name[0] != "_" and entry.is_dir():
                _try(entry, errors, lambda: read_realm(entry))
            elif entry.name[0] != "_" and entry.suffix == ".py":
                errors.append(f"{entry}: move it into a subfolder that is named after its realm")
        return files


def _try(path: pathlib.Path, errors: list[str], action: Callable[[], object]) -> None:
    try:
        action()
    except (Exception, SystemExit) as error:
        logger.error("can't load %s", path, exc_info=error)
        errors.append(f"{path}: {type(error).__name__}: {error}")


def _checked(path: pathlib.Path) -> pathlib.Path:
    if path.stat().st_mode & stat.S_IWOTH and not os.statvfs(path).f_flag & os.ST_RDONLY:
        raise PermissionError(f"every user can write {path}; use chmod o-w")
    return path


def _entries(folder: pathlib.Path) -> list[pathlib.Path]:
    """Leaves out hidden ones, such as the copies that editors and rsync make."""
    return sorted(entry for entry in _checked(folder).iterdir() if entry.name[0] != "." and entry.name != "__pycache__")


def _sources(folder: pathlib.Path, in_helper: bool = False) -> Iterator[tuple[pathlib.Path, bytes]]:
    for entry in _entries(folder):
        if entry.is_dir() and (in_helper or entry.name[0] == "_"):
            yield from _sources(entry, True)
        elif entry.suffix == ".py":
            if not stat.S_ISREG(_checked(entry).stat().st_mode):  # opening a pipe could block for ever
                raise OSError(f"{entry} is not a regular file")
            yield entry, entry.read_bytes()
