"""The calls, messages and streams of a handler, and the order of messages."""
import asyncio
import time
from collections.abc import AsyncIterator, Iterator
from typing import Any

import pytest

import grid
from grid import _native
from programs import LIMIT, free_address, gridctl, until

TWO_WAY = grid.Handler[None, int](4, input=int)
SHORT = 1.0


class Log(grid.Actor):
    def on_start(self) -> None:
        self.lines: list[object] = []

    @grid.on("append")
    @grid.on("add")
    def append(self, line: object) -> None:
        self.lines.append(line)

    @grid.on("read")
    def read(self, _: None) -> object:
        return self.lines

    @grid.on("metadata")
    def metadata(self, _: None) -> object:
        return grid.context().metadata


def test_only_calls_through_the_own_node_inherit_the_metadata(member: grid.Node) -> None:
    call = grid.Handler(3, "call")

    @member.handle(grid.Handler(1, "own"))
    def own(_: None) -> object:
        grid.context().metadata["user"] = object()  # no text, so it stays here
        return [member.group().call(call, metadata={"b": "own"}), member.actor("a/log/1").call("metadata")]

    @member.handle(grid.Handler(4, "other"))
    def other(_: None) -> object:
        return [client.call(call), next(client.stream("stream")), client.group().call(call),
                cluster.group().call(call), cluster.actor("a/log/1").call("metadata")]

    @member.handle(grid.Handler(5, "passed"))
    def passed(_: None) -> object:
        metadata = grid.context().metadata
        return [client.call(call, metadata=metadata), cluster.actor("a/log/1").call("metadata", metadata=metadata)]

    @member.handle(grid.Handler(2, "stream"))
    def stream(_: None) -> Iterator[object]:
        yield grid.context().metadata

    member.handle(call)(lambda _: grid.context().metadata)
    member.host("a/log", Log)
    with member, grid.Client(member.name) as client, grid.Node(members=[member.name]) as cluster:
        given = {"a": "1", "b": "2"}
        assert client.call("own", metadata=given) == [{"a": "1", "b": "own"}, given]
        assert client.call("other", metadata=given) == [{}] * 5
        assert client.call("passed", metadata=given) == [given] * 2
        assert client.call("call") == {}


def test_a_task_that_outlives_its_handler_inherits_no_metadata_and_no_trace(member: grid.Node) -> None:
    orders: asyncio.Queue[asyncio.Future[object]] = asyncio.Queue()
    tasks, seen, write = [], [], grid.Handler(2, "write")

    async def write_orders() -> None:
        while True:
            written = await orders.get()
            written.set_result(await member.group().aio.call(write))

    @member.handle(grid.Handler(1, "order"))
    async def order(_: None) -> int:
        if not tasks:
            tasks.append(asyncio.create_task(write_orders()))
        orders.put_nowait(written := asyncio.get_running_loop().create_future())
        await written
        return 1

    member.handle(write)(lambda _: seen.append((grid.context().metadata, grid.context()._trace)))
    with member, grid.Client(member.name) as client:
        parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
        gridctl("call", "--remote", member.name, "order", "--traceparent", parent, "--metadata", "tenant=ann")
        client.call("order", metadata={"tenant": "bob"})
        assert seen == [({"tenant": "ann"}, parent), ({}, "")]
        tasks[0].get_loop().call_soon_threadsafe(tasks[0].cancel)


def test_a_stream_and_its_reader_outlive_the_deadline_of_their_handler(member: grid.Node, client: grid.Client) -> None:
    kept: list[Any] = []

    @member.handle(grid.Handler(1))
    async def begin(_: None) -> None:
        stream = await client.aio.stream(TWO_WAY).__aenter__()
        kept[:] = stream, asyncio.ensure_future(anext(stream))
        await asyncio.sleep(0)  # the read begins under this handler's deadline

    @member.handle(grid.Handler(2))
    async def resume(_: None) -> object:
        await kept[0].write(7)
        return await kept[1]

    with member, grid.Client(member.name) as caller:
        caller.call(grid.Handler(1))
        caller.call(grid.Handler(1), timeout=SHORT)
        deadline = time.monotonic() + SHORT
        until(lambda: time.monotonic() > deadline + 0.1)
        assert caller.call(grid.Handler(2)) == 7


@pytest.mark.parametrize("use", ["read silence", "read a flood", "write"])
def test_a_stream_releases_its_handler_at_the_deadline(member: grid.Node, use: str) -> None:
    errors = []

    @member.handle(grid.Handler(1, input=bytes))
    async def other(floods: bool, _: object) -> AsyncIterator[int]:
        while floods:
            yield 1
        await asyncio.Future()

    @member.handle(grid.Handler(2))
    def user(_: None) -> None:
        try:
            with client.stream(grid.Handler(1, input=bytes), use == "read a flood") as stream:
                while True:
                    stream.write(bytes(1000)) if use == "write" else next(stream)
        except grid.Error as error:
            errors.append(type(error))
            raise

    with member, grid.Client(member.name) as client:
        with pytest.raises(grid.DeadlineExceeded):
            client.call(grid.Handler(2), timeout=SHORT)
        assert until(lambda: errors) == [grid.DeadlineExceeded]


def test_small_writes_do_not_wait_for_the_io_thread(client: grid.Client, monkeypatch: pytest.MonkeyPatch) -> None:
    waits, write = [], _native.write
    monkeypatch.setattr(_native, "write", lambda *arguments: (waits.append(1), write(*arguments))[1])  # type: ignore
    with client.stream(TWO_WAY) as stream:
        for number in range(500):
            stream.write(number)
            assert next(stream) == number
    assert 0 < len(waits) < 100


def test_the_first_messages_of_their_types_are_not_overtaken() -> None:
    async def write(log: grid.Recipients) -> None:
        sending = []
        for number in range(300):
            message: Any = ["append", grid.Handler(name="add"), "add"][number // 2 % 3]
            sending.append(asyncio.create_task(log.aio.send(message, number)))
            await asyncio.sleep(0)
        await asyncio.gather(*sending)

    member = grid.Node(local=free_address(), members=[])
    member.host("a/log", Log)
    with member:
        for name in "a/log/1", "a/log/2", "a/log/3":
            with grid.Node(members=[member.name], start_timeout=LIMIT) as cluster:
                asyncio.run(write(cluster.actor(name)))
                assert cluster.actor(name).call("read") == list(range(300))


def test_a_blocking_message_does_not_wait_for_a_task_of_its_thread(member: grid.Node) -> None:
    async def main(log: grid.Recipients) -> None:
        first = asyncio.create_task(log.aio.send("append", 1))
        await asyncio.sleep(0)
        log.send("append", 2)
        await first

    member.host("a/log", Log)
    with member:
        asyncio.run(main(member.actor("a/log/1")))
        assert sorted(member.actor("a/log/1").call("read")) == [1, 2]


def test_nested_calls_carry_the_trace_on(member: grid.Node) -> None:
    traced, upload = grid.Handler[None, str](3, "call"), grid.Handler[None, str](2, "stream", input=int)
    seen: list[object] = []

    def trace(*_: object) -> str:
        return grid.context()._trace

    class Relay(grid.Actor):
        @grid.on("relay")
        async def relay(self, _: None) -> str:
            return await client.aio.call(traced)

    @member.handle(upload)
    def stream(_: None, numbers: Iterator[int]) -> Iterator[str]:
        yield trace(*numbers)

    @member.handle(grid.Handler(1, "outer"))
    def outer(_: None) -> int:
        group = member.group()
        seen[:] = (client.call(traced), client.call("call", metadata={"a": "1"}), client.stream(upload).finish(),
                   member.actor("a/relay/1").call("relay"), group.call(traced), *group.gather(traced).values(),
                   *group.quorum(traced, count=1).values(), *group.upload(upload, count=1).finish().values())
        return 1

    member.handle(traced)(trace)
    member.host("a/relay", Relay)
    with member, grid.Client(member.name) as client:
        parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
        gridctl("call", "--remote", member.name, "outer", "--traceparent", parent, "--tracestate", "a=1,b=2")
        assert seen == [parent + "a=1,b=2"] * 8
        client.call("outer")
        assert seen == [""] * 8
