"""Handlers that are written in Python."""
import asyncio
import concurrent.futures
import enum
import gc
import threading
import weakref
from typing import Any

import pytest

import grid
from programs import LIMIT, free_address, gridctl, until

ONE, TWO = grid.Handler[Any, Any](1, "one"), grid.Handler[Any, Any](2, "two")


@pytest.fixture
def caller(member):
    with member, grid.Client(member.name) as client:
        yield client


def test_gridctl_and_names_reach_a_handler(member, caller):
    member.handle(ONE)(lambda name: {"hello": name, **grid.context().metadata})
    assert caller.call("one", "Ada", metadata={"k": "v"}) == {"hello": "Ada", "k": "v"}
    assert gridctl("call", "one", "--payload", '"Bo"', "--remote", member.name, "--timeout", "60s") == '{"hello":"Bo"}'


def test_attachments(member, caller):
    member.handle(grid.Handler[grid.Attached[int], grid.Attached[int]](1, "cut"))(
        lambda given: grid.Attached(len(given.data), given.data[:given.value]))
    assert caller.call("cut", grid.Attached(2, bytearray(b"abc"))) == (3, b"ab")
    assert caller.call("cut", 0) == (0, b"")


def test_a_raised_error_is_the_response(member, caller):
    @member.handle(ONE)
    def refuse(_):
        raise grid.Unimplemented("not yet", "not-sent", {"shop/why": b"\xff"})

    with pytest.raises(grid.Unimplemented, match="not yet") as raised:
        caller.call(ONE)
    assert (raised.value.delivery, raised.value.details) == ("executed", {"shop/why": b"\xff"})


def test_other_failures_are_logged_and_internal(member, caller, caplog):
    member.handle(ONE)(lambda request: request["missing"])
    member.handle(TWO)(lambda request: object())
    with pytest.raises(grid.Internal, match="KeyError"):
        caller.call(ONE, {})
    assert 'request["missing"]' in caplog.text
    with pytest.raises(grid.Internal, match="object"):
        caller.call(TWO)
    with pytest.raises(grid.InvalidArgument, match="can't decode"):
        caller.call(grid.Handler[grid.Raw, Any](1), b"\xc1")


@pytest.mark.parametrize("kind", [BaseException, KeyboardInterrupt, SystemExit])
def test_any_exception_of_a_coroutine_is_a_response_and_keeps_the_loop(member, caller, kind):
    @member.handle(ONE)
    async def fail(_):
        raise kind()

    for _ in range(2):
        with pytest.raises(grid.Internal, match=kind.__name__):
            caller.call(ONE)


def test_subclasses_serve_as_ids_values_and_errors(member, caller):
    class Fields(dict):
        __getattr__ = dict.get

    class Missing(grid.NotFound):
        def __init__(self, key):
            self.key = key

    @member.handle(grid.Handler(enum.IntEnum("Id", ["one"]).one))
    def copy(fields):
        if not fields:
            raise Missing("a")
        return Fields(fields)

    assert caller.call(ONE, Fields(a=1)) == {"a": 1}
    with pytest.raises(grid.NotFound):
        caller.call(ONE)


def test_the_pool_grows_for_handlers_that_wait_for_each_other(member, caller):
    barrier = threading.Barrier(20)
    member.handle(ONE)(lambda _: barrier.wait(LIMIT))
    with concurrent.futures.ThreadPoolExecutor(20) as pool:
        assert sorted(pool.map(caller.call, [ONE] * 20)) == list(range(20))


def test_nested_calls_inherit_the_deadline(member, caller):
    ended = concurrent.futures.Future()
    member.handle(TWO)(lambda _: until(lambda: grid.context().cancelled))

    @member.handle(ONE)
    def outer(_):
        try:
            caller.call(TWO, timeout=3600)
        except grid.Error as error:
            ended.set_result(type(error))
            raise  # the nested call ends first, so this response may still arrive

    def reached():
        with pytest.raises(grid.DeadlineExceeded):
            caller.call(ONE, timeout=0.3)
        return ended.done()

    until(reached)
    assert ended.result() is grid.DeadlineExceeded


def test_coroutines_run_on_the_programs_loop_and_are_cancelled_with_the_call(member):
    async def main():
        began, cancelled = asyncio.Event(), asyncio.Event()

        @member.handle(ONE)
        async def hang(_):
            began.set()
            try:
                await asyncio.Future()
            finally:
                cancelled.set()

        async with member, grid.Client(member.name) as client:
            call = asyncio.create_task(client.aio.call(ONE, timeout=3600))
            await began.wait()
            call.cancel()
            await cancelled.wait()

    asyncio.run(asyncio.wait_for(main(), LIMIT))


def test_generators_serve_streams(member, caller):
    @member.handle(grid.Handler[int, int](1, "add", input=int))
    def add(start, numbers):
        yield start + sum(numbers)

    @member.handle(grid.Handler[int, int](2, "double", input=int))
    async def double(_, numbers):
        async for number in numbers:
            yield 2 * number
        raise grid.DataLoss("the end")

    with caller.stream("add", 1) as upload:
        upload.write(2)
        assert upload.finish() == 3
    with pytest.raises(grid.DataLoss), caller.stream("double", 0) as both:
        both.write(4)
        assert next(both) == 8


def test_a_cancelled_stream_closes_its_generator(member, caller):
    closed = threading.Event()

    @member.handle(ONE)
    def endless(_):
        try:
            while True:
                yield bytes(10_000)
        finally:
            closed.set()

    with caller.stream(ONE) as stream:
        next(stream)
    assert closed.wait(LIMIT)


def test_wrong_registrations_are_refused(member, server):
    member.handle(ONE)(print)
    for error, handler in [(grid.AlreadyExists, ONE), (ValueError, grid.Handler(250)), (TypeError, "one"),
                           (ValueError, grid.Handler(name="x")), (TypeError, grid.Handler(3, input=int))]:
        with pytest.raises(error):
            member.handle(handler)(print)
    with pytest.raises(grid.FailedPrecondition, match="local"):
        grid.Node(members=[server]).handle(ONE)(print)
    with pytest.raises(grid.FailedPrecondition, match="outside"):
        grid.context()


def test_a_port_in_use_fails_the_start(server):
    with pytest.raises(grid.Error, match="in use"), grid.Node(local=server):
        pass


def test_closing_frees_handlers_and_kinds():
    def handler(_):
        pass

    class Kind(grid.Actor):
        pass

    node = grid.Node(local=free_address(), directory="local")
    node.handle(ONE)(handler)
    node.host("a/b", Kind)
    with node:
        grid.Client(node.name).call(ONE)
        node.start_actor("a/b/c")
    references = [weakref.ref(handler), weakref.ref(Kind)]
    del handler, Kind
    until(lambda: gc.collect() >= 0 and not any(reference() for reference in references))
