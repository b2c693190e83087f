"""Attachments without copies: grid.Shared, and the option `into`."""
import asyncio
import contextlib
import copy
import hashlib
import mmap
import os
import pickle
import random
import signal
import threading
import weakref

import pytest

import grid
from programs import free_address, until
from stores import DIGESTS, GET, PUT, SAVE, store_at

LARGE = 32 << 20  # exceeds the buffers of the sockets
ECHO = grid.Handler[grid.Shared[str], grid.Shared[str]](5, "echo")


@pytest.fixture
def stores(tmp_path):
    """Three servers by name, and their connected group."""
    with contextlib.ExitStack() as stack:
        names = [free_address() for _ in range(3)]
        servers = {name: stack.enter_context(store_at(name, tmp_path / name[-5:])) for name in names}
        group = stack.enter_context(grid.Client(names)).group()
        until(lambda: list(group.gather(DIGESTS).values()) == [{}] * 3)
        yield servers, group


@pytest.fixture
def echo(member):
    """A client of `member`, which returns the block that it gets."""
    member.handle(ECHO)(lambda block: block)
    with member, grid.Client(member.name) as client:
        yield client


def digest(data):
    return hashlib.sha1(data).hexdigest()


def is_free(array):
    with contextlib.suppress(BufferError):
        array.append(0)
        return array.pop() == 0


@contextlib.contextmanager
def frozen(server):
    server.send_signal(signal.SIGSTOP)
    os.waitpid(server.pid, os.WUNTRACED)
    try:
        yield
    finally:
        server.send_signal(signal.SIGCONT)


@contextlib.contextmanager
def ctrl_c_in(function):
    """Raises KeyboardInterrupt once the main thread waits inside the function of that name."""
    def interrupt(_, frame):
        names = []
        while frame:
            names.append(frame.f_code.co_name)
            frame = frame.f_back
        if function in names and names[0] == "take_events":
            signal.setitimer(signal.ITIMER_REAL, 0)
            raise KeyboardInterrupt

    former = signal.signal(signal.SIGALRM, interrupt)
    signal.setitimer(signal.ITIMER_REAL, 0.01, 0.01)
    try:
        with pytest.raises(KeyboardInterrupt):
            yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, former)


@pytest.mark.parametrize("size", [0, 1, 16 << 10, 64 << 10, 5 << 20])
def test_each_form_carries_the_same_bytes(echo, size):
    data, array = random.Random(size).randbytes(size), bytearray(size + 1)
    value, view = echo.call(ECHO, grid.Shared("a", data))
    assert (value, type(view), view.readonly, view == data) == ("a", memoryview, True, True)
    assert echo.call(ECHO, grid.Attached("a", data)) == ("a", data)
    assert echo.call(grid.Handler[grid.Attached[str], grid.Attached[str]](5), grid.Shared("a", view)) == ("a", data)
    by_name = grid.Handler[grid.Shared[str], grid.Shared[str]](name="echo")
    for receive in (lambda: echo.call(ECHO, grid.Shared("a", data), into=array),
                    lambda: echo.call(by_name, grid.Shared("a", data), into=array),
                    lambda: echo.group().call(ECHO, grid.Shared("a", data), into=array, hedge=0),
                    lambda: asyncio.run(echo.aio.call(ECHO, grid.Shared("a", data), into=array))):
        array[:] = b"?" * len(array)
        assert receive().data == data and array == data + b"?"
    echo.close()
    assert view == data


def test_the_response_refers_to_the_memory_of_into_and_keeps_it(echo):
    array = bytearray(1 << 20)
    data = echo.call(ECHO, grid.Shared("a", b"x" * len(array)), into=array).data
    array[0] = 7
    assert data[0] == 7 and not is_free(array)
    del data
    assert is_free(array)
    data = echo.call(ECHO, grid.Shared("a", b"x" * len(array)), into=mmap.mmap(-1, len(array))).data
    assert data == b"x" * len(array)


def test_arrays_of_numpy(echo):
    numpy = pytest.importorskip("numpy")
    times = numpy.arange(12).astype("datetime64[s]").reshape(3, 4)
    received = numpy.empty_like(times)
    assert len(echo.call(ECHO, grid.Shared("a", times), into=received).data) == times.nbytes
    assert (received == times).all()
    for wrong in times.T, numpy.array([None]):
        for block, into in (grid.Shared("a", wrong), None), (grid.Shared("a", b"12345678"), wrong):
            with pytest.raises(TypeError):
                echo.call(ECHO, block, into=into)


@pytest.mark.parametrize("handler, into, error", [
    (ECHO, b"read-only", TypeError), (ECHO, memoryview(bytearray(20))[::2], TypeError), (ECHO, [0] * 9, TypeError),
    (ECHO, bytearray(3), grid.OutOfRange), (ECHO, bytearray(), grid.OutOfRange), ("echo", bytearray(9), TypeError),
    (grid.Handler[grid.Attached[str], grid.Attached[str]](5), bytearray(9), TypeError)])
def test_a_wrong_into(echo, handler, into, error):
    with pytest.raises(error):
        echo.call(handler, grid.Shared("a", b"1234"), into=into)


def test_a_dropped_shared_keeps_its_buffer_until_the_release(stores):
    class Array(bytearray):
        pass

    servers, group = stores
    name, server = servers.popitem()
    array = Array(b"x" * LARGE)
    weak = weakref.ref(array)
    with frozen(server):
        group.quorum(PUT, grid.Shared("a", array))
        assert not is_free(array)
        del array
        assert weak() is not None
    until(lambda: weak() is None)  # without a further call
    until(lambda: group.view(name).call(DIGESTS) == {"a": digest(b"x" * LARGE)})


def test_leaving_with_waits_for_the_last_replica(stores):
    servers, group = stores
    array, server = bytearray(b"x" * LARGE), next(iter(servers.values()))
    with grid.Shared("a", array) as block, frozen(server):
        group.quorum(PUT, block)
    array.clear()
    until(lambda: list(group.gather(DIGESTS).values()) == [{"a": digest(b"x" * LARGE)}] * 3)


def after_a_timeout(group, array, name):
    with pytest.raises(grid.DeadlineExceeded), grid.Shared("a", array) as block:
        group.view(name).call(PUT, block, timeout=0.2)


def after_ctrl_c_in_a_call(group, array, name):
    with ctrl_c_in("quorum"), grid.Shared("a", array) as block:
        group.quorum(PUT, block, count=3)


def after_ctrl_c_while_leaving(group, array, name):
    with ctrl_c_in("__exit__"), grid.Shared("a", array) as block:
        group.quorum(PUT, block)


def after_a_cancellation_while_leaving(group, array, name):
    async def put():
        async with grid.Shared("a", array) as block:
            await group.aio.quorum(PUT, block)
            asyncio.get_running_loop().call_soon(asyncio.current_task().cancel)

    with pytest.raises(asyncio.CancelledError):
        asyncio.run(put())


def after_an_upload(group, array, name):
    with group.upload(SAVE, "b") as upload:
        upload.write(grid.Shared("a", array))


def after_a_failed_upload(group, array, name):
    async def upload():
        async with group.aio.upload(SAVE, "b") as upload:
            await upload.write(grid.Shared("a", array))
            raise KeyError

    with pytest.raises(KeyError):
        asyncio.run(upload())


@pytest.mark.parametrize("send", [
    after_a_timeout, after_ctrl_c_in_a_call, after_ctrl_c_while_leaving, after_a_cancellation_while_leaving,
    after_an_upload, after_a_failed_upload])
def test_a_frozen_server_gets_no_bytes_that_were_given_back(stores, send):
    servers, group = stores
    array, (name, server) = bytearray(b"x" * LARGE), servers.popitem()
    with frozen(server):
        send(group, array, name)
        array[:] = b"?" * LARGE
        array.clear()  # raises while the buffer is exported, and lets AddressSanitizer see a later read
    held = until(lambda: (found := group.gather(DIGESTS)) and type(found[name]) is dict and found)
    assert {one for files in held.values() for one in files.values()} <= {digest(b"x" * LARGE)}


@pytest.mark.parametrize("around_each_write", [False, True])
def test_an_upload_reports_the_server_that_keeps_its_array(stores, caplog, around_each_write):
    servers, group = stores
    name, server = servers.popitem()
    with frozen(server), group.upload(SAVE, "b") as upload:
        piece = grid.Shared("a", bytearray(LARGE))
        with piece if around_each_write else contextlib.nullcontext():
            upload.write(piece)
    until(lambda: any(name in line and "straggler" in line for line in caplog.messages))
    assert group.missed == 1


def test_ctrl_c_cancels_a_stream_that_still_needs_the_buffer(stores):
    name, server = stores[0].popitem()
    client, array = grid.Client(name), bytearray(LARGE)
    stream = client.stream(SAVE, "b")
    stream.write(grid.Shared("first", b""))  # waits for credit
    with frozen(server):
        with ctrl_c_in("__exit__"), grid.Shared("a", array) as block:
            stream.write(block)
        array.clear()
        with pytest.raises(grid.Cancelled):
            stream.finish()


def test_nothing_writes_into_a_buffer_after_its_call(stores):
    servers, _ = stores
    client, draw = grid.Client(next(iter(servers))), random.Random(1)
    client.call(PUT, grid.Shared("a", b"x" * (LARGE // 4)))

    async def cancelled(array, seconds):
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(client.aio.call(GET, "a", into=array), seconds)

    for round in range(30):
        array, seconds = bytearray(LARGE // 4), draw.uniform(0, 0.02)
        with contextlib.suppress(grid.DeadlineExceeded, grid.ResourceExhausted):  # the server may foresee the timeout
            asyncio.run(cancelled(array, seconds)) if round % 2 else client.call(GET, "a", into=array, timeout=seconds)
        array[:] = bytes(len(array))
        client.call(GET, "a")  # arrives behind the rest
        assert b"x" not in array


def test_a_shared_can_be_sent_only_inside_its_with(echo):
    block = grid.Shared("a", array := bytearray(b"1"))
    for byte in b"23":
        with block:
            with block:
                array[0] = byte
            assert echo.call(ECHO, block).data[0] == byte
        with pytest.raises(grid.FailedPrecondition, match="has ended"):
            echo.call(ECHO, block)
    for twin in copy.copy(block), pickle.loads(pickle.dumps(block)):
        assert echo.call(ECHO, twin) == ("a", b"3")


def test_a_generator_may_reuse_its_array(member):
    blocks = grid.Handler[int, grid.Shared[int]](1)

    @member.handle(blocks)
    def read(count):
        array = bytearray(1 << 20)
        for number in range(count):
            array[:] = bytes([number]) * len(array)
            with grid.Shared(number, array) as block:
                yield block

    with member:
        assert list(grid.Client(member.name).stream(blocks, 20)) == [(n, bytes([n]) * (1 << 20)) for n in range(20)]


@pytest.mark.parametrize("size", [9, 1 << 20])
def test_a_handler_of_the_own_node_gets_its_own_copy(member, size):
    held, array = [], bytearray(size)
    member.handle(PUT)(lambda block: held.append(block.data) or 0)
    with member:
        with grid.Shared("a", array) as block:
            member.group().quorum(PUT, block, count=1)
        array[:] = b"?" * size
        assert held == [bytes(size)]


def test_a_fork_may_send_an_inherited_shared(echo):
    block = grid.Shared("a", bytearray(1 << 20))
    _, received = echo.call(ECHO, block)
    if (child := os.fork()) == 0:
        try:
            with block:
                os._exit(echo.call(ECHO, block).data != received)
        finally:
            os._exit(2)
    assert os.waitpid(child, 0)[1] == 0


def test_threads_may_send_one_shared_at_once(echo):
    block, results = grid.Shared("a", array := bytearray(200_000)), []

    def send():
        for _ in range(30):
            with block:
                results.append(echo.call(ECHO, block).data == array)

    threads = [threading.Thread(target=send) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert results == [True] * 120 and is_free(array)
