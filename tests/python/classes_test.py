"""Classes as interfaces, against the same ones in C++: those of tools/examples/store."""
import asyncio
import contextlib
import importlib.util
import itertools
import pickle
import re
import subprocess
import sys
import types
from collections.abc import AsyncIterator, Iterable, Iterator
from typing import Generic, NamedTuple, TypedDict, TypeVar

import pytest

import grid
from examples_test import blocks
from programs import BIN, LIMIT, Program, free_address, gridctl, script, until

TOUR = "read hello and uploaded 18\nchunk a-1 18\npresent\nabsent\nfile a 2\n"


@pytest.fixture(scope="module")
def in_cpp(tmp_path_factory):
    if not (BIN / "example_store").exists():
        pytest.skip("needs GCC's reflection")
    address = free_address()
    with Program(BIN / "example_store", "member", tmp_path_factory.mktemp("store"), address) as member:
        member.await_output("ready")
        yield address, member.output


@pytest.fixture(scope="module")
def stubs(in_cpp, tmp_path_factory):
    path = tmp_path_factory.mktemp("stubs") / "stubs.py"
    path.write_bytes(subprocess.run([sys.executable, "-m", "grid.stubs", in_cpp[0]], check=True, timeout=LIMIT,
                                    stdout=subprocess.PIPE).stdout)
    spec = importlib.util.spec_from_file_location("stubs", path)
    module = sys.modules["stubs"] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    yield module
    del sys.modules["stubs"]


class Changes:
    def Created(self, directory: str, name: str) -> None: ...


class MemoryChunks(dict):
    def Put(self, id, data):
        self[id] = data

    def Get(self, id):
        if id not in self:
            raise grid.NotFound(f"no chunk {id}")
        return self[id]

    def Scan(self, prefix):
        return [{"id": id, "size": len(data)} for id, data in sorted(self.items()) if id.startswith(prefix)]

    def Upload(self, id, items):
        self[id] = b"".join(items)
        return len(self[id])

    def Has(self, items):
        return (id in self for id in items)


class AsyncChunks(MemoryChunks):
    async def Get(self, id):
        return super().Get(id)

    async def Scan(self, prefix):
        for chunk in super().Scan(prefix):
            yield chunk

    async def Upload(self, id, items):
        return super().Upload(id, [item async for item in items])

    async def Has(self, items):
        async for id in items:
            yield id in self


@contextlib.contextmanager
def in_python(stubs, chunks):
    lines = []

    @grid.implements(stubs.Directory)
    class Directory(grid.Actor):
        def on_start(self):
            self.files = {}

        async def Create(self, name, chunks):
            self.files[name] = chunks
            await grid.remote(Changes, self.node.aio, topic="fs/changes").Created(self.name, name)

        def List(self):
            return self.files

    @grid.implements(Changes)
    class Printer(grid.Actor, Changes):
        def on_start(self):
            self.subscribe("fs/changes")

        def Created(self, directory, name):
            lines.append(f"created {directory}/{name}\n")

    node = grid.Node(local=free_address(), members=[], start_timeout=LIMIT)
    grid.serve(node, stubs.Chunks, chunks)
    node.host("fs/dir", Directory)
    node.host("fs/printer", Printer, activation="explicit")
    with node:
        node.start_actor("fs/printer/0")
        yield node.name, lambda: "".join(lines)


@pytest.fixture(params=["C++", "Python", "async"])
def store(request, in_cpp, stubs):
    """The address of a member, and a function that returns the changes which its subscriber has seen."""
    if request.param == "C++":
        yield in_cpp
        return
    with in_python(stubs, MemoryChunks() if request.param == "Python" else AsyncChunks()) as member:
        yield member


def test_cpp_calls_each_kind_of_function(store):
    with Program(BIN / "example_store", "tour", store[0]) as tour:
        status, output = tour.result()
        assert status == 0 and TOUR in output, output
    assert "created fs/dir/home/a\n" in store[1]()


def test_python_calls_each_kind_of_function(store, stubs):
    with grid.Client(store[0]) as client, grid.Node(members=[store[0]], start_timeout=LIMIT) as node:
        chunks, replicas = grid.remote(stubs.Chunks, client, timeout=LIMIT), grid.remote(stubs.Chunks, client.group())
        assert chunks.Put("p-0", b"one") is None and chunks.Get(id="p-0") == b"one"
        with grid.Shared(None, bytearray(b"two")) as shared:
            assert grid.quorum(replicas.Put)("p-1", shared) == {store[0]: None}
        assert chunks.Upload("p-2", [b"a", b"bc"]) == 3
        assert grid.quorum(replicas.Upload)("p-3", [b"d"]) == {store[0]: 1}
        assert [chunk["size"] for chunk in chunks.Scan("p-")] == [3, 3, 3, 1]
        assert grid.gather(replicas.Get)("p-1") == {store[0]: b"two"} and replicas.Get("p-2") == b"abc"
        # More than both windows hold, so the caller must read while it writes.
        assert sum(chunks.Has(["p-0", "x" * 1000] * 5000)) == 5000
        assert pickle.loads(pickle.dumps(chunks)).Get("p-0") == b"one"
        with pytest.raises(grid.NotFound, match="^no chunk q$"):
            chunks.Get("q")
        home = grid.remote(stubs.Directory, node.actor("fs/dir/python"))
        assert home.Create("b", [{"id": "p-0", "size": 3}]) is None
        assert home.List() == {"b": [{"id": "p-0", "size": 3}]}
        grid.remote(Changes, node, topic="fs/changes").Created("by", "python")
        assert "created fs/dir/python/b\ncreated by/python\n" in store[1]()


def test_python_awaits_each_kind_of_function(store, stubs):
    async def pieces():
        yield b"a"
        yield b"bc"

    async def use(client, node):
        for chunks in grid.remote(stubs.AsyncChunks, client), grid.remote(stubs.Chunks, client.aio):
            await chunks.Put("w-0", b"one")
            assert await chunks.Upload("w-1", pieces()) == 3 and await chunks.Get("w-1") == b"abc"
            assert [chunk["id"] async for chunk in chunks.Scan("w-")] == ["w-0", "w-1"]
            assert [has async for has in chunks.Has(["w-0", "x"])] == [True, False]
        replicas = grid.remote(stubs.AsyncChunks, client.group())
        assert await grid.quorum(replicas.Upload)("w-1", pieces()) == {store[0]: 3}
        assert await grid.remote(stubs.AsyncDirectory, node.actor("fs/dir/empty")).List() == {}

    with grid.Client(store[0]) as client, grid.Node(members=[store[0]], start_timeout=LIMIT) as node:
        asyncio.run(use(client, node))


def test_a_failed_source_commits_no_upload(store, stubs):
    def failing(item):
        yield item
        raise KeyError("the source")

    with grid.Client(store[0]) as client:
        chunks = grid.remote(stubs.Chunks, client)
        with pytest.raises(KeyError):
            chunks.Upload("cut", failing(b"a"))
        with pytest.raises(KeyError):
            list(chunks.Has(failing("a")))
        assert list(chunks.Has(["cut"])) == [False]


def test_a_server_refuses_missing_and_unknown_arguments(store):
    @grid.named("Chunks")
    class Newer:
        def Put(self, id: str, dry_run: bool | None, data: grid.Attachment) -> None: ...
        def Get(self, id: str | None = None) -> grid.Attachment: ...
        def Wipe(self) -> None: ...

    with grid.Client(store[0]) as client:
        chunks = grid.remote(Newer, client)
        with pytest.raises(grid.InvalidArgument, match="dry_run"):
            chunks.Put("dry", True, b"1")
        with pytest.raises(grid.NotFound):
            chunks.Get("dry")
        with pytest.raises(grid.InvalidArgument, match="id"):
            chunks.Get()
        with pytest.raises(grid.Unimplemented, match="Chunks.Wipe"):
            chunks.Wipe()
        assert chunks.Put("wet", None, b"1") is None


def test_mypy_checks_the_stubs(stubs, tmp_path):
    pytest.importorskip("mypy.version")
    lines = """import grid, stubs
async def use(client: grid.Client) -> int:
    chunks, awaited = grid.remote(stubs.Chunks, client), grid.remote(stubs.AsyncChunks, client)
    copies: dict[str, int] = grid.quorum(chunks.Upload)("a", [b"1"])
    copies = await grid.quorum(awaited.Upload)("a", grid.remote(stubs.AsyncChunks, client).Has(None))  # wrong
    grid.quorum(chunks.Put)(7, b"1")  # wrong
    text: str = chunks.Get("a")  # wrong
    data: bytes = await awaited.Get("a")
    chunks.Wipe()  # wrong
    grid.remote(stubs.Directory, client).Create("a", [{"id": "a", "bytes": 1}])  # wrong
    return sum(chunk["size"] for chunk in chunks.Scan("a"))
""".splitlines()
    (tmp_path / "use.py").write_text("\n".join(lines))
    cache = BIN.parent / "tests/python/mypy-cache"
    done = subprocess.run([sys.executable, "-m", "mypy", "--strict", "--cache-dir", cache, "use.py", stubs.__file__],
                          cwd=tmp_path, capture_output=True, text=True)
    reported = set(re.findall(r"(\w+).py:(\d+): error", done.stdout))
    assert reported == {("use", str(number)) for number, line in enumerate(lines, 1) if "# wrong" in line}, done.stdout


def test_tools_show_signatures(in_cpp):
    listed = gridctl("handlers", "--offered", "--remote", in_cpp[0])
    assert "(std::string id, grid::Attachment) ->" in listed and "stream of grid::Attachment -> long" in listed


class Queue:
    def Write(self, from_: int = 1) -> int: ...
    def Forget(self) -> int: ...
    def Follow(self) -> Iterator[int]: ...


class Counting(Queue):
    def Write(self, from_):
        return from_ + 1

    def Forget(self):
        pass

    def Follow(self):
        return itertools.count()


def test_a_missing_result_is_no_zero(member):
    grid.serve(member, Queue, Counting())
    with member, grid.Client(member.name) as client:
        assert grid.remote(Queue, client).Write() == client.call("Queue.Write", {"from": 1}) == 2
        with pytest.raises(grid.Error, match="expected int, not None"):
            client.call("Queue.Forget")


def test_a_caller_that_may_not_list_calls_by_name(tmp_path, caplog):
    rules = tmp_path / "rules"
    rules.write_text("allow * call Queue.*\nallow * call Replica.Scan\ndeny * call Queue.Forget\n")
    node = grid.Node(local=free_address(), directory="local", access_rules=rules)
    grid.serve(node, Queue, Counting())
    with node, grid.Client(node.name) as client:
        assert client.call("Queue.Write", {"from": 2}) == 3
        assert gridctl("call", "Queue.Write", "--payload", '{"from": 2}', "--remote", node.name) == "3"
        with client.stream("Queue.Follow") as stream:
            assert next(stream) == 0
        with pytest.raises(grid.PermissionDenied):
            client.call("Queue.Forget")
        # This name has the id of Queue.Write.
        with pytest.raises(grid.PermissionDenied, match="look up"):
            client.call("Replica.Scan", {"from": 2})
        with pytest.raises(AssertionError, match="no access rule allows status"):
            gridctl("call", "Replica.Scan", "--payload", '{"from": 2}', "--remote", node.name)
        until(lambda: "names Replica.Scan" in caplog.text)
        assert "names Queue" not in caplog.text and "call Queue.Forget, requested by" in caplog.text


def test_a_server_without_a_listing_is_called_by_name(member, monkeypatch):
    class Sums:
        def Of(self, numbers: Iterable[int]) -> int: ...

    monkeypatch.setattr("grid._schemas._LIST_HANDLERS", 200)  # no server has it
    grid.serve(member, Queue, Counting())
    grid.serve(member, Sums, types.SimpleNamespace(Of=sum))
    with member, grid.Client(member.name) as client:
        assert client.call("Queue.Write", {"from": 2}) == 3
        with pytest.raises(grid.Unimplemented, match="Replica.Scan"):
            client.call("Replica.Scan", {"from": 2})  # has the id of Queue.Write
        with client.stream("Queue.Follow") as endless:
            assert next(endless) == 0
        with client.stream("Sums.Of") as upload:
            upload.write(7)
            assert upload.finish() == 7


def test_a_stream_by_name_passes_a_server_that_withholds_its_listing(tmp_path):
    (rules := tmp_path / "rules").write_text("allow * call\n")
    with contextlib.ExitStack() as stack:
        nodes = [grid.Node(local=free_address(), directory="none", access_rules=file) for file in (rules, None)]
        for node in nodes:
            node.handle(grid.Handler(2, "stock.list"))(lambda _: (yield 1))
            stack.enter_context(node)
        client = stack.enter_context(grid.Client([node.name for node in nodes]))
        assert [list(client.stream("stock.list")) for _ in range(20)] == [[1]] * 20


def test_an_upload_of_attachments_by_name_has_input(in_cpp):
    with grid.Client(in_cpp[0]) as client, client.stream("Chunks.Upload", {"id": "named"}) as upload:
        upload.write(grid.Attached(None, b"abc"))
        assert upload.finish() == 3


def test_a_caller_sends_no_incomplete_record(in_cpp, stubs):
    with grid.Node(members=[in_cpp[0]], start_timeout=LIMIT) as node:
        home = grid.remote(stubs.Directory, node.actor("fs/dir/checked"))
        for chunks in None, [{"id": "a", "sise": 1}], [{"id": "a", "size": None}]:
            with pytest.raises((TypeError, grid.InvalidArgument), match="chunks"):
                home.Create("a", chunks)
        assert home.List() == {}


class Counted(TypedDict):
    count: int


class Wrapped(NamedTuple):
    record: Counted


# The server takes any value, as C++ takes a nil element, a short tuple or a struct with a missing field.
@pytest.mark.parametrize("kind, right, wrong", [
    (list[int], [1, 2], [1, None]),
    (dict[str, float], {"a": 1.5}, {"a": None}),
    (tuple[int, int], (1, 2), (1,)),
    (tuple[int, int] | None, None, (1, 2, 3)),
    (Wrapped, Wrapped({"count": 3}), Wrapped({"cuont": 3})),
])
def test_a_caller_sends_no_value_with_a_wrong_part(member, kind, right, wrong):
    class Sink:
        def Put(self, value: kind) -> None: ...

    @grid.named("Sink")
    class AnySink:
        def Put(self, value: object) -> None: ...

    received = []
    grid.serve(member, AnySink, types.SimpleNamespace(Put=received.append))
    with member, grid.Client(member.name) as client:
        grid.remote(Sink, client).Put(right)
        with pytest.raises((TypeError, grid.InvalidArgument), match="value"):
            grid.remote(Sink, client).Put(wrong)
    assert len(received) == 1


@pytest.mark.parametrize("is_async", [False, True])
def test_an_upload_fails_if_its_function_is_a_hidden_generator(member, is_async):
    class Reading:
        def Put(self, rows: Iterable[int]) -> None: ...

    def put(rows):
        yield from rows

    async def put_async(rows):
        return put(rows)

    grid.serve(member, Reading, types.SimpleNamespace(Put=put_async if is_async else lambda rows: put(rows)))
    with member, grid.Client(member.name) as client, pytest.raises(grid.Error, match="can't be a generator"):
        grid.remote(Reading, client).Put([1])


def test_an_implementation_keeps_the_order_of_its_parameters(member):
    class Numbers:
        def Subtract(self, a: int, b: int) -> int: ...

    class Swapped(grid.Actor):
        def Subtract(self, b, a):
            return a - b

    with pytest.raises(TypeError, match="Numbers.Subtract .* order a, b"):
        grid.serve(member, Numbers, types.SimpleNamespace(Subtract=lambda b, a: a - b))
    with pytest.raises(TypeError, match="Numbers.Subtract .* order a, b"):
        grid.implements(Numbers)(Swapped)
    grid.serve(member, Numbers, types.SimpleNamespace(Subtract=lambda x, y: x - y))


Row = TypeVar("Row")


def test_mistakes_in_a_class_are_named(member):
    class Table(Generic[Row]):
        def Put(self, row: Row) -> None: ...

    class Untyped:
        def Put(self, row) -> None: ...

    class EarlyStream:
        def Put(self, rows: Iterable[int], key: str) -> None: ...

    class Reading:
        def Put(self, rows: Iterable[int]) -> None: ...

    class Streaming:
        def Rows(self) -> AsyncIterator[int]: ...

    for interface, text in (Table, "generic"), (Untyped, "'row'"), (EarlyStream, "'rows'"):
        with pytest.raises(TypeError, match=text):
            grid.remote(interface, member.group())
    with pytest.raises(TypeError, match="does not implement Write"):
        grid.serve(member, Queue, Queue())
    with pytest.raises(TypeError, match="does not implement Write"):
        grid.serve(member, type("Wider", (Queue,), {"Write": Changes.Created}), Queue())
    with pytest.raises(TypeError, match="generator"):
        grid.serve(member, Reading, types.SimpleNamespace(Put=lambda rows: (yield)))
    with pytest.raises(TypeError, match="Streaming.Rows"):
        grid.implements(Streaming)(type("Actor", (grid.Actor,), {}))


def test_the_examples_of_the_manual():
    address = free_address()
    interface, service, caller = (blocks("grid/docs/python.md", fence, address)
                                  for fence in ("interface", "service", "caller"))
    with script(interface + service):
        with grid.Node(members=[address], start_timeout=LIMIT) as node:
            until(lambda: node.names("sys/member"))
        with script(interface + caller) as client:
            status, output = client.result()
            assert status == 0, output
