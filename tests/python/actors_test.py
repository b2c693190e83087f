"""Actors of both languages, and topics."""
import asyncio
import queue
import threading
import time

import pytest

import grid
from programs import BIN, LIMIT, Program, free_address, gridctl, gridnode, until


class Counter(grid.Actor):
    def on_start(self):
        self.count = int(self.parameters.get("from", 0))

    @grid.on("add")
    async def add(self, by):
        count = self.count
        await asyncio.sleep(0)
        self.count = count + by
        return self.count

    @grid.on("who")
    def who(self, _):
        return [self.name, grid.context().caller]

    @grid.on("refuse")
    def refuse(self, _):
        raise grid.Unimplemented("by the handler")

    @grid.on("quit")
    def quit(self, _):
        self.stop()


def test_actors_of_a_cpp_member(cluster, server):
    assert cluster.start_actor("demo/counter/a", {"from": "5"}) == server
    asyncio.run(cluster.aio.start_actor("demo/counter/b"))
    assert cluster.names("demo/counter") == {"demo/counter/a": server, "demo/counter/b": server}
    cluster.actor("demo/counter/a", policy="attempts=1").send("demo.message", 2)
    counters = cluster.actors("demo/counter")
    assert counters.gather("demo.message", 0) == {"demo/counter/a": 7, "demo/counter/b": 0}
    assert {counters.call("demo.message", 0) for _ in range(20)} == {7, 0}
    assert len({cluster.actors("demo/counter", key="ada").call("demo.message", 0) for _ in range(20)}) == 1
    failures = asyncio.run(counters.aio.gather("demo.message", "x"))
    assert [type(error) for error in failures.values()] == [grid.InvalidArgument] * 2
    cluster.stop_actor("demo/counter/a")
    with pytest.raises(grid.NotFound):
        cluster.stop_actor("demo/counter/a")


def test_the_declared_messages_of_a_cpp_kind_are_checked():
    address = free_address()
    with Program(BIN / "example_http_inventory", address), grid.Node(members=[address], start_timeout=LIMIT) as node:
        cart = node.actor("shop/cart/7")
        assert cart.call(grid.Handler(name="cart.add"), {"count": 3}) == 3
        with pytest.raises(grid.InvalidArgument, match="cuont") as raised:
            cart.call("cart.add", {"cuont": 3})
        assert raised.value.delivery == "not-sent"


def test_a_timeout_ends_a_message(cluster):
    cluster.start_actor("demo/sleeper/a")
    with pytest.raises(grid.DeadlineExceeded):
        cluster.actor("demo/sleeper/a").call("demo.message", 3_600_000, timeout=0.1)


def test_wrong_arguments_are_named(cluster):
    for error, named, attempt in [
            (TypeError, "name", lambda: cluster.actor(7).call("demo.message")),
            (TypeError, "key", lambda: cluster.actors("a/b", key=7).call("demo.message")),
            (TypeError, "message", lambda: cluster.actor("a/b/c").call(7)),
            (ValueError, "message", lambda: cluster.actor("a/b/c").call("x" * 256)),
            (TypeError, "attachment", lambda: cluster.actor("a/b/c").call("demo", grid.Attached(1, b"x"))),
            (TypeError, "parameters", lambda: cluster.start_actor("a/b/c", {"n": 1})),
            (TypeError, "topic", lambda: cluster.subscribe(None)),
            (grid.InvalidArgument, "policy", lambda: cluster.actor("a/b/c", policy="x").call("demo.message")),
            (grid.InvalidArgument, "placement", lambda: cluster.start_actor("a/b/c", placement="x")),
            (grid.InvalidArgument, "a b", lambda: cluster.names("a b")),
            (grid.InvalidArgument, "a b", lambda: cluster.subscribe("a b/c"))]:
        with pytest.raises(error, match=named):
            attempt()


def test_a_node_without_a_directory_has_no_names(server):
    with pytest.raises(grid.FailedPrecondition, match="directory"):
        grid.Node(members=[server], directory="none").names()


def test_an_actor_handles_one_message_at_a_time_and_keeps_its_state(member):
    async def add_all():
        return await asyncio.gather(*(counter.aio.call("add", 1) for _ in range(50)))

    member.host("a/counter", Counter)
    counter = member.actor("a/counter/1")
    assert sorted(asyncio.run(add_all())) == list(range(1, 51))
    with pytest.raises(grid.Internal, match="TypeError"):
        counter.call("add", "x")
    assert counter.call("add", 0) == 50
    assert counter.call("who") == ["a/counter/1", member.name]
    counter.send("quit")
    until(lambda: not member.names("a/counter"))


def test_unusual_members_of_an_actors_class(member):
    class Settings(dict):
        __getattr__ = dict.__getitem__

    class Unusual(grid.Actor):
        settings = Settings()

        @staticmethod
        @grid.on("echo")
        def echo(value):
            return value

        @grid.on("attach")
        def attach(self, value):
            return grid.Attached(value, b"data")

    with pytest.raises(ValueError, match="activation"):
        member.host("a/unusual", Unusual, activation=None)
    with pytest.raises(TypeError, match="method"):
        grid.on("echo")(7)
    member.host("a/unusual", Unusual)
    assert member.actor("a/unusual/1").call("echo", 1) == 1
    with pytest.raises(grid.Internal, match="attachment"):
        member.actor("a/unusual/1").call("attach")


def test_only_a_message_without_a_handler_is_rejected(member):
    member.host("a/counter", Counter)
    for message, delivery in ("other", "rejected"), ("refuse", "executed"):
        with pytest.raises(grid.Unimplemented) as raised:
            member.actor("a/counter/1").call(message)
        assert raised.value.delivery == delivery


def test_activations(member):
    member.host("a/explicit", Counter, activation="explicit")
    member.host("a/kept", Counter, activation=2)
    with pytest.raises(ValueError, match="activation"):
        member.host("a/other", Counter, activation="lazy")
    until(lambda: sorted(member.names("a")) == ["a/kept/0", "a/kept/1"])
    with pytest.raises(grid.NotFound):
        member.actor("a/explicit/1").call("add", 1)
    with pytest.raises(grid.Internal, match="ValueError"):
        member.start_actor("a/explicit/1", {"from": "x"})
    with pytest.raises(grid.FailedPrecondition, match="before"):
        member.host("a/late", Counter)


def test_timers_subscriptions_and_the_stop_hook(member):
    events, actors = queue.SimpleQueue(), []

    class Watcher(grid.Actor):
        def on_start(self):
            actors.append(self)
            self.subscribe("news/*")

        @grid.on("news")
        def news(self, text):
            self.every(0.01, lambda: events.put(text))

        def on_stop(self):
            self.node.names()
            events.put("stopped")

    member.host("a/watcher", Watcher)
    member.start_actor("a/watcher/1")
    with pytest.raises(grid.FailedPrecondition, match="running handler"):
        actors[0].stop()
    member.publish("news/today", "news", "tick")
    assert [events.get(timeout=LIMIT) for _ in range(3)] == ["tick"] * 3
    member.close()
    until(lambda: events.get_nowait() == "stopped")


def test_a_handler_may_outlast_its_member():
    began, release, ended = threading.Event(), threading.Event(), threading.Event()

    class Stuck(grid.Actor):
        @grid.on("hang")
        def hang(self, _):
            began.set()
            release.wait(LIMIT)
            ended.set()

    node = grid.Node(local=free_address(), directory="local", drain_timeout=0.1)
    node.host("a/stuck", Stuck)
    node.actor("a/stuck/1", policy="ack=delivered").send("hang")
    assert began.wait(LIMIT)
    with pytest.raises(grid.DeadlineExceeded, match="did not stop"):
        node.close()
    release.set()
    assert ended.wait(LIMIT)


def test_python_and_cpp_members_form_one_cluster():
    python, cpp = free_address(), free_address()
    node = grid.Node(local=python, members=[cpp], directory=f"hosted:{cpp}", start_timeout=LIMIT)
    node.host("a/counter", Counter)
    with gridnode(cpp, "--peer", python, "--directory", f"hosted:{cpp}", "--start-timeout", "0s"), node:
        assert node.start_actor("a/counter/1") == python
        assert "3" in gridctl("ask", "a/counter/1", "3", "--type", "add", "--remote", cpp, "--timeout", "60s")


def test_a_publication_right_after_subscribe_arrives(cluster):
    for number in range(20):
        cluster.publish(f"shop/t{number}", "order", "before")
        with cluster.subscribe(f"shop/t{number}") as messages:
            cluster.publish(f"shop/t{number}", "order", number)
            assert next(messages) == (f"shop/t{number}", "order", number, 0)


def test_a_member_subscribes_to_a_pattern_with_asyncio(member):
    async def main():
        async with member, member.aio.subscribe("shop/*/orders") as messages:
            await member.aio.publish("shop/eu/orders", grid.Handler[grid.Raw, None](name="raw"), b"\xc1")
            assert await anext(messages) == ("shop/eu/orders", "raw", b"\xc1", 0)

    asyncio.run(main())


def test_a_subscription_does_not_delay_its_members_stop():
    with grid.Node(local=free_address(), directory="local", drain_timeout=3600) as node:
        messages = node.subscribe("a/b")
    with pytest.raises(grid.Error):
        next(messages)


def test_a_late_confirmation_is_dropped(cluster, monkeypatch):
    monkeypatch.setattr("grid._node._CONFIRMATION_SECONDS", 0)
    with cluster.subscribe("shop/late") as messages:
        until(lambda: cluster.names("shop/late"))
        first = queue.SimpleQueue()
        threading.Thread(target=lambda: first.put(next(messages)), daemon=True).start()
        until(lambda: cluster.publish("shop/late", "order", time.time()) or not first.empty())
        assert first.get().type == "order"
