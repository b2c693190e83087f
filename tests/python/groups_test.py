"""Calls to one, all or a quorum of several servers, and uploads."""
import asyncio
import collections
import contextlib
import hashlib
import os
import pickle
import random
import signal
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import grid
from programs import LIMIT, free_address, until
from stores import DIGESTS, GET, PUT, SAVE, store_at

NAME, WAIT = grid.Handler[str, str](1), grid.Handler[None, str](2)
DRAIN = grid.Handler[None, None](3, input=int)


class Shard:
    """A server in this process, which may hang in WAIT."""

    def __init__(self, hangs=False, **options):
        self.node, self.waiting, self.drained = grid.Node(**dict(local=free_address()) | options), set(), []
        self.name = self.node.name

        @self.node.handle(NAME)
        def name(asked):
            if asked not in ("any", self.name):
                raise grid.NotFound(asked)
            return self.name + grid.context().metadata.get("suffix", "")

        @self.node.handle(WAIT)
        async def wait(_):
            self.waiting.add(task := asyncio.current_task())
            try:
                await asyncio.sleep(3600 * hangs)
            finally:
                self.waiting.remove(task)
            return self.name

        @self.node.handle(DRAIN)
        def drain(_, numbers):
            self.drained.append(list(numbers))
            yield from ()


@pytest.fixture
def shards():
    """The first one hangs."""
    made = [Shard(hangs=number == 0, directory="none") for number in range(3)]
    with contextlib.ExitStack() as stack:
        for shard in made:
            stack.enter_context(shard.node)
        yield made


@pytest.fixture
def group(shards):
    with grid.Client([shard.name for shard in shards]) as client:
        yield client.group()


@pytest.fixture(autouse=True)
def patient_first_dials(monkeypatch):
    monkeypatch.setattr("grid._groups.FIRST_DIAL_SECONDS", LIMIT)


def test_owners_do_not_depend_on_the_order_or_the_health_of_the_servers():
    names = [free_address() for _ in range(5)]
    one, other = grid.Client(names).group(), grid.Client(names[::-1]).group()
    chosen = [one.owners(f"key{number}", 2).servers for number in range(100)]
    assert chosen == [other.owners(f"key{number}", 9).servers[:2] for number in range(100)]
    assert {first for first, _ in chosen} == set(names)


def test_a_view_has_canonical_names_of_its_group(group, shards):
    view = group.view(shard.name.removeprefix("http://") for shard in shards[1:])
    assert view.servers == [shard.name for shard in shards[1:]]
    assert {view.call(NAME, "any") for _ in range(6)} == set(view.servers)
    assert group.view(shards[0].name).owners("key", 2).servers == [shards[0].name]
    for wrong in [shards[0].name], [shards[1].name] * 2:
        with pytest.raises(grid.InvalidArgument):
            view.view(wrong)
    assert group.view([]).gather(NAME, "any") == {}


def test_the_first_call_reaches_all_servers(group):
    assert group.quorum(NAME, "any", count=3, metadata={"suffix": "!"}) == {name: name + "!" for name in group.servers}


def test_gather_has_the_error_of_each_server(group, shards):
    shards[2].node.close()
    results = asyncio.run(group.aio.gather(WAIT, timeout=2))
    assert [type(results[shard.name]) for shard in shards] == [grid.DeadlineExceeded, str, grid.Unavailable]
    assert {type(result) for result in group.view(shards[1].name).gather(grid.Handler[str, int](1), "any").values()
            } == {grid.InvalidArgument}
    assert type(group.gather(NAME, "any", subroute="absent")[shards[0].name]) is grid.Unimplemented


def test_skip_errors_finds_the_server_that_has_it(group, shards):
    for shard in shards * 2:
        assert group.call(NAME, shard.name, skip_errors=True) == shard.name
    with pytest.raises(grid.NotFound):
        group.call(NAME, "none", skip_errors=True)


def test_each_call_has_its_own_options(group, shards):
    assert {group.call(NAME, shards[1].name, skip_errors=True) for _ in range(3)} == {shards[1].name}
    with pytest.raises(grid.NotFound):
        for _ in range(3):
            group.call(NAME, shards[1].name)
    with pytest.raises(grid.Unimplemented):
        group.call(NAME, "any", subroute="absent")
    with pytest.raises(TypeError, match="with an id"):
        group.call("name", "any")
    cache = group._endpoint._backend.cache
    sizes = {(group.call(NAME, "any", hedge=1 + number / 100), len(cache))[1] for number in range(5)}
    assert len(sizes) == 1


def test_a_delay_that_may_change_is_read_for_each_call(group):
    class Delay:
        reads = 0

        def __float__(self):
            self.reads += 1
            return 10.0

    delay = Delay()
    for _ in range(5):
        group.call(NAME, "any", hedge=delay)
    assert delay.reads >= 5


@pytest.mark.parametrize("hedge", [True, 0.0005])
def test_a_hedge_passes_a_hung_server_and_cancels_its_call(group, shards, hedge):
    pair = group.view([shard.name for shard in shards[:2]])
    assert {pair.call(WAIT, hedge=hedge) for _ in range(4)} == {shards[1].name}
    assert asyncio.run(pair.aio.call(WAIT, hedge=hedge)) == shards[1].name
    until(lambda: not shards[0].waiting)


def test_a_quorum_is_a_majority_and_names_the_servers_that_fail(group, shards):
    assert set(group.quorum(WAIT, timeout=2)) == {shard.name for shard in shards[1:]}
    with pytest.raises(grid.NotFound, match="2 of 3"):
        asyncio.run(group.aio.quorum(NAME, shards[0].name))


@pytest.mark.parametrize("method, options", [("gather", {}), ("quorum", {"count": 3})])
def test_a_cancelled_task_cancels_its_calls(group, shards, method, options):
    async def cancel():
        task = asyncio.ensure_future(getattr(group.aio, method)(WAIT, **options))
        await asyncio.to_thread(until, lambda: shards[0].waiting)
        task.cancel()

    asyncio.run(cancel())
    until(lambda: not shards[0].waiting)


def test_a_server_that_never_responds_delays_only_the_first_calls(shards, monkeypatch):
    monkeypatch.setattr("grid._groups.FIRST_DIAL_SECONDS", 0.2)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        group = grid.Client([shards[1].name, f"127.0.0.1:{silent.getsockname()[1]}"]).group()
        until(lambda: shards[1].name in group.gather(NAME, "any").values())
        monkeypatch.setattr("grid._native.await_first_dial", None)
        assert group.call(NAME, "any") == shards[1].name


@pytest.mark.parametrize("method, arguments, options, error", [
    ("call", ["name"], {}, TypeError), ("gather", [grid.Handler(name="name")], {}, TypeError),
    ("call", [NAME], {"hedge": "soon"}, TypeError), ("call", [NAME], {"hedge": -1}, ValueError),
    ("call", [NAME], {"into": bytearray(1)}, TypeError), ("quorum", [NAME], {"count": 0}, ValueError),
    ("quorum", [NAME], {"count": 4}, grid.Unavailable), ("upload", [NAME], {}, TypeError),
    ("upload", [DRAIN, grid.Shared(None, b"1")], {}, TypeError), ("owners", [7, 1], {}, TypeError),
    ("owners", ["key", -1], {}, ValueError), ("view", [[7]], {}, TypeError)])
def test_wrong_arguments(group, method, arguments, options, error):
    with pytest.raises(error):
        getattr(group, method)(*arguments, **options)


def test_a_group_survives_pickling_and_a_fork(group):
    view = group.owners("key", 1)
    assert pickle.loads(pickle.dumps(view)).call(NAME, "any") == view.call(NAME, "any") == view.servers[0]
    if (child := os.fork()) == 0:
        try:
            os._exit(view.call(NAME, "any") != view.servers[0])
        finally:
            os._exit(2)
    assert os.waitpid(child, 0)[1] == 0


def test_the_group_of_a_node_follows_the_members():
    names = sorted(free_address() for _ in range(2))
    first, second = (Shard(local=name, members=names).node for name in names)

    async def both():
        async with grid.Node(members=names[:1], start_timeout=LIMIT) as client:
            return await asyncio.gather(*(client.group().aio.quorum(NAME, "any", count=2) for _ in range(20)))

    threading.Thread(target=second.names).start()  # each waits for the other at its start
    with first:
        own = first.group()
        with second:
            until(lambda: own.gather(NAME, "any") == dict(zip(names, names)))
            assert asyncio.run(both()) == [dict(zip(names, names))] * 20
        until(lambda: own.servers == [first.name])


class Replica:
    """A member whose writes never end while it is slow."""

    def __init__(self, name, names, copies):
        self.node, self.slow = grid.Node(local=name, members=names, start_timeout=LIMIT), False
        self.node.handle(DIGESTS)(lambda _: {})

        @self.node.handle(PUT)
        async def put(block):
            await asyncio.sleep(3600 * self.slow)
            copies[block.value].add(name)
            return 0

        @self.node.handle(SAVE)
        async def save(key, blocks):
            await put(grid.Shared(key, [block async for block in blocks]))
            yield 0


@pytest.mark.parametrize("seed", range(2))
def test_a_success_has_the_promised_copies_and_each_missed_one_is_counted(seed):
    draw, names, copies = random.Random(seed), [free_address() for _ in range(5)], collections.defaultdict(set)
    up = {name: Replica(name, names, copies) for name in names[:4 + seed]}  # the last one may never start

    def upload(to, key):
        with to.upload(SAVE, key, timeout=2) as stream:
            stream.write(grid.Shared("", b"1"))

    def check(key, write, count):
        to = group if count is None else group.owners(key, count)
        promised, before, targets = min(count or 5, 5) // 2 + 1, group.missed, to.servers
        try:
            write(to, key)
        except grid.Error:
            assert sum(not up[name].slow for name in targets) < promised
        else:
            assert len(copies[key]) >= promised
            until(lambda: len(copies[key]) + group.missed - before == len(targets))

    with contextlib.ExitStack() as stack, ThreadPoolExecutor(5) as pool:
        list(pool.map(lambda replica: stack.enter_context(replica.node), up.values()))
        group = up[names[0]].node.group()
        while up:
            until(lambda: group.gather(DIGESTS) == dict.fromkeys(up, {}))
            for replica in up.values():
                replica.slow = draw.random() < 0.15
            for write in upload, lambda to, key: to.quorum(PUT, grid.Shared(key, b"1"), timeout=2):
                for count in None, draw.choice([3, 4, 7]):
                    check(str(draw.random()), write, count)
            up.popitem()[1].node.close()


def test_an_upload_ends_like_a_stream(group, shards):
    async def from_tasks():
        async with group.aio.upload(DRAIN, count=3) as upload:
            await asyncio.gather(*map(upload.write, range(3)))
        assert await upload.finish() == dict.fromkeys(group.servers)

    with pytest.raises(KeyError), group.upload(DRAIN) as failed:
        failed.write(7)
        raise KeyError
    with pytest.raises(grid.Cancelled):
        failed.finish()
    group.upload(DRAIN).write(8)  # is dropped
    asyncio.run(from_tasks())
    assert [shard.drained for shard in shards] == [[[0, 1, 2]]] * 3


def test_a_timeout_ends_a_finish_that_waits_behind_writes_to_a_hung_server(member):
    stall = grid.Handler[None, None](1, input=grid.Shared[None])

    @member.handle(stall)
    async def never_read(*_):
        yield await asyncio.sleep(3600)

    async def upload(group):
        stream = group.aio.upload(stall)
        writes = [asyncio.ensure_future(stream.write(grid.Shared(None, bytes(8 << 20)))) for _ in range(12)]
        await writes[0]
        finish = asyncio.ensure_future(stream.finish())
        await asyncio.sleep(0)
        finish.cancel()
        ended, _ = await asyncio.wait([finish, *writes], timeout=LIMIT)
        assert finish in ended and any(write.exception() for write in writes)

    with member, grid.Client(member.name) as client:
        asyncio.run(upload(client.group()))


def test_a_write_that_is_cancelled_before_its_turn_cancels_the_upload(group, shards):
    async def with_a_hole():
        async with group.aio.upload(DRAIN) as upload:
            writes = [asyncio.ensure_future(upload.write(piece)) for piece in range(3)]
            writes[1].cancel()
            await asyncio.gather(*writes, return_exceptions=True)

    with pytest.raises(grid.Cancelled, match="a write was cancelled"):
        asyncio.run(with_a_hole())
    assert [shard.drained for shard in shards] == [[]] * 3


def test_acknowledged_arrays_survive_the_restarts_of_servers(tmp_path):
    """Two writers reuse one array each. Meanwhile the servers are killed in turn, and return with their files."""
    names, acknowledged, done = [free_address() for _ in range(3)], {}, threading.Event()
    store = grid.Client(names).group()

    def write(seed):
        draw, array = random.Random(seed), bytearray(1 << 20)
        while not done.is_set():
            key, digests = f"{seed}-{draw.random()}", {}
            with contextlib.suppress(grid.Unavailable), store.upload(SAVE, key) as upload:
                for part in range(draw.randrange(1, 4)):
                    array[:] = draw.randbytes(256) * 4096
                    data = memoryview(array)[:draw.choice([9, 20_000, 70_000, len(array)])]
                    digests[f"{key}.{part}"] = hashlib.sha1(data).hexdigest()
                    with grid.Shared(str(part), data) as block:
                        upload.write(block)
                holders = set(upload.finish())
                acknowledged.update({name: (digest, holders) for name, digest in digests.items()})

    def await_uploads():
        before = len(acknowledged)
        until(lambda: len(acknowledged) > before + 10)

    with contextlib.ExitStack() as stack:
        def start(number):
            return stack.enter_context(store_at(names[number], tmp_path / str(number)))

        servers = list(map(start, range(3)))
        writers = [threading.Thread(target=write, args=[seed]) for seed in range(2)]
        stack.callback(done.set)
        for writer in writers:
            writer.start()
        for number in range(3):
            await_uploads()
            servers[number].send_signal(signal.SIGKILL)
            servers[number].wait()
            await_uploads()
            servers[number] = start(number)
            until(lambda: not isinstance(store.gather(PUT, grid.Shared("ping", b""))[names[number]], grid.Error))
        done.set()
        for writer in writers:
            writer.join()
        held, array = store.quorum(DIGESTS, count=3), bytearray(1 << 20)
        for key, (digest, holders) in acknowledged.items():
            assert len(holders) == 2 and all(held[name][key] == digest for name in holders)
            assert {files.get(key, digest) for files in held.values()} == {digest}
            assert hashlib.sha1(store.call(GET, key, skip_errors=True, into=array).data).hexdigest() == digest
