"""bench_python: the Python package beside grpcio, with the command line of bench/common/program.h.

    bench_python run ADDRESS --library grid --mode echo --inflight 64 --size 512 --caller coroutine
    bench_python serve ADDRESS --library grpcio

The other end is bench_default or bench_grpc. Both libraries get and return bytes, and encode nothing,
except grid in the mode typed.
For the modes actor, publish, class and handler, which only grid has, the other end is this program.
"""

import argparse
import asyncio
import functools
import json
import math
import operator
import signal
import time
import types
from collections.abc import AsyncIterable, Awaitable, Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Protocol, TypedDict, TypeVar

Result = TypeVar("Result")
ECHO_ID, ECHO_BLOCK_ID, PUT_ID, DOWNLOAD_ID, UPLOAD_ID, GET_ID = 9, 11, 12, 17, 18, 19  # see bench/e2e/grid_default.cc
# See bench/peers/grpc_client.h.
ECHO_METHOD, PUT_METHOD, DOWNLOAD_METHOD, UPLOAD_METHOD = "/bench/Echo", "/bench/Put", "/bench/OneWay/", "/bench/Upload"
MESSAGE_MODES = "actor", "publish"
METHOD_MODES = "class", "handler"  # one function, called through its class or through a grid.Handler
GROUP_MODES = "group", "hedged"
METHOD_ID = 300
KIND, ACTOR, TOPIC = "bench/sink", "bench/sink/1", "bench/topic"
ITEMS_PER_CLOCK_READ = 256
BYTES_PER_CLOCK_READ = 1 << 20


class Key(TypedDict):
    key: str


class Library(Protocol):
    def blocking_echo(self) -> Callable[[bytes], bytes]: ...
    def awaited_echo(self) -> Callable[[bytes], Awaitable[bytes]]: ...
    def blocking_put(self) -> Callable[[bytes], int]: ...
    def blocking_download(self, item: bytes) -> Iterable[bytes]: ...
    def awaited_download(self, item: bytes) -> AsyncIterable[bytes]: ...
    def blocking_upload(self, items: Iterator[bytes]) -> None: ...
    async def awaited_upload(self, items: Iterator[bytes]) -> None: ...
    def serve(self, wait: Callable[[], None]) -> None: ...


class Grid:
    def __init__(self, address: str, certificate: str | None, attachment: str | None) -> None:
        import grid
        self.grid: Any = grid
        self.address = address
        self.echo = self.grid.Handler[grid.Raw, grid.Raw](ECHO_ID)
        self.download = self.grid.Handler[grid.Raw, grid.Raw](DOWNLOAD_ID)
        self.upload = self.grid.Handler[grid.Raw, grid.Raw](UPLOAD_ID, input=grid.Raw)
        self.message = self.grid.Handler[grid.Raw, int](name="take")
        self.client = self.grid.Client(f"https://{address}" if certificate else address, tls_ca=certificate)
        self.block: Any = attachment and getattr(self.grid, attachment)

        class Blocks:
            @grid.named("Put", id=METHOD_ID)
            def Put(self, key: str, data: grid.Attachment) -> int:
                raise NotImplementedError

        self.interface: Any = Blocks
        if self.block:
            self.put = self.grid.Handler[self.block[int], int](PUT_ID)
            self.get = self.grid.Handler[int, self.block[int]](GET_ID)

    def blocking_echo(self) -> Callable[[bytes], bytes]:
        if self.block:
            echo = self.grid.Handler[self.block[int], self.block[int]](ECHO_BLOCK_ID)
            return self.with_block(echo, operator.attrgetter("data"))
        return functools.partial(self.client.call, self.echo)

    def awaited_echo(self) -> Callable[[bytes], Awaitable[bytes]]:
        return functools.partial(self.client.aio.call, self.echo)

    def group_echo(self, hedge: bool) -> Callable[[bytes], bytes]:
        return functools.partial(self.client.group().call, self.echo, hedge=hedge)

    def blocking_put(self) -> Callable[[bytes], int]:
        return self.with_block(self.put, int)

    def method_put(self, mode: str) -> Callable[[bytes], int]:
        blocks, call, attached = self.grid.remote(self.interface, self.client), self.client.call, self.grid.Attached
        handler = self.grid.Handler[attached[Key], int](METHOD_ID)
        if mode == "class":
            return lambda data: int(blocks.Put("key", data))
        return lambda data: int(call(handler, attached({"key": "key"}, data)))

    def with_block(self, handler: object, result_of: Callable[[Any], Result]) -> Callable[[bytes], Result]:
        return lambda data: result_of(self.client.call(handler, self.block(0, data)))

    def get_into(self, array: memoryview) -> int:
        """Returns the size of the block."""
        if self.block is not self.grid.Attached:
            return len(self.client.call(self.get, len(array), into=array).data)
        array[:] = self.client.call(self.get, len(array)).data
        return len(array)

    def typed_echo(self) -> Callable[[str], str]:
        """Encodes a string, and checks the type of the response."""
        return functools.partial(self.client.call, self.grid.Handler[str, str](ECHO_ID))

    def blocking_download(self, item: bytes) -> Iterable[bytes]:
        stream: Iterable[bytes] = self.client.stream(self.download, item)
        return stream

    def awaited_download(self, item: bytes) -> AsyncIterable[bytes]:
        stream: AsyncIterable[bytes] = self.client.aio.stream(self.download, item)
        return stream

    def blocking_upload(self, items: Iterator[bytes]) -> None:
        with self.client.stream(self.upload) as stream:
            for item in items:
                stream.write(item)

    async def awaited_upload(self, items: Iterator[bytes]) -> None:
        async with self.client.aio.stream(self.upload) as stream:
            for item in items:
                await stream.write(item)

    def send_messages(self, mode: str, items: Iterator[bytes]) -> int:
        """Sends each to the actor, or publishes it, and waits for its acknowledgement. Returns how many are lost."""
        with self.grid.Node(members=[self.address]) as cluster:
            actor = cluster.actor(ACTOR)
            send = actor.send if mode == "actor" else functools.partial(cluster.publish, TOPIC)
            sent: int = actor.call(self.message)  # starts the subscriber
            for item in items:
                send(self.message, item)
                sent += 1
            return sent + 1 - int(actor.call(self.message))

    def serve(self, wait: Callable[[], None]) -> None:
        class Sink(self.grid.Actor):  # type: ignore[name-defined, misc]
            count = 0

            def on_start(self) -> None:
                self.subscribe(TOPIC)

            @self.grid.on(self.message)  # type: ignore[misc]
            def take(self, _: bytes) -> int:
                self.count += 1
                return self.count

        node = self.grid.Node(local=self.address, members=[])
        node.host(KIND, Sink)
        self.grid.serve(node, self.interface, types.SimpleNamespace(Put=lambda key, data: len(data)))
        node.handle(self.echo)(lambda request: request)
        if self.block:
            @functools.cache
            def stored(size: int) -> bytearray:
                return bytearray(b"x") * size

            node.handle(self.put)(lambda block: len(block.data))
            node.handle(self.get)(lambda size: self.block(size, stored(size)))
        with node:
            wait()


class Grpcio:
    OPTIONS = [("grpc.enable_http_proxy", 0), ("grpc.minimal_stack", 1), ("SingleThreadedUnaryStream", 1),
               ("grpc.max_receive_message_length", -1)]

    def __init__(self, address: str) -> None:
        import grpc  # type: ignore[import]
        self.grpc: Any = grpc
        self.address = address

    def open(self, api: Any) -> Any:
        """Keeps the channel, because grpcio closes one that is collected."""
        self.channel = api.insecure_channel(self.address, self.OPTIONS)
        return self.channel

    def blocking_echo(self) -> Callable[[bytes], bytes]:
        echo: Callable[[bytes], bytes] = self.open(self.grpc).unary_unary(ECHO_METHOD)
        return echo

    def awaited_echo(self) -> Callable[[bytes], Awaitable[bytes]]:
        echo: Callable[[bytes], Awaitable[bytes]] = self.open(self.grpc.aio).unary_unary(ECHO_METHOD)
        return echo

    def blocking_put(self) -> Callable[[bytes], int]:
        put: Callable[[bytes], int] = self.open(self.grpc).unary_unary(PUT_METHOD, response_deserializer=int)
        return put

    def blocking_download(self, item: bytes) -> Iterable[bytes]:
        stream: Iterable[bytes] = self.open(self.grpc).unary_stream(f"{DOWNLOAD_METHOD}{len(item)}")(b"")
        return stream

    def awaited_download(self, item: bytes) -> AsyncIterable[bytes]:
        stream: AsyncIterable[bytes] = self.open(self.grpc.aio).unary_stream(f"{DOWNLOAD_METHOD}{len(item)}")(b"")
        return stream

    def blocking_upload(self, items: Iterator[bytes]) -> None:
        list(self.open(self.grpc).stream_stream(UPLOAD_METHOD)(items))

    async def awaited_upload(self, items: Iterator[bytes]) -> None:
        call = self.open(self.grpc.aio).stream_stream(UPLOAD_METHOD)()
        for item in items:
            await call.write(item)
        await call.done_writing()
        await call.read()

    def serve(self, wait: Callable[[], None]) -> None:
        _, service, method = ECHO_METHOD.split("/")
        echo = self.grpc.unary_unary_rpc_method_handler(lambda request, _: request)
        put = self.grpc.unary_unary_rpc_method_handler(lambda request, _: b"%d" % len(request))
        handlers = [self.grpc.method_handlers_generic_handler(service, {method: echo, PUT_METHOD.split("/")[-1]: put})]
        server = self.grpc.server(ThreadPoolExecutor(), handlers, options=self.OPTIONS)
        server.add_insecure_port(self.address)
        server.start()
        wait()
        server.stop(0)


def items_per_clock_read(item: bytes) -> int:
    return max(1, min(ITEMS_PER_CLOCK_READ, BYTES_PER_CLOCK_READ // len(item)))


class Meter:
    """Counts the responses after the warm-up, and the CPU time of all threads of this process."""

    def __init__(self, warm_up: float, duration: float) -> None:
        self.warm_up, self.duration = warm_up, duration
        self.begin = self.end = math.inf
        self.requests = self.errors = 0
        self.cpu_at_begin: float | None = None
        self.report: dict[str, float | None] = {}

    def count(self, responses: int, whole: bool) -> bool:
        """Returns whether the run goes on. The warm-up starts at the first response."""
        now = time.monotonic()
        self.errors += not whole
        self.requests += responses
        if self.cpu_at_begin is None:
            self.begin = min(self.begin, now + self.warm_up)
            if now >= self.begin:
                self.begin, self.end, self.requests = now, now + self.duration, 0
                self.cpu_at_begin = time.process_time()
        elif now >= self.end and not self.report:
            self.report = {"requests": self.requests, "seconds": now - self.begin, "errors": self.errors,
                           "rps": self.requests / (now - self.begin), "p50_us": None,
                           "client_cpu_s": time.process_time() - self.cpu_at_begin}
        return not self.report

    def items(self, payload: bytes) -> Iterator[bytes]:
        """Repeats `payload` until the run ends."""
        batch = [payload] * items_per_clock_read(payload)
        while self.count(len(batch), True):
            yield from batch


def run_blocking(library: Library, mode: str, payload: bytes, meter: Meter) -> None:
    if mode == "upload":
        return library.blocking_upload(meter.items(payload))
    if mode in MESSAGE_MODES:
        assert isinstance(library, Grid)
        lost = library.send_messages(mode, meter.items(payload))
        meter.report["errors"] = lost
        return
    if mode == "typed" and isinstance(library, Grid):
        typed, text = library.typed_echo(), "x" * len(payload)
        while meter.count(1, len(typed(text)) == len(text)):
            pass
        return
    if mode in ("put", *METHOD_MODES):
        put = library.method_put(mode) if mode != "put" and isinstance(library, Grid) else library.blocking_put()
        while meter.count(1, put(payload) == len(payload)):
            pass
        return
    if mode == "get":
        assert isinstance(library, Grid)
        array = memoryview(bytearray(payload))
        while meter.count(1, library.get_into(array) == len(array)):
            pass
        return
    if mode in ("echo", "typed", *GROUP_MODES):
        echo = (library.group_echo(mode == "hedged") if mode in GROUP_MODES and isinstance(library, Grid)
                else library.blocking_echo())
        while meter.count(1, len(echo(payload)) == len(payload)):
            pass
        return
    batch = items_per_clock_read(payload)
    for index, item in enumerate(library.blocking_download(payload)):
        if index % batch == 0 and not meter.count(batch, len(item) == len(payload)):
            return


async def run_awaited(library: Library, mode: str, inflight: int, payload: bytes, meter: Meter) -> None:
    async def call_repeatedly(echo: Callable[[bytes], Awaitable[bytes]]) -> None:
        while meter.count(1, len(await echo(payload)) == len(payload)):
            pass

    if mode == "upload":
        return await library.awaited_upload(meter.items(payload))
    if mode == "echo":
        echo = library.awaited_echo()
        await asyncio.gather(*(call_repeatedly(echo) for _ in range(inflight)))
        return
    index, batch = 0, items_per_clock_read(payload)
    async for item in library.awaited_download(payload):
        index += 1
        if index % batch == 0 and not meter.count(batch, len(item) == len(payload)):
            return


def encoded_string(size: int) -> bytes:
    """A MessagePack string in its shortest form, which is how bench_default returns it."""
    marker, width = (0xd9, 1) if size < 1 << 8 else (0xda, 2) if size < 1 << 16 else (0xdb, 4)
    return bytes([marker]) + size.to_bytes(width, "big") + b"x" * size


def seconds(text: str) -> float:
    for unit, factor in (("ms", 1e-3), ("us", 1e-6), ("s", 1), ("m", 60)):
        if text.endswith(unit):
            return float(text.removesuffix(unit)) * factor
    raise ValueError(text)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="bench_python", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("role", choices=["run", "serve"])
    parser.add_argument("address")
    parser.add_argument("--library", choices=["grid", "grpcio"], default="grid")
    parser.add_argument("--mode", choices=["echo", "typed", "put", "get", "oneway", "upload", *MESSAGE_MODES,
                                           *METHOD_MODES, *GROUP_MODES], default="echo")
    parser.add_argument("--caller", choices=["blocking", "coroutine"], default="blocking")
    parser.add_argument("--attachment", choices=["Attached", "Shared"],
                        help="grid's class for the payload of a blocking echo, put or get")
    parser.add_argument("--tls", metavar="FILE", help="the server's certificate, for a client of grid")
    parser.add_argument("--inflight", type=int, default=1, help="calls of coroutines")
    parser.add_argument("--size", type=int, default=512, help="bytes of payload, at least 32")
    parser.add_argument("--duration", type=seconds, default=2)
    parser.add_argument("--warm-up", type=seconds, default=0.5)
    parser.add_argument("--server-pid", help="ignored")
    options = parser.parse_args()
    if options.mode in MESSAGE_MODES + METHOD_MODES and (options.library, options.caller) != ("grid", "blocking"):
        parser.error(f"--mode {options.mode} needs --library grid and --caller blocking")
    if options.tls and (options.library, options.role) != ("grid", "run"):
        parser.error("--tls needs run and --library grid")
    if (options.attachment or options.mode in ("put", "get")) and options.caller != "blocking":
        parser.error("--attachment, --mode put and --mode get need --caller blocking")
    if options.mode == "get" and options.library != "grid":
        parser.error("--mode get needs --library grid")
    if options.mode in ("put", "get") and options.library == "grid" and not options.attachment:
        parser.error(f"--mode {options.mode} needs --attachment")
    if options.mode == "typed" and options.caller != "blocking":
        parser.error("--mode typed needs --caller blocking")
    return options


def main() -> None:
    options = parse_options()

    def wait_for_stop() -> None:
        print("ready", options.address, flush=True)
        signal.sigwait({signal.SIGTERM})

    if options.role == "serve":
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    library: Library
    if options.library == "grid":
        library = Grid(options.address, options.tls, options.attachment)
    else:
        library = Grpcio(options.address)
    if options.role == "serve":
        library.serve(wait_for_stop)
        return
    payload = b"x" * options.size if options.mode in ("put", "get", *METHOD_MODES) else encoded_string(options.size)
    meter = Meter(options.warm_up, options.duration)
    if options.caller == "blocking":
        run_blocking(library, options.mode, payload, meter)
    else:
        asyncio.run(run_awaited(library, options.mode, options.inflight, payload, meter))
    print(json.dumps({"system": options.library, "size": options.size, **meter.report}), flush=True)


if __name__ == "__main__":
    main()
