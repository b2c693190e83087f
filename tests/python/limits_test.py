"""The times for an actor's start and stop, the number of a handler's calls, and the copies of a call."""
import asyncio
import contextlib
import logging
import resource
import threading
import time
from collections.abc import Iterator

import pytest

import grid
from programs import LIMIT, free_address, until


class Endless(grid.Actor):
    async def on_stop(self) -> None:
        await asyncio.Event().wait()


class Late(grid.Actor):
    def on_start(self) -> None:
        time.sleep(float(self.parameters.get("start", 0)))

    def on_stop(self) -> None:
        time.sleep(0.2)


@pytest.mark.parametrize("placement", ["spread", "isolated(spread)"])
def test_a_stop_hook_that_is_cut_short_fails_the_stop(member: grid.Node, placement: str) -> None:
    member.host("a/hasty", Endless, placement=placement, start_timeout=LIMIT, stop_timeout=0.05)
    member.host("a/patient", Endless, placement=placement, start_timeout=LIMIT, stop_timeout=LIMIT)
    with member:
        for name, limit, reason in ("a/hasty/1", LIMIT, "stop_timeout is 50 ms"), ("a/patient/1", 0.1, "is 100 ms"):
            member.start_actor(name)
            with pytest.raises(grid.DataLoss, match=f"{name}.*{reason}"):
                member.stop_actor(name, limit=limit)
        assert not member.names("a")
        member.start_actor("a/hasty/2")
        with pytest.raises(grid.DataLoss, match="a/hasty/2.*stop_timeout is 50 ms"):
            member.close()


class Busy(grid.Actor):
    @grid.on("work")
    async def work(self, _: None) -> None:
        await asyncio.Event().wait()


@pytest.mark.parametrize("placement", ["spread", "isolated(spread)"])
def test_the_kill_of_an_actor_without_a_stop_hook_blames_none(member: grid.Node, placement: str) -> None:
    member.host("a/busy", Busy, placement=placement, start_timeout=LIMIT)
    with member:
        member.start_actor("a/busy/1")
        with pytest.raises(grid.DeadlineExceeded):
            member.actor("a/busy/1").call("work", timeout=0.2)
        with pytest.raises(grid.DataLoss, match="a/busy/1 was killed before it had stopped") as raised:
            member.stop_actor("a/busy/1", limit=0.1)
        assert "hook" not in str(raised.value)


def test_a_plain_stop_hook_that_ends_late_does_not_fail_the_stop(member: grid.Node) -> None:
    member.host("a/late", Late, stop_timeout=0.01)
    with member:
        member.start_actor("a/late/1")
        member.stop_actor("a/late/1")


def test_an_isolated_start_has_the_limit_of_its_kind(member: grid.Node) -> None:
    member.host("a/late", Late, placement="isolated(spread)", start_timeout=0.05)
    with pytest.raises(grid.InvalidArgument, match="start_timeout"):
        member.host("a/never", Late, start_timeout=0)
    member.host("a/patient", Late, placement="isolated(spread)", start_timeout=LIMIT)
    with member:
        with pytest.raises(grid.DeadlineExceeded, match="50 ms, the start_timeout"):
            member.start_actor("a/late/1", {"start": str(LIMIT)})
        with pytest.raises(grid.DeadlineExceeded):
            member.start_actor("a/patient/1", {"start": "0.5"}, timeout=0.1)


@pytest.mark.parametrize("max_concurrent, streams", [(None, 256), (1100, 1100)])
def test_a_handler_has_as_many_streams_as_it_may_and_then_warns(member: grid.Node, caplog: pytest.LogCaptureFixture,
                                                                max_concurrent: int | None, streams: int) -> None:
    done = threading.Event()

    @member.handle(grid.Handler(1), max_concurrent=max_concurrent)
    def watch(_: None) -> Iterator[int]:
        yield 1
        done.wait(2 * LIMIT)

    with member, grid.Client(member.name) as client, contextlib.ExitStack() as stack:
        stack.callback(done.set)
        for _ in range(streams):
            assert "max_concurrent" not in caplog.text
            assert next(stack.enter_context(client.stream(grid.Handler(1), timeout=LIMIT))) == 1
        until(lambda: f"has {streams} open streams" in caplog.text)
        assert caplog.records[-1].levelno == logging.WARNING


def test_a_call_to_a_dead_server_copies_its_attachment_once() -> None:
    def page_faults(action) -> int:
        before = resource.getrusage(resource.RUSAGE_SELF).ru_minflt
        action()
        return resource.getrusage(resource.RUSAGE_SELF).ru_minflt - before

    def call() -> None:
        with pytest.raises(grid.Error):
            client.call(grid.Handler(1), grid.Attached(0, data), timeout=1.5)

    data = bytearray(b"x") * (48 << 20)
    with grid.Node(local=(address := free_address()), directory="none") as server:
        server.handle(grid.Handler(2))(lambda _: None)
        (client := grid.Client(address)).call(grid.Handler(2))
    until(lambda: pytest.raises(grid.Error, client.call, grid.Handler(2), timeout=0.2).value.safe_to_retry)
    with client:
        assert page_faults(call) < 2 * page_faults(lambda: bytes(data)) + 1000
