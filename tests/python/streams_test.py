"""Streams to a C++ server."""
import asyncio
import pickle

import pytest

import grid
from programs import until

TWO_WAY = grid.Handler[None, int](4, input=int)


def cancelled_streams(client):
    return int(client.call(14).rpartition(b"=")[2])


def test_messages_arrive_in_order(client):
    async def read():
        return [int(item) async for item in client.aio.stream(9, b"2000")]

    assert [int(item) for item in client.stream(9, b"2000")] == asyncio.run(read()) == list(range(2000))


def test_a_failed_stream_raises_after_its_last_message(client):
    stream = client.stream(6)
    assert [next(stream) for _ in range(3)] == [b"0", b"1", b"2"]
    for _ in range(2):
        with pytest.raises(grid.Error, match="stream failed"):
            next(stream)


def test_finish_returns_the_last_message(client):
    with client.stream(TWO_WAY) as stream:
        stream.write(1)
        stream.write(2)
        assert stream.finish() == 2


def test_a_download_takes_no_input(client):
    with pytest.raises(grid.FailedPrecondition, match="no input"):
        client.stream(9, b"1").write(b"")


def test_an_exception_or_a_drop_cancels(client):
    before = cancelled_streams(client)
    with pytest.raises(KeyError), client.stream(13) as stream:
        raise KeyError(next(stream))
    until(lambda: cancelled_streams(client) == before + 1)
    next(client.stream(13))
    until(lambda: cancelled_streams(client) == before + 2)


def test_a_stream_keeps_its_client_alive(client):
    stream = pickle.loads(pickle.dumps(client)).stream(TWO_WAY)
    for number in range(50):
        stream.write(number)
        assert next(stream) == number


def test_closing_the_client_ends_its_streams(client):
    stream = client.stream(TWO_WAY)
    client.close()
    with pytest.raises(grid.Error):
        next(stream)


def test_a_cancelled_read_loses_no_message(client):
    async def main():
        async with client.aio.stream(TWO_WAY) as stream:
            for number in range(50):
                read = asyncio.ensure_future(anext(stream))
                await asyncio.sleep(0)
                read.cancel()
                await stream.write(number)
                assert await anext(stream) == number

    asyncio.run(main())


def test_a_reader_and_a_writer_open_one_stream(client):
    async def write(stream):
        for number in range(100):
            await stream.write(number)
        stream.close_send()

    async def main():
        stream = client.aio.stream(TWO_WAY)
        writer = asyncio.create_task(write(stream))
        assert [number async for number in stream] == list(range(100))
        await writer

    asyncio.run(main())
