"""Ordinary programs with unusual buffers, tasks, base classes or declared types."""
import asyncio
import dataclasses
import logging
import pickle
import sys
import threading
import time
from collections.abc import AsyncIterator, Iterator
from typing import Any, Literal, TypedDict

import msgpack  # type: ignore
import pytest

import grid
from grid._values import Form
from programs import LIMIT, Program, free_address, script, until


def test_a_task_that_a_handler_leaves_has_no_deadline(member: grid.Node) -> None:
    tasks = []

    @member.handle(grid.Handler(1))
    async def submit(_: None) -> None:
        tasks.append(asyncio.ensure_future(client.aio.call(grid.Handler(2))))

    @member.handle(grid.Handler(2))
    async def slow(_: None) -> None:
        await asyncio.sleep(1.5)

    with member, grid.Client(member.name) as client:
        client.call(grid.Handler(1), timeout=1)
        until(tasks[0].done)
        assert tasks[0].result() is None


def test_an_async_handler_may_reuse_its_buffer(member: grid.Node) -> None:
    read, buffer = grid.Handler[int, grid.Raw](1), bytearray(1)

    @member.handle(read)
    async def fill(number: int) -> bytearray:
        buffer[0] = number
        return buffer

    async def read_all() -> list[bytes]:
        return await asyncio.gather(*(client.aio.call(read, number) for number in range(200)))

    with member, grid.Client(member.name) as client:
        assert b"".join(asyncio.run(read_all())) == bytes(range(200))


def test_a_late_handler_leaves_a_stream_of_the_program_open(member: grid.Node) -> None:
    log, ended = grid.Handler[None, int](1, input=int), threading.Event()

    @member.handle(log)
    def count(_: None, lines: Iterator[int]) -> Iterator[int]:
        yield sum(lines)

    @member.handle(grid.Handler(2))
    def late(_: None) -> None:
        try:
            time.sleep(1.1)
            for _line in range(100):
                audit.write(1)
        finally:
            ended.set()

    with member, grid.Client(member.name) as client, client.stream(log) as audit:
        with pytest.raises(grid.DeadlineExceeded):
            client.call(grid.Handler(2), timeout=1)
        assert ended.wait(LIMIT) and audit.finish() == 100


def test_a_slow_async_generator_lets_other_tasks_run(member: grid.Node) -> None:
    @member.handle(grid.Handler(1))
    async def compute(_: None) -> AsyncIterator[list[int]]:
        turns: list[int] = []
        for number in range(3):
            asyncio.get_running_loop().call_soon(turns.append, number)
            time.sleep(0.02)
            yield turns

    with member, grid.Client(member.name) as client:
        assert list(client.stream(grid.Handler(1))) == [[], [0], [0, 1]]


def test_a_mixin_and_a_dataclass_keep_their_names() -> None:
    class Stored:
        def save(self) -> str:
            return "own"

    class Cart(grid.Actor, Stored):  # type: ignore[misc]
        pass

    @dataclasses.dataclass
    class Truck(grid.Actor):
        load: float  # type: ignore[assignment]
        route: str

    cart: Any = Cart()
    assert cart.save() == "own" and Truck(1, "a").load == 1


def test_a_mixin_keeps_its_property() -> None:
    class Vehicle:
        kilograms = 0
        load = property(lambda self: self.kilograms, lambda self, value: setattr(self, "kilograms", value))

    class Truck(grid.Actor, Vehicle):  # type: ignore[misc]
        pass

    truck: Any = Truck()
    truck.load = 5
    assert truck.kilograms == 5


@pytest.mark.parametrize("awaits", [False, True])
def test_a_stop_hook_may_publish_to_its_own_topic(member: grid.Node, awaits: bool) -> None:
    ended = []

    class Plain(grid.Actor):
        def on_start(self) -> None:
            self.subscribe("chat/room")

        def on_stop(self) -> Any:
            ended.append(self.node.publish("chat/room", "line", "bye"))

    class Async(Plain):
        async def on_stop(self) -> None:
            ended.append(await self.node.aio.publish("chat/room", "line", "bye"))

    member.host("a/user", Async if awaits else Plain)
    member.start_actor("a/user/1")
    member.close()
    assert ended == [None]


def test_queued_messages_share_a_failed_start() -> None:
    async def call_all() -> list[Any]:
        calls = (node.actor("a/b/1").aio.call("c") for _ in range(1000))
        return await asyncio.wait_for(asyncio.gather(*calls, return_exceptions=True), LIMIT)

    node = grid.Node(members=[free_address()], start_timeout=0.2)
    assert all(isinstance(result, grid.Error) for result in asyncio.run(call_all()))


def test_the_exit_waits_for_the_executor() -> None:
    with script("""
            import asyncio, time
            node = grid.Node(local=sys.argv[1], directory="local")

            @node.handle(grid.Handler(1))
            async def report(_):
                asyncio.get_running_loop().run_in_executor(None, lambda: (time.sleep(1), print("written")))

            with node, grid.Client(sys.argv[1]) as client:
                client.call(grid.Handler(1))""", free_address()) as program:
        assert program.result() == (0, "written\n")


def test_the_executor_finishes_before_the_members_stop_at_exit() -> None:
    with script("""
            import asyncio, threading
            node = grid.Node(local=sys.argv[1], directory="local")

            class Log(grid.Actor):
                @grid.on("add")
                def add(self, line):
                    print(line)

            def report():
                threading.Event().wait(1)
                node.actor("a/log/1").call("add", "stored")

            @node.handle(grid.Handler(1))
            async def submit(_):
                asyncio.get_running_loop().run_in_executor(None, report)

            node.host("a/log", Log)
            node.start_actor("a/log/1")
            with grid.Client(sys.argv[1]) as client:
                client.call(grid.Handler(1))""", free_address()) as program:
        assert program.result() == (0, "stored\n")


def test_a_used_handler_can_be_pickled(member: grid.Node) -> None:
    echo = grid.Handler[list[int], list[int]](1)
    member.handle(echo)(lambda numbers: numbers)
    copy = pickle.loads(pickle.dumps(echo))
    with member, grid.Client(member.name) as client:
        assert client.call(copy, [1]) == [1]
        with pytest.raises(grid.InvalidArgument):
            client.call(copy, ["1"])


def test_a_task_factory_need_not_take_a_context(member: grid.Node) -> None:
    @member.handle(grid.Handler(1))
    async def metadata(_: None) -> object:
        return grid.context().metadata

    async def main() -> object:
        asyncio.get_running_loop().set_task_factory(lambda loop, coroutine: asyncio.Task(coroutine, loop=loop))
        async with member, grid.Client(member.name) as client:
            return await client.aio.call(grid.Handler(1), metadata={"a": "1"})

    assert asyncio.run(main()) == {"a": "1"}


def test_a_log_filter_sees_the_context_of_a_failed_handler(member: grid.Node, monkeypatch: pytest.MonkeyPatch) -> None:
    seen = []
    monkeypatch.setattr(logging.getLogger("grid"), "filters",
                        [lambda record: record.exc_info and seen.append(grid.context().metadata)])
    member.handle(grid.Handler(1))(lambda _: 1 / 0)
    with member, grid.Client(member.name) as client, pytest.raises(grid.Internal):
        client.call(grid.Handler(1), metadata={"request": "7"})
    assert seen == [{"request": "7"}]


def test_a_thread_may_import_the_package_after_the_main_thread_has_ended() -> None:
    with Program(sys.executable, "-c", """if True:
            import sys, threading

            def report():
                threading.main_thread().join()
                import grid
                with grid.Node(local=sys.argv[1], directory="local") as node, grid.Client(node.name) as client:
                    node.handle(grid.Handler(1))(lambda number: number)
                    print(client.call(grid.Handler(1), 7))

            threading.Thread(target=report).start()""", free_address()) as program:
        assert program.result() == (0, "7\n") or sys.version_info[:2] == (3, 12)  # which starts no thread then


def test_a_late_handler_still_reads_its_subscription(member: grid.Node) -> None:
    heard, subscribed = [], threading.Event()

    @member.handle(grid.Handler(1))
    def record(_: None) -> None:
        with member.subscribe("news/all") as messages:
            subscribed.set()
            time.sleep(1.1)
            try:
                heard.append(next(messages).value)
            except grid.Error as error:
                heard.append(error)

    with member, grid.Client(member.name) as client:
        with pytest.raises(grid.DeadlineExceeded):
            client.call(grid.Handler(1), timeout=1)
        assert subscribed.wait(LIMIT)
        member.publish("news/all", "line", 7)
        assert until(lambda: heard) == [7]


def test_a_call_needs_no_poll(member: grid.Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr("select.poll")  # as eventlet does
    assert member.names("a") == {}


class Sum(TypedDict):
    left: "Sum | Product | int"
    operator: Literal["+"]


class Product(TypedDict):
    left: "Sum | Product | int"
    operator: Literal["*"]


def product(depth: int) -> Any:
    return {"left": product(depth - 1), "operator": "*"} if depth else 1


@pytest.mark.parametrize("kind, value", [
    (msgpack.ExtType, msgpack.ExtType(5, b"x")), (tuple[str, *tuple[int, ...]], ("a", 1, 2)),  # type: ignore
    (Product, product(40)), (Product, product(300))])
def test_a_right_declaration_passes(kind: Any, value: object) -> None:
    assert Form(kind).decode(Form(kind).encode(value)) == value
