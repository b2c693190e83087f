"""Saved state, in a folder and in etcd."""
import pathlib
from typing import Any

import pytest

import grid
from programs import free_address


class Cart(grid.Actor):
    def on_start(self) -> None:
        self.items = self.load([])

    @grid.on("add")
    def add(self, item: Any) -> Any:
        self.save(self.items + [item])
        self.items.append(item)
        return self.items

    @grid.on("swap")
    async def swap(self, value: Any) -> Any:
        former = await self.aio.load("nothing")
        await (self.aio.erase() if value == "erase" else self.aio.save(value))
        return former

    @grid.on("clear")
    def clear(self, _: None) -> None:
        self.erase()


@pytest.fixture(params=["folder", "etcd"])
def store(request: pytest.FixtureRequest, tmp_path: pathlib.Path) -> dict[str, Any]:
    if request.param == "folder":
        return {"state": tmp_path / "state"}
    return {"state": request.getfixturevalue("etcd"), "etcd_prefix": f"{tmp_path.name}/"}


def shop(**options: Any) -> grid.Node:
    node = grid.Node(**{"local": free_address(), "directory": "local", **options})
    node.host("shop/cart", Cart)
    return node


def test_a_state_outlasts_its_actor_and_its_member(store: dict[str, Any]) -> None:
    with shop(**store) as node:
        assert node.actor("shop/cart/1").call("add", {1: b"\xff"}) == [{1: b"\xff"}]
        node.stop_actor("shop/cart/1")
        assert node.actor("shop/cart/1").call("add", "fig") == [{1: b"\xff"}, "fig"]
        assert [node.actor("shop/cart/2").call("swap", value) for value in (None, "erase", [])] == [
            "nothing", None, "nothing"]
    with shop(**store) as node:
        assert len(node.actor("shop/cart/1").call("add", "plum")) == 3
        node.actor("shop/cart/1").call("clear")
        node.stop_actor("shop/cart/1")
        assert node.actor("shop/cart/1").call("add", "lime") == ["lime"]


def test_a_former_holder_is_fenced(store: dict[str, Any]) -> None:
    with shop(**store) as old, shop(**store) as new:  # two clusters, so both hold the name
        old.actor("shop/cart/1").call("add", "apple")
        assert new.actor("shop/cart/1").call("add", "fig") == ["apple", "fig"]
        for message in "add", "clear":
            with pytest.raises(grid.FailedPrecondition):
                old.actor("shop/cart/1").call(message, "stale")
        # This directory's epochs are behind the store's. The failed load lifts them.
        old.stop_actor("shop/cart/1")
        assert old.actor("shop/cart/1").call("add", "plum") == ["apple", "fig", "plum"]


def test_names_and_states_share_an_etcd(etcd: str) -> None:
    for items in ["apple"], ["apple", "fig"]:
        with shop(directory=etcd, state=etcd, etcd_prefix="shared/") as node:
            assert node.actor("shop/cart/1").call("add", items[-1]) == items


@pytest.mark.parametrize("placement", ["spread", "isolated(spread)"])
def test_another_cluster_cannot_use_the_prefix(etcd: str, tmp_path: pathlib.Path, placement: str) -> None:
    def add(cluster: str, item: str) -> Any:
        node = grid.Node(local=free_address(), cluster=cluster, state=etcd, etcd_prefix=f"{tmp_path.name}/")
        node.host("shop/cart", Cart, placement=placement)
        with node:
            return node.actor("shop/cart/1").call("add", item)

    assert add("", "apple") == ["apple"]
    assert add("shop", "fig") == ["apple", "fig"]
    with pytest.raises(grid.PermissionDenied, match="belongs to the cluster shop"):
        add("staging", "test")
    assert add("shop", "plum") == ["apple", "fig", "plum"]


def test_without_a_store_a_load_fails() -> None:
    with shop() as node, pytest.raises(grid.FailedPrecondition, match="option state"):
        node.start_actor("shop/cart/1")


@pytest.mark.parametrize("state", ["redis://127.0.0.1:1", "etcd://nowhere", "/dev/null/state", "127.0.0.1:2379",
                                   "[::1]:2379,etcd:2379"])
def test_an_unusable_store_is_named(state: str) -> None:
    with pytest.raises(grid.Error, match="^state"):
        shop(state=state)


def test_an_actor_may_have_its_own_load_save_and_aio(member: grid.Node) -> None:
    class Scale(grid.Actor):
        @grid.on("weigh")
        def weigh(self: Any, _: None) -> Any:
            self.load, self.save, self.aio = 1, 2, 3
            return self.load + self.save + self.aio

    member.host("a/scale", Scale)
    assert member.actor("a/scale/1").call("weigh") == 6
