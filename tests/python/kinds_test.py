"""The options of Node.host."""
import json
import threading
from typing import Any

import pytest

import grid
from programs import LIMIT, free_address, gridctl, gridnode, script, until


def test_an_idle_actor_stops(member: grid.Node) -> None:
    member.host("a/brief", grid.Actor, idle=0.1)
    member.host("a/explicit", grid.Actor, activation="explicit", idle=0.1)
    member.host("a/lasting", grid.Actor, idle=0)
    for kind in "lasting", "brief", "explicit":
        member.start_actor(f"a/{kind}/1")
    until(lambda: list(member.names("a")) == ["a/lasting/1"])


def test_a_full_mailbox_rejects(member: grid.Node) -> None:
    began, release = threading.Event(), threading.Event()

    class Busy(grid.Actor):
        @grid.on("work")
        def work(self, _: None) -> None:
            began.set()
            release.wait(LIMIT)

    member.host("a/busy", Busy, mailbox=2)
    busy = member.actor("a/busy/1", policy="attempts=1 ack=delivered")
    member.start_actor("a/busy/1")
    busy.send("work")
    assert began.wait(LIMIT)
    busy.send("work")
    busy.send("work")
    with pytest.raises(grid.ResourceExhausted):
        busy.send("work")
    release.set()


def test_placement_and_revival() -> None:
    leader, one, two = free_address(), free_address(), free_address()
    program = """
        node = grid.Node(local=sys.argv[1], members=sys.argv[2:], directory="hosted:" + sys.argv[2])
        node.host("a/pinned", grid.Actor, placement=f"on({sys.argv[4]})")
        node.host("a/revived", grid.Actor, revive=True)
        node.host("a/plain", grid.Actor)
        node.serve()
    """
    with gridnode(leader, "--directory", f"hosted:{leader}", "--peer", one, "--peer", two), \
            script(program, one, leader, one, two) as first, script(program, two, leader, one, two), \
            grid.Node(members=[leader], directory=f"hosted:{leader}", start_timeout=LIMIT) as cluster:
        def start(name: str, placement: str | None = None) -> str | None:
            try:
                return cluster.start_actor(name, placement=placement)
            except (grid.Unavailable, grid.NotFound):  # that member has not joined yet
                return None

        assert {until(lambda: start(f"a/pinned/{n}")) for n in range(10)} == {two}
        for name in "a/revived/1", "a/plain/1":
            until(lambda: start(name, f"on({one})"))
        first.terminate()
        until(lambda: cluster.names("a/revived") == {"a/revived/1": two})
        until(lambda: not cluster.names("a/plain"))


def test_a_kind_sets_its_lifetime_and_gridctl_shows_it() -> None:
    leader, other = free_address(), free_address()
    program = """
        node = grid.Node(local=sys.argv[1], members=sys.argv[1:], directory="hosted:" + sys.argv[2])
        node.host("a/plain", grid.Actor)
        node.host("a/declared", grid.Actor, durable=True)
        node.host("a/explicit", grid.Actor, activation="explicit")
        node.host("a/overruled", grid.Actor, activation="explicit", durable=False)
        node.serve()
    """

    def lifetimes(*flags: str) -> dict[str, str]:
        names = json.loads(gridctl("names", "a", "--json", "--remote", leader, *flags))["names"]
        return {entry["name"].split("/")[1]: entry["lifetime"] for entry in names}

    def start(name: str) -> str | None:
        try:
            return cluster.start_actor(name)
        except (grid.Unavailable, grid.NotFound):  # that member has not joined yet
            return None

    with gridnode(leader, "--directory", f"hosted:{leader}", "--peer", other), script(program, other, leader) as host, \
            grid.Node(members=[leader], directory=f"hosted:{leader}", start_timeout=LIMIT) as cluster:
        for kind in "plain", "declared", "explicit", "overruled":
            until(lambda: start(f"a/{kind}/1"))
        assert lifetimes() == {"plain": "live", "declared": "durable", "explicit": "durable", "overruled": "live"}
        assert gridctl("names", "a/declared", "--remote", leader).split()[-2:] == [other, "durable"]
        host.terminate()
        until(lambda: not lifetimes())
        assert lifetimes("--away") == {"declared": "away", "explicit": "away"}


@pytest.mark.parametrize("error, options", [
    (ValueError, {"idle": -1}), (TypeError, {"revive": 1}), (grid.InvalidArgument, {"mailbox": 0}),
    (grid.InvalidArgument, {"placement": "nowhere"}), (ValueError, {"threads": -1}), (TypeError, {"threads": "1"}),
    (TypeError, {"durable": "yes"}),
    (grid.InvalidArgument, {"revive": True, "activation": "explicit"})])
def test_a_wrong_option_is_named(member: grid.Node, error: type[Exception], options: dict[str, Any]) -> None:
    with pytest.raises(error, match="(?i)" + next(iter(options))):
        member.host("a/wrong", grid.Actor, **options)
    member.names()
