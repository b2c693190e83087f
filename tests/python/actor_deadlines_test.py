"""What the deadline and the cancellation of a message mean for an actor."""
import asyncio
import threading

import pytest

import grid
from programs import LIMIT, free_address


def test_a_callers_timeout_lets_an_async_method_finish(member: grid.Node) -> None:
    class Account(grid.Actor):
        steps = 0

        @grid.on("move")
        async def move(self, _: None) -> None:
            self.steps += 1
            while not grid.context().cancelled:
                await asyncio.sleep(0.01)
            await asyncio.sleep(0.05)
            self.steps += 1

        @grid.on("read")
        def read(self, _: None) -> int:
            return self.steps

    member.host("a/account", Account)
    account = member.actor("a/account/1")
    account.call("read")
    with pytest.raises(grid.DeadlineExceeded):
        account.call("move", timeout=1)
    assert account.call("read") == 2


def test_a_kill_cancels_an_async_method() -> None:
    began, cancelled = threading.Event(), threading.Event()

    class Stuck(grid.Actor):
        @grid.on("hang")
        async def hang(self, _: None) -> None:
            try:
                began.set()
                await asyncio.Event().wait()
            finally:
                cancelled.set()

    node = grid.Node(local=free_address(), directory="local", drain_timeout=0.1)
    node.host("a/stuck", Stuck)
    node.actor("a/stuck/1", policy="ack=delivered").send("hang")
    assert began.wait(LIMIT)
    with pytest.raises(grid.DeadlineExceeded):
        node.close()
    assert cancelled.wait(LIMIT)


@pytest.mark.parametrize("ack, inherits", [("accepted", False), ("delivered", False), ("processed", True)])
def test_only_a_sender_that_waits_passes_on_its_deadline(member: grid.Node, ack: str, inherits: bool) -> None:
    outcomes, ended = [], threading.Event()

    class Relay(grid.Actor):
        @grid.on("relay")
        def relay(self, _: None) -> None:
            try:
                outcomes.append(member.actor("a/relay/2").call("slow"))
            finally:
                ended.set()

        @grid.on("slow")
        async def slow(self, _: None) -> str:
            await asyncio.sleep(1.5)
            return "done"

    member.host("a/relay", Relay)
    member.start_actor("a/relay/1")
    try:
        member.actor("a/relay/1", policy=f"deadline=1s ack={ack}").send("relay")
    except grid.DeadlineExceeded:
        assert inherits
    assert ended.wait(LIMIT) and outcomes == ([] if inherits else ["done"])
