"""Calls that look their handler up: deployments, lists of servers, and the cost of look-ups."""
import asyncio
import collections
import contextlib
import socket
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest

import grid
from grid import _native, _schemas
from grid._operations import block
from programs import free_address, until


@contextlib.contextmanager
def serving(address: str, *names: str, run: Callable[[str], object] = str) -> Iterator[grid.Node]:
    """Numbers the handlers from 1. Each responds with its name, and those that end in "s" serve streams."""
    def function(name: str) -> Callable[[Any], Any]:
        def stream(_: object) -> Iterator[object]:
            yield run(name)
        return stream if name.endswith("s") else lambda _: run(name)

    node = grid.Node(local=address, directory="none")
    for id, name in enumerate(names, 1):
        node.handle(grid.Handler(id, name))(function(name))
    with node:
        yield node


@pytest.fixture
def queries(monkeypatch: pytest.MonkeyPatch) -> list[dict[str, object]]:
    """The look-ups that have been sent. A listing is empty."""
    sent, query = [], _schemas._Connection._query

    def record(*arguments: Any, **fields: object) -> Any:
        sent.append(fields)
        return query(*arguments, **fields)

    monkeypatch.setattr(_schemas._Connection, "_query", record)
    return sent


@pytest.mark.parametrize("read", ["read", grid.Handler[None, str](name="read")])
def test_a_name_follows_a_deployment(read: Any) -> None:
    address = free_address()
    client = grid.Client(address)
    for names in ("read", "delete", "reads", "deletes"), ("delete", "read", "deletes", "reads"):
        with serving(address, *names):
            assert client.call(read) == "read"
            assert list(client.stream("reads")) == ["reads"]


def test_each_server_of_a_list_has_its_own_ids(queries: list[object]) -> None:
    first, second, third = (free_address() for _ in range(3))
    with (serving(first, "read", "delete", run=lambda name: (first, name)), serving(third, "other"),
          serving(second, "delete", "read", run=lambda name: (second, name))):
        client, seen = grid.Client([first, second, third]), set()
        until(lambda: seen.add(tuple(client.call("read"))) or len(seen) > 1)  # type: ignore[func-returns-value]
        assert seen | {tuple(client.call("read")) for _ in range(300)} == {(first, "read"), (second, "read")}
    assert len(queries) < 60


@pytest.mark.parametrize(("limit", "timeout"), [(2, 60), (600, 4)])
def test_a_handler_is_missing_only_after_a_wait_for_first_dials(
        monkeypatch: pytest.MonkeyPatch, limit: int, timeout: int) -> None:
    monkeypatch.setattr(_schemas, "FIRST_DIAL_SECONDS", limit)
    address = free_address()
    with serving(address, "other"), socket.create_server(("127.0.0.1", 0)) as silent:
        with grid.Client([address, f"127.0.0.1:{silent.getsockname()[1]}"]) as client:
            begun = time.monotonic()
            client.call("other")
            with pytest.raises(grid.Unimplemented):
                client.call("read", timeout=timeout)
            assert time.monotonic() - begun >= 2


def test_an_attempt_is_not_sent_on_a_later_connection() -> None:
    address, ran = free_address(), []
    client = grid.Client(address)
    with serving(address, "read"):
        client.call("read")
        attempts = _native.new_attempts(client._current().servers._native, "", 0)
        assert _native.next_attempt(attempts, False)[1]

    def send() -> Any:
        yield _native.attempt_request, attempts, 1, None, float("inf"), None, None

    with serving(address, "delete", "read", run=lambda name: ran.append(name)):
        client.call("read")
        with pytest.raises(grid.Unavailable) as raised:
            block(send())
    assert (raised.value.delivery, ran) == ("not-sent", ["read"])


@pytest.mark.parametrize("name", ["read", "reads"])
def test_calls_by_name_avoid_a_failing_server(name: str) -> None:
    def fail(_: str) -> None:
        raise grid.DataLoss("the disk has failed")

    def outcome() -> str:
        try:
            return str(client.call(name) if name == "read" else list(client.stream(name))[0])
        except grid.DataLoss:
            return "failed"

    good, bad = free_address(), free_address()
    with serving(good, name), serving(bad, name, run=fail):
        client = grid.Client([good, bad])
        until(lambda: outcome() == "failed")
        until(lambda: outcome() == name)
        assert collections.Counter(outcome() for _ in range(400))["failed"] < 80


def test_one_listing_serves_all_names_and_a_new_handler_is_found(queries: list[object]) -> None:
    async def call_all() -> list[str]:
        return await asyncio.gather(*map(client.aio.call, names))

    address, names = free_address(), [f"handler-{number}" for number in range(200)]
    with serving(address, *names) as node:
        client = grid.Client(address)
        assert asyncio.run(call_all()) == asyncio.run(call_all()) == names
        assert (queries.count({}), len(queries)) == (1, 201)
        node.handle(grid.Handler(1000, "new"))(lambda _: "new")
        assert client.call("new") == "new"


def test_a_full_cache_evicts_one_signature(queries: list[object], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_schemas, "_MAX_SIGNATURES", 2)
    with serving(address := free_address(), "a", "b", "c"):
        client = grid.Client(address)
        assert [client.call(name) for name in "abcbca"] == list("abcbca")
    assert [query.get("handler") for query in queries] == [None, 1, 2, 3, 1]  # type: ignore[attr-defined]
