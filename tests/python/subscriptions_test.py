"""Node.subscribe."""
import asyncio
import itertools
import pathlib
from concurrent.futures import ThreadPoolExecutor

import pytest

import grid
from programs import LIMIT, free_address, gridctl, until

BLOCK = grid.Handler[grid.Raw, None](name="block")
MEBIBYTE = bytes(1 << 20)


def test_a_burst_arrives_whole(cluster: grid.Node) -> None:
    with cluster.subscribe("bursts/small") as messages:
        for number in range(3000):
            cluster.publish("bursts/small", "item", [number, "x" * 1000])
        for number in range(3000):
            assert next(messages).value[0] == number


@pytest.mark.parametrize("reads", [True, False])
def test_publishers_wait_until_the_reader_reads_or_leaves(cluster: grid.Node, reads: bool) -> None:
    sent = []

    def publish() -> None:
        for number in range(150):
            cluster.publish("bursts/large", "item", [number, MEBIBYTE])
            sent.append(number)

    with ThreadPoolExecutor(1) as pool:
        with cluster.subscribe("bursts/large") as messages:
            publisher = pool.submit(publish)
            until(lambda: len(sent) >= 60)
            with pytest.raises(TimeoutError):
                publisher.result(2)
            if reads:
                assert [message.value[0] for message in itertools.islice(messages, 150)] == list(range(150))
        publisher.result(LIMIT)


def test_a_lossy_reader_delays_no_publisher(cluster: grid.Node) -> None:
    with cluster.subscribe("bursts/lossy", lossy=True) as messages:
        for number in range(150):
            cluster.publish("bursts/lossy", "item", [number, MEBIBYTE])
        read = missed = 0
        while read + missed < 150:
            read, missed = read + 1, missed + next(messages).missed
        assert missed > 0 and read + missed == 150


def test_a_reader_learns_of_a_gap_in_order(tmp_path: pathlib.Path) -> None:
    address, members, operators = free_address(), tmp_path / "members", tmp_path / "operators"
    members.write_text("the-token-of-the-members")
    operators.write_text("the-token-of-the-operators")
    seen: list[object] = []
    with grid.Node(local=address, directory="hosted", token_file=members, operator_token_file=operators,
                   start_timeout=LIMIT) as node:
        def on_gap() -> None:
            seen.append("gap")
            node.publish("gaps/all", "item", "after")

        with node.subscribe("gaps/all", on_gap=on_gap) as messages:
            node.publish("gaps/all", "item", "before")
            # A flush ends the member's lease.
            gridctl("flush", "--confirm", "--remote", address, "--token-file", operators, "--timeout", "60s")
            for message in itertools.islice(messages, 2):
                seen.append(message.value)
        with pytest.raises(TypeError, match="on_gap"):
            node.subscribe("gaps/all", on_gap=1)  # type: ignore[arg-type]
    assert seen == ["before", "gap", "after"]


def test_a_definition_decides_the_format(cluster: grid.Node) -> None:
    blocks = [b"7", b"", b"\xc0", b"\xff\xfe"]
    with cluster.subscribe("formats/all", BLOCK, grid.Handler[int, None](name="count")) as messages:
        for block in blocks:
            cluster.publish("formats/all", BLOCK, block)
        cluster.publish("formats/all", grid.Handler[grid.Raw, None](name="count"), b"\xc1")
        cluster.publish("formats/all", "other", "text")
        assert [next(messages).value for _ in blocks] == blocks
        with pytest.raises(grid.InvalidArgument):
            next(messages)
        assert next(messages) == ("formats/all", "other", "text", 0)
    with pytest.raises(TypeError, match="grid.Handler"):
        cluster.subscribe("formats/all", "block")  # type: ignore[arg-type]


def test_a_value_that_would_take_far_more_memory_than_its_size_stays_bytes(cluster: grid.Node) -> None:
    maps = b"\xdd" + (12_000_000).to_bytes(4, "big") + b"\x80" * 12_000_000
    with cluster.subscribe("dense/all") as messages:
        cluster.publish("dense/all", BLOCK, maps)
        assert type(next(messages).value) is bytes


def test_only_publications_of_hooks_are_marked_as_such(member: grid.Node, monkeypatch: pytest.MonkeyPatch) -> None:
    marked, publish = {}, grid._native.publish

    def record(reply, node, topic, message, body, epoch):
        marked[message] = epoch > 0
        return publish(reply, node, topic, message, body, epoch)

    class User(grid.Actor):
        async def on_start(self):
            await self.node.aio.publish("room", "start")
            self.task = asyncio.create_task(self.node.aio.publish("room", "task"))

        @grid.on("say")
        async def say(self, _):
            await self.task
            await self.node.aio.publish("room", "handler")

        def on_stop(self):
            self.node.publish("room", "stop")

    monkeypatch.setattr(grid._native, "publish", record)
    member.host("a/user", User)
    with member:
        member.actor("a/user/1").call("say")
    assert marked == {"start": True, "task": False, "handler": False, "stop": True}


def test_an_actor_registers_its_subscriptions_together(etcd: str) -> None:
    """Each confirmation takes at least 100 ms on etcd, so subscriptions in turn would show one count after another."""
    class Ticker(grid.Actor):
        def on_start(self) -> None:
            for number in range(50):
                self.subscribe(f"prices/of/{number}")

    node, counts = grid.Node(local=free_address(), directory=etcd, etcd_prefix="together/"), set()
    node.host("market/ticker", Ticker)
    with node, ThreadPoolExecutor() as pool:
        started = pool.submit(node.start_actor, "market/ticker/1")
        until(lambda: counts.add(len(node.names("prices/of"))) or 50 in counts)
        started.result()
    assert len(counts) < 25
