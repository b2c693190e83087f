"""The threads, the context variables and the event loop of actors."""
import asyncio
import contextvars
import gc
import queue
import sqlite3
import threading
import weakref
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

import grid
from programs import LIMIT, free_address, script, until


def own_threads() -> int:
    return sum(thread.name == "grid-actor" for thread in threading.enumerate())


class Located(grid.Actor):
    @grid.on("thread")
    def thread(self, _: None) -> str:
        return threading.current_thread().name


def test_an_actor_keeps_its_thread(member: grid.Node) -> None:
    class Tenant(grid.Actor):
        def on_start(self) -> None:
            self.db = sqlite3.connect(":memory:")

        @grid.on("ask")
        def ask(self, _: None) -> Any:
            together.wait(LIMIT)
            return self.db.execute("select ?", [threading.get_ident()]).fetchone()[0]

    together = threading.Barrier(4)
    member.host("a/tenant", Tenant)
    with member, ThreadPoolExecutor(4) as pool:
        threads = list(pool.map(lambda n: {member.actor(f"a/tenant/{n}").call("ask") for _ in range(20)}, range(4)))
    assert list(map(len, threads)) == [1] * 4 and len(set.union(*threads)) == 4


def test_further_actors_use_the_pool_and_a_thread_ends_with_its_actor(member: grid.Node) -> None:
    until(lambda: gc.collect() is not None and own_threads() == 0)
    member.host("a/many", Located)
    member.host("a/few", Located, threads=1)
    names = [member.actor(f"a/many/{n}").call("thread") for n in range(258)]
    assert names == ["grid-actor"] * 256 + ["grid-worker"] * 2
    assert [member.actor(f"a/few/{n}").call("thread") for n in range(2)] == ["grid-actor", "grid-worker"]
    member.stop_actor("a/few/0")
    until(lambda: own_threads() == 256)
    assert member.actor("a/few/2").call("thread") == "grid-actor"
    member.close()
    until(lambda: own_threads() == 0)


@pytest.mark.parametrize("threads", [0, 1])
def test_all_methods_of_an_actor_share_its_context_variables(member: grid.Node, threads: int) -> None:
    count = contextvars.ContextVar("count", default=0)

    class Counter(grid.Actor):
        @grid.on("plain")
        def plain(self, _: None) -> int:
            count.set(count.get() + 1)
            return count.get()

        @grid.on("async")
        async def later(self, _: None) -> int:
            await asyncio.sleep(0)
            return self.plain(None)

    async def burst(name: str) -> list[int]:
        return await asyncio.gather(*(member.actor(name).aio.call(message) for message in ["plain", "async"] * 300))

    member.host("a/counter", Counter, threads=threads)
    for name in "a/counter/1", "a/counter/2":
        assert sorted(asyncio.run(burst(name))) == list(range(1, 601))


def test_an_ended_actor_with_a_timer_is_freed_on_its_thread(member: grid.Node) -> None:
    freed: queue.SimpleQueue[str] = queue.SimpleQueue()

    class Ticking(grid.Actor):
        def on_start(self) -> None:
            weakref.finalize(self, lambda: freed.put(threading.current_thread().name))
            self.every(3600, self.on_stop)

    member.host("a/ticking", Ticking)
    gc.disable()
    try:
        member.start_actor("a/ticking/1")
        member.stop_actor("a/ticking/1")
        assert freed.get(timeout=LIMIT) == "grid-actor"
    finally:
        gc.enable()


ASKING = """
    import threading, time, grid._workers
    grid._workers._MAX_RUNNING, grid._workers._MAX_THREADS = 8, int(sys.argv[2])

    class Cart(grid.Actor):
        @grid.on("total")
        def total(self, _):
            time.sleep(0.05)  # so that all carts are queued before the first price
            return self.node.actor("shop/price/1", policy="attempts=1").call("price")

    class Price(grid.Actor):
        @grid.on("price")
        def price(self, _):
            return 7

    node = grid.Node(local=sys.argv[1], directory="local")
    node.host("shop/cart", Cart, threads=0)
    node.host("shop/price", Price, threads=0)
    for name in [f"shop/cart/{n}" for n in range(40)] + ["shop/price/1"]:
        node.start_actor(name)
    totals = node.actors("shop/cart", policy="attempts=1").gather("total", timeout=30)
    print(sorted({type(total).__name__ for total in totals.values()}))
    while sum(thread.name == "grid-worker" for thread in threading.enumerate()) > 9:  # one is the executor
        time.sleep(0.01)
"""


def test_threads_that_wait_for_actors_do_not_count_and_surplus_ones_end() -> None:
    with script(ASKING, free_address(), "1000") as program:
        assert program.result() == (0, "['int']\n")


def test_no_job_fails_while_further_threads_can_start() -> None:
    with script("""
            import asyncio, grid._workers
            grid._workers._MAX_RUNNING, grid._workers._DEADLOCK_SECONDS = 2, 0
            node, everyone = grid.Node(local=sys.argv[1], directory="local"), asyncio.Barrier(20)
            node.handle(grid.Handler(1))(lambda _: client.call(grid.Handler(2)))

            @node.handle(grid.Handler(2))
            async def meet(_):
                await everyone.wait()

            async def main():
                await asyncio.gather(*(client.aio.call(grid.Handler(1)) for _ in range(20)))

            with node, grid.Client(sys.argv[1]) as client:
                asyncio.run(main())""", free_address()) as program:
        assert program.result() == (0, "")


def test_jobs_fail_if_all_threads_wait_and_no_further_one_can_start() -> None:
    with script(ASKING, free_address(), "8") as program:
        status, output = program.result()
        assert status == 0 and "ResourceExhausted" in output and "DeadlineExceeded" not in output, output


@pytest.mark.parametrize("how", ["call", "one of", "gather", "publish", "stop"])
def test_a_blocking_call_that_needs_its_own_loop_fails_at_once(member: grid.Node, how: str) -> None:
    class Callee(grid.Actor):
        def on_start(self) -> None:
            self.subscribe("news/all")

        @grid.on("ping")
        async def ping(self, _: None) -> None:
            pass

        async def on_stop(self) -> None:
            pass

    class Caller(grid.Actor):
        @grid.on("go")
        async def go(self, _: None) -> None:
            {"call": lambda: member.actor("a/callee/1").call("ping"),
             "one of": lambda: member.actors("a/callee").call("ping"),
             "gather": lambda: member.actors("a/callee").gather("ping"),
             "publish": lambda: member.publish("news/all", "ping"),
             "stop": lambda: member.stop_actor("a/callee/1")}[how]()

    member.host("a/callee", Callee)
    member.host("a/caller", Caller)
    member.start_actor("a/callee/1")
    with pytest.raises(grid.FailedPrecondition, match="aio"):
        member.actor("a/caller/1").call("go", timeout=20)
    member.actor("a/callee/2").call("ping")


@pytest.mark.parametrize("below", [False, True])
def test_an_async_method_may_still_block_for_a_plain_one(member: grid.Node, below: bool) -> None:
    began, release = threading.Event(), threading.Event()

    class Mixed(grid.Actor):
        @grid.on("slow")
        def slow(self, _: None) -> bool:
            began.set()
            return release.wait(LIMIT)

        @grid.on("go")
        async def go(self, _: None) -> Any:
            return (member.actors("a/mixed") if below else member.actor("a/mixed/plain")).call("slow")

        @grid.on("ping")
        async def ping(self, _: None) -> None:
            pass

    for path in "a/mixed", "a/caller":
        member.host(path, Mixed)
    with member, ThreadPoolExecutor(1) as pool:
        member.start_actor("a/mixed/plain")
        result = pool.submit(member.actor("a/caller/async").call, "go")
        assert began.wait(LIMIT)
        with pytest.raises(grid.DeadlineExceeded):
            member.actor("a/mixed/other").call("ping", timeout=1)
        release.set()
        assert result.result() is True
