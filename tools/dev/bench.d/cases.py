"""Which cases each kind of run measures."""

import dataclasses

import loads
from loads import (ACTOR, ATTACHED, BESIDE_SMALL, BLOCKING, CAF, CAPNP, GRID, GRPC, IO, KIB, MIB, RAW_TCP, TCP,
                   TOPIC, UNCHECKED, WORKER, ZMQ, Case, System, Words, echo, file_copy, of_release, put)


@dataclasses.dataclass(frozen=True)
class Figure:
    title: str
    key: str  # of a report
    noun: str = "rate"  # for a sentence
    less_is_better: bool = False


P50 = Figure("p50, µs", "p50_us", "p50", less_is_better=True)
RATE = Figure("calls/s", "rps")
ITEMS = Figure("items/s", "rps")
EACH_WAY = Figure("MB/s in each direction", "mb_per_s")
ONE_WAY = Figure("MB/s in one direction", "mb_per_s")
SMALL_P99 = Figure("p99, µs", "small_p99_us", "p99", less_is_better=True)
SERVER_CPU = Figure("server CPU per call, µs", "server_cpu_us", "server CPU", less_is_better=True)
CLIENT_CPU = Figure("client CPU per call, µs", "client_cpu_us", "client CPU", less_is_better=True)
P99 = Figure("p99, µs", "p99_us", "p99", less_is_better=True)
SMALL_RATE = Figure("small calls", "small_requests", "rate of small calls")
WAKE_UPS = Figure("thread switches of the server", "server_switches", "wake-ups", less_is_better=True)
SENDER_CPU = Figure("MB per CPU second of the sender", "mb_per_server_cpu_s", "bytes per CPU second")


@dataclasses.dataclass(frozen=True)
class Row:
    """A row of the headline table."""

    title: str
    figure: Figure
    grid: Case
    peers: tuple[Case, ...] = ()
    in_readme: bool = False
    io_threads: bool = False  # grid is also measured on its I/O threads

    @property
    def cases(self) -> list[Case]:
        """The release runs right after grid, so that both meet the same noise."""
        moved = [loads.on_io_threads(self.grid)] if self.io_threads else []
        return [self.grid, of_release(self.grid), *moved, *self.peers]


def with_io_threads(row: Row) -> Row:
    return dataclasses.replace(row, io_threads=True)


def featured(row: Row) -> Row:
    return dataclasses.replace(with_io_threads(row), in_readme=True)


def echo_row(title: str, figure: Figure, system: System, inflight: int, size: int) -> Row:
    tcp = RAW_TCP if size >= 64 * KIB else TCP  # the faster of the two
    return Row(title, figure, echo(system, inflight, size),
               tuple(echo(peer, inflight, size) for peer in (GRPC, CAPNP, ZMQ, tcp)))


def item_rows(way: str, mode: str, in_readme: bool) -> list[Row]:
    title, peers = f"stream of 200 B items {way} the handler", (loads.items(GRPC, mode),)
    return [Row(f"an awaited {title}", ITEMS, loads.items(GRID, mode), peers, in_readme),
            Row(f"a batched {title}", ITEMS, loads.items(loads.BATCHED, mode), peers)]


# The points of the plot of throughput against size, by size.
BY_SIZE = {
    512: echo_row("512 B, 256 in flight", RATE, GRID, 256, 512),
    4 * KIB: echo_row("4 KiB string, 64 in flight", EACH_WAY, GRID, 64, 4 * KIB),
    64 * KIB: echo_row("64 KiB string, 16 in flight", EACH_WAY, GRID, 16, 64 * KIB),
    4 * MIB: echo_row("4 MiB attachment, 2 in flight", EACH_WAY, ATTACHED, 2, 4 * MIB),
}

CONNECTIONS = Row("512 B, 1,000 connections with one call each", SERVER_CPU, loads.connections(GRID),
                  (loads.connections(GRPC),))

LISTING, REUSED_LISTING = loads.listing(GRID), loads.listing(loads.REUSED)

HEADLINE = [
    featured(echo_row("512 B, one call at a time", P50, GRID, 1, 512)),
    Row("512 B, one call at a time over TLS", P50, echo(BLOCKING.with_tls(), 1), (echo(GRPC.with_tls(), 1),)),
    featured(echo_row("512 B, 16 in flight", RATE, GRID, 16, 512)),
    with_io_threads(BY_SIZE[512]),
    Row("512 B, 16 blocking threads", RATE, loads.blocking_threads()),
    CONNECTIONS,
    Row("512 B, 300 calls/s", SERVER_CPU, loads.open_loop(GRID, 300), (loads.open_loop(GRPC, 300),)),
    Row("a handler that computes for 200 µs, 16 in flight", RATE, loads.computing()),
    Row("a handler that waits 5 ms, 256 in flight", RATE, loads.sleeping(GRID), (loads.sleeping(GRPC),)),
    Row("a handler that holds one lock for 1 ms, 256 in flight", RATE, loads.locking()),
    *item_rows("from", "oneway", in_readme=True),
    *item_rows("to", "upload", in_readme=False),
    featured(Row("a listing of 100 structs, 8 in flight", RATE, LISTING, (loads.listing(GRPC),))),
    with_io_threads(Row("that listing with reused values", RATE, REUSED_LISTING,
                        (loads.listing(loads.GRPC_REUSED),))),
    Row("a 1 MiB string to a quorum of 3, 4 in flight", RATE, loads.quorum()),
    Row("4 KiB string, one call at a time", P50, echo(GRID, 1, 4 * KIB)),
    Row("4 KiB attachment, one call at a time", P50, echo(ATTACHED, 1, 4 * KIB)),
    BY_SIZE[4 * KIB],
    Row("4 KiB attachment, 64 in flight", EACH_WAY, echo(ATTACHED, 64, 4 * KIB)),
    with_io_threads(BY_SIZE[64 * KIB]),
    Row("64 KiB attachment, 16 in flight", EACH_WAY, echo(ATTACHED, 16, 64 * KIB)),
    Row("128 KiB reads into the caller's memory, 8 in flight", ONE_WAY, loads.calls(GRID, "get", 8, 128 * KIB)),
    BY_SIZE[4 * MIB],
    Row("4 MiB attachment over TLS, 2 in flight", EACH_WAY, echo(ATTACHED.with_tls(), 2, 4 * MIB),
        (echo(GRPC.with_tls(), 2, 4 * MIB),)),
    featured(Row("1 MiB puts, 4 in flight", ONE_WAY, put(GRID), (put(GRPC), put(RAW_TCP)))),
    Row("1 MiB puts, unchecked", ONE_WAY, put(UNCHECKED), (put(RAW_TCP),)),
    Row("1 MiB puts beside a small call every 2 ms", ONE_WAY, put(BESIDE_SMALL)),
    Row("the small calls beside those puts", SMALL_P99, put(BESIDE_SMALL)),
    Row("a 1 GiB file as a stream, unchecked", SENDER_CPU, file_copy("grid unchecked", "get"),
        (file_copy("tcp", "get"),)),
]

# The points of the plot of latency against load, by calls/s.
BY_RATE = {rate: Row(f"512 B, {rate:,} calls/s offered", P50, loads.open_loop(GRID, rate),
                     tuple(loads.open_loop(peer, rate) for peer in (GRPC, ZMQ)))
           for rate in (1_000, 5_000, 20_000, 100_000)}

# The changes that make listings faster, by their titles.
FASTER_LISTINGS = {"`Reused` at both ends": REUSED_LISTING,
                   "handler and completions on the I/O threads": loads.on_io_threads(LISTING),
                   "jemalloc at both ends": loads.with_jemalloc(LISTING),
                   "`SharedResponse`": loads.with_shared_response(LISTING)}

# The loads that gain by polling, direct writes and reads and the outbox, and those that could pay for them.
GAINS = [*((RATE, case) for case in (echo(GRID, 1), echo(BLOCKING.with_tls(), 1), echo(GRID, 1, 64 * KIB),
                                     echo(GRID, 16), LISTING, REUSED_LISTING)),
         (CLIENT_CPU, LISTING),
         *((ITEMS, loads.items(BLOCKING, mode, size)) for size in (12_000, 32_000) for mode in ("oneway", "upload"))]
COSTS = [*((figure, loads.open_loop(GRID, rate)) for rate in (300, 10_000, 20_000) for figure in (SERVER_CPU, P99)),
         *((RATE, case) for case in (CONNECTIONS.grid, echo(GRID, 256), echo(GRID, 64, 8 * KIB), loads.mixed())),
         (SMALL_RATE, loads.mixed()),
         *((RATE, loads.on_busy_cores(case)) for case in (echo(GRID, 1), echo(GRID, 16), LISTING)),
         (CLIENT_CPU, loads.far_away(echo(GRID, 1))),
         (WAKE_UPS, loads.idle())]
HTTP_CASES = [loads.HTTP_TEXT, loads.HTTP_STREAM]

SHAPES = ("listing", "request", "object", "log", "integers", "doubles")


def unique(found: list[Case]) -> list[Case]:
    return list(dict.fromkeys(found))


def table_cases() -> list[Case]:
    return unique([case for row in HEADLINE for case in row.cases])


def headline_cases() -> list[Case]:
    plotted = [case for row in BY_RATE.values() for case in (row.grid, *row.peers)]
    found = unique([*table_cases(), *FASTER_LISTINGS.values(), *plotted,
                    *beside_release([*map(loads.codec, SHAPES), loads.COMPILATION])])
    # Copy the files last. A virtual machine may pause some seconds after their memory is freed, which spoils a p99,
    # but not the p50 of the next round's first rows.
    return sorted(found, key=lambda case: case.program == "bench_file")


ASKS_IN_FLIGHT = (1, 256)
SUBSCRIBERS = (1, 10, 100)
REPLICA_READS = [loads.replica_reads(hedged, stalled) for hedged in (False, True) for stalled in (False, True)]
LARGE_UPLOADS = {form: loads.upload(256 * MIB, form)
                 for form in ("plain streams", "quorum", "quorum, one hangs", "quorum, one hangs halfway")}
SMALL_UPLOADS = {form: loads.upload(100 * KIB, form) for form in ("plain streams", "quorum", "quorum, one hangs")}

INFLIGHT = [1, 16, 64, 256, 1024]
SIZES = [0, 32, 512, 4 * KIB, 64 * KIB, MIB]
MAX_IN_FLIGHT = 64 * MIB  # bytes
# The echoes of a run, as (in flight, size).
ENCRYPTED = [(256, 512), (1024, 32), (16, 64 * KIB)]
USUAL = [(1, 512), (64, 512), (256, 512), (1024, 32)]
FULL = [(p, size) for size in SIZES for p in INFLIGHT if p * size <= MAX_IN_FLIGHT]


def beside_release(found: list[Case]) -> list[Case]:
    return [each for case in found for each in (case, of_release(case))]


def tradeoff_cases() -> list[Case]:
    return beside_release(unique([case for _, case in GAINS + COSTS]))


def overload_cases() -> list[Case]:
    return [*(loads.overload(system, times) for times in loads.OFFERED for system in loads.OVERLOADED),
            *map(loads.after_burst, loads.OVERLOADED)]


def further_cases(echoes: list[tuple[int, int]], names: tuple[int, ...] = (1_000, 10_000)) -> list[Case]:
    found = [echo(system, *pair) for pair in echoes for system in (GRID, IO, WORKER, GRPC, CAPNP, ZMQ, TCP)]
    found += [echo(system, *pair) for pair in ENCRYPTED for system in (IO, IO.with_tls(), GRPC.with_tls())]
    found += [echo(system, 2, 4 * MIB) for system in (ATTACHED, ATTACHED.with_tls())]
    found += [loads.polling(system, p) for p in (1, 64) for system in (IO, TCP)]
    found += [loads.stream(system, mode, 512) for mode in ("oneway", "twoway") for system in (IO, WORKER, GRPC, TCP)]
    found += [loads.stream(ZMQ, "oneway", 512)]
    found += [file_copy(system, direction) for direction in ("get", "put") for system in ("grid", "tcp")]
    found += beside_release([loads.node_calls("call"), loads.node_calls("actor"),
                             *(loads.node_calls("names", count) for count in names), loads.node_calls("topic", 100)])
    for count in SUBSCRIBERS:
        found += beside_release([loads.publish(TOPIC, count)])
        found += [loads.publish(peer, count) for peer in loads.TOPIC_PEERS]
    found += [loads.many_topics(system) for system in (TOPIC, *loads.TOPIC_PEERS)]
    found += [loads.ask(system, p) for p in ASKS_IN_FLIGHT for system in (ACTOR, CAF)]
    found += [*REPLICA_READS, *LARGE_UPLOADS.values(), *SMALL_UPLOADS.values(), loads.dispatch(1), loads.dispatch(2)]
    found += beside_release(HTTP_CASES)
    found += [loads.threads(1, 1), loads.threads(2, 4), loads.CIPHER, loads.IDLE_STREAMS, loads.IDLE_CONNECTIONS]
    return unique([*found, *overload_cases(), *beside_release([loads.node_echo(), loads.node_large_echo()])])


def smoke_cases() -> list[Case]:
    """Each kind of case, as short as the others, without the release and without large files."""
    found = [case for case in (*table_cases(), *BY_RATE[1_000].cases, *further_cases([(16, 512)], (1_000,)))
             if not case.timing and case.program != "bench_file" and case not in CONNECTIONS.cases
             and (case.client or not case.released)]
    found += [loads.connections(system, 120) for system in (GRID, GRPC)]
    found += [file_copy(system, direction, 4 * MIB) for direction in ("get", "put")
              for system in ("grid", "grid unchecked", "tcp")]
    found += [*(loads.overload(system, 2) for system in loads.OVERLOADED), loads.replica_reads(True, False),
              put(BESIDE_SMALL), loads.with_shared_response(LISTING), loads.far_away(echo(GRID, 1)),
              loads.on_busy_cores(echo(GRID, 1))]
    return unique([dataclasses.replace(case, timing=None) for case in found])


# Settings of both sides that --tuning holds against the defaults.
SOCKET_OPTIONS: dict[str, Words] = {
    "default": (),
    "delay": ("--no-delay", "0"),
    "quick-ack": ("--quick-ack",),
    **{f"buffers {loads.bytes_text(size)}": ("--socket-buffer", str(size))
       for size in (64 * KIB, 256 * KIB, MIB, 4 * MIB)},
    "unsent any": ("--unsent", "0"),
    **{name: ("--congestion", name) for name in ("reno", "cubic", "bbr")},
}
POLLING: dict[str, Words] = {
    "default": (),
    **{f"poll {budget}": ("--poll", budget) for budget in ("20us", "50us", "100us", "1ms")},
}


def crowded(peers: int) -> Case:
    """Servers that share a core."""
    case = echo(IO, 16 * peers)
    return dataclasses.replace(case, load=f"{case.load}, {peers} servers on a core", ports=peers,
                               run=(*case.run, "--peers", str(peers)))


def tuning_cases() -> list[Case]:
    tuned = [echo(IO, 1), echo(IO, 256), echo(IO, 16, 64 * KIB), loads.stream(IO, "oneway", 512)]
    polled = [*(echo(IO, p) for p in (1, 16, 64)), echo(WORKER, 64), crowded(4),
              *(loads.open_loop(IO, rate) for rate in (1_000, 100_000))]
    return [dataclasses.replace(case, system=name, load=f"{what}, {case.system}: {case.load}",
                                run=(*case.run, *flags), serve=flags,
                                options=(*case.options, name) if flags else case.options)
            for what, found, settings in (("socket options", tuned, SOCKET_OPTIONS), ("polling", polled, POLLING))
            for case in found for name, flags in settings.items()]
