"""What is measured, and what must come out.

A load is what is asked for ("echo 512 B P=256"), a case is one system under one load. Rates are
compared within a load only.
"""

import dataclasses

KIB, MIB = 1024, 1024 * 1024
BULK_IN_FLIGHT = 4  # large echoes
MAX_IN_FLIGHT = 64 * MIB  # bytes
POLL = "50us"
WINDOW = 256  # of streams
WIDE_WINDOW = 8192  # what a stream's window of bytes grows to hold


@dataclasses.dataclass(frozen=True)
class System:
    name: str
    program: str
    flags: tuple = ()  # of the client, which says what serves it
    modes: tuple = ("echo", "oneway", "twoway")
    tls: bool = False
    server_flags: tuple = ()
    options: tuple = ()  # where it departs from the default options, in words for the table


EMBEDDED = "embedded"  # grid/docs/performance.md defines it
ON_IO = (EMBEDDED, "run_on=kIoThread")
ON_IO_ACTORS = (EMBEDDED, "actors on the I/O thread", "large mailbox")
WEBSOCKET = ("TCP_NODELAY", "no auto_fragment", "large write buffer")

IO = System("grid io", "bench_grid", ("--handler", "io"), options=ON_IO)
UNCOUNTED = System("grid io uncounted", "bench_grid", ("--handler", "io", "--count-calls", "0"),
                   server_flags=("--count-calls", "0"), options=(*ON_IO, "count_calls=false"))
TLS = System("grid io TLS", "bench_grid", ("--handler", "io"), tls=True, options=(*ON_IO, "TLS"))
WORKER = System("grid worker", "bench_grid", ("--handler", "worker"), options=(EMBEDDED,))
TYPED = System("grid typed", "bench_grid", ("--handler", "typed"), ("echo",), options=ON_IO)
ACTOR = System("grid actor", "bench_grid", ("--handler", "actor"), ("echo",), options=ON_IO_ACTORS)
ATTACHED = System("grid attachments", "bench_grid", ("--handler", "attached"), ("echo",), options=(EMBEDDED,))
ATTACHED_TLS = dataclasses.replace(ATTACHED, name="grid attachments TLS", tls=True, options=(EMBEDDED, "TLS"))
RAW_TCP = System("raw tcp", "bench_raw_tcp", modes=("echo",), options=("TCP_NODELAY",))
TCP = System("tcp", "bench_tcp", options=("TCP_NODELAY",))
BEAST = System("beast", "bench_beast", options=WEBSOCKET)
PACKED = System("packed beast", "bench_beast_packed", options=WEBSOCKET)
GRPC = System("grpc", "bench_grpc")
PACKED_TLS = System("packed beast TLS", "bench_beast_packed", tls=True, options=(*WEBSOCKET, "TLS"))
GRPC_TLS = System("grpc TLS", "bench_grpc", tls=True, options=("TLS",))
CAPNP = System("capnp", "bench_capnp", modes=("echo", "oneway"))
ZMQ = System("zmq", "bench_zmq", modes=("echo", "oneway"), options=("high-water marks fit the load",))
CAF = System("caf", "bench_caf", modes=("echo",), options=("one scheduler thread",))
TOPIC = System("grid topic", "bench_grid_topics", options=("no log",))
NATS = System("nats", "bench_nats_topics")
SYSTEMS = [IO, WORKER, TYPED, TCP, PACKED, BEAST, ZMQ, CAPNP, GRPC]
ACTORS = [ACTOR, IO, CAF]  # the second asks no actor, for comparison
BASELINES = [RAW_TCP, TCP, PACKED, BEAST, ZMQ, GRPC, CAF, NATS]
DEFAULT = System("default", "bench_grid")  # as its options are, among those of --tuning


@dataclasses.dataclass(frozen=True)
class Case:
    load: str
    system: str
    program: str
    run: tuple  # arguments of the client, or of a program that needs no server
    serve: tuple | None = None  # arguments of the servers
    ports: int = 1  # that follow each other: one for each server, or what the program listens on
    timed: bool = True  # takes --duration
    wide: bool = False  # two cores for each side
    own_cores: int = 1  # of a program without a server
    patient: bool = False  # so much is in flight that an answer takes most of a second
    tls: bool = False  # both ends get the file of a certificate
    options: tuple = ()  # where it departs from the default options; empty: nowhere
    timing: tuple | None = None  # its own warm-up and duration, in place of those of the run
    repeats: int = 1  # in each round
    client: str | None = None  # "gridctl" for a gridnode; otherwise the program is its own client
    released: bool = False  # the programs are those of --release

    @property
    def name(self):
        return f"{self.load}, {self.system}"


def bytes_text(size):
    for unit, name in ((MIB, "MiB"), (KIB, "KiB")):
        if size >= unit and size % unit == 0:
            return f"{size // unit} {name}"
    return f"{size} B"


def echo(system, inflight, size, poll=False, rate=None):
    load = f"echo {bytes_text(size)} P={inflight}"
    spin, extra = (), ()
    if poll:
        load += " polling"
        spin = ("--poll", POLL)
    if rate:
        load = f"open loop {bytes_text(size)} {rate // 1000}k/s"
        extra = ("--rate", str(rate))
    run = ("--mode", "echo", "--inflight", str(inflight), "--size", str(size), *extra)
    return Case(load, system.name, system.program, (*run, *system.flags, *spin),
                (*system.server_flags, *spin), tls=system.tls,
                options=(*system.options, *([f"polls for {POLL}"] if poll else [])))


def ask(system, inflight, size=512):
    """Requests to a remote actor."""
    case = echo(system, inflight, size)
    return dataclasses.replace(case, load=f"actor ask P={inflight} {bytes_text(size)}")


def sends(system, acknowledge=None):
    """One actor to another of its process, on one core."""
    flags = ("--acknowledge", acknowledge) if acknowledge else ()
    name = f"{system.name} {acknowledge}" if acknowledge else system.name
    options = system.options
    if acknowledge:
        options += ("local directory",)
    if acknowledge == "delivered":
        options += ("acknowledge=kDelivered",)
    return Case(f"actor sends W={WINDOW}", name, f"{system.program}_sends",
                ("--inflight", str(WINDOW), *flags), ports=0, options=options)


def publish(system, subscribers):
    """Everything on one core: the publisher, what is between them, and all that subscribe."""
    run = ("--inflight", str(WINDOW), "--subscribers", str(subscribers))
    return Case(f"publish 128 B to {subscribers}", system.name, f"{system.program}_sends", run,
                ports=2, options=system.options)


def node_calls(form, targets=1):
    """Two nodes, each on a core of its own, with the default options. `form` is that of bench_grid_calls_sends."""
    system = {"plain": "plain handler", "kept": "kept handle", "names": f"To(name), {targets:,} names",
              "topic": f"Publish, {targets} subscribers"}[form]
    return Case("node calls 128 B P=64", system, "bench_grid_calls_sends",
                ("--inflight", "64", "--to", form, "--targets", str(targets)), ports=2, options=("no log",),
                own_cores=2)


def replica_reads(hedged, stalled):
    """An open loop over a group of three replicas. A stall takes 200 ms of each second."""
    flags = (*(["--hedge"] if hedged else []), *(["--stall"] if stalled else []))
    system = f"{'hedged' if hedged else 'round robin'}, {'one stalls' if stalled else 'healthy'}"
    return Case("3 replicas 4 KiB 2k/s", system, "bench_grid_hedges_sends", flags, ports=3,
                options=("no log",), own_cores=2, timing=("300ms", "2s"))


def starts():
    """Calls to actors that start for that."""
    return Case(f"actor starts W={WINDOW}", "grid", "bench_grid_starts_sends",
                ("--inflight", str(WINDOW)), ports=2, options=("no log",))


def stream(system, mode, size, window=WINDOW):
    run = ("--mode", mode, "--inflight", str(window), "--size", str(size), *system.flags)
    options = (EMBEDDED, "fixed window") if system.program == IO.program else system.options
    return Case(f"{mode} {bytes_text(size)} W={window}", system.name, system.program, run, (),
                tls=system.tls, options=options)


def beside_bulk(fragments):
    """Small requests, one at a time, while large ones go over the same connection."""
    run = ("--mode", "echo", "--inflight", "1", "--size", "512", "--bulk", str(4 * MIB),
           "--fragments", str(64 * KIB if fragments else 0), *IO.flags)
    how = "in fragments" if fragments else "whole"
    return Case(f"echo 512 B P=1 beside 4 MiB {how}", IO.name, IO.program, run, (), wide=True,
                options=IO.options if fragments else (*IO.options, "fragment_bytes=0"))


def beside_nothing():
    """The same small requests alone."""
    run = ("--mode", "echo", "--inflight", "1", "--size", "512", *IO.flags)
    return Case("echo 512 B P=1 beside nothing", IO.name, IO.program, run, (), wide=True,
                options=IO.options)


def open_loop(rate):
    """More in flight than ever will be, so that nothing but the rate begins a request."""
    return echo(IO, 16384, 512, rate=rate)


def threads(count, peers):
    """`count` I/O threads, and as much in flight for each peer; every peer has a thread."""
    run = ("--mode", "echo", "--inflight", str(256 * peers), "--size", "512", *IO.flags,
           "--io-threads", str(count), "--peers", str(peers))
    return Case(f"{count} threads, {peers} peers" if count > 1 else "1 thread, 1 peer", IO.name,
                IO.program, run, (), ports=peers, wide=count > 1, options=IO.options)


# 64 for each of the 64 * 63 pairs of the largest mesh: with few, there is nothing to merge.
MESH_INFLIGHT = 64 * 64 * 63


def mesh(managers, inflight=MESH_INFLIGHT):
    run = ("--managers", str(managers), "--inflight", str(inflight), "--size", "512")
    return Case(f"mesh of {managers} P={inflight}", "grid", "bench_mesh", run, ports=managers,
                patient=True, options=(*ON_IO, "no workers", "large max_inflight and max_output_bytes"))


# The bottleneck of the overload benchmark (bench/common/overload.h). The disk has as many slots as
# grid has workers by default, so that neither the threads nor the CPU limit a server.
DISK_SLOTS, DISK_MS = 8, 5
CAPACITY = DISK_SLOTS * 1000 // DISK_MS  # calls/s
DEADLINE_MS = 200
OFFERED = [0.5, 1, 2, 5, 10]  # multiples of the capacity
OVERLOADED = [System("grid", "bench_grid_overload"), System("grpc", "bench_grpc_overload")]


def overload(system, times):
    """An open loop at `times` the capacity. The warm-up lasts several deadlines, to fill the queues."""
    run = ("--rate", f"{times * CAPACITY:g}", "--deadline", f"{DEADLINE_MS}ms", "--size", "32")
    serve = ("--slots", str(DISK_SLOTS), "--service-time", f"{DISK_MS}ms")
    return Case(f"overload {times:g} × capacity", system.name, system.program, run, serve,
                timing=("750ms", "1s"))


def after_burst(system):
    """The lowest load, with 2 s of the highest in it. The measurement begins 1 s after the burst."""
    case = overload(system, OFFERED[0])
    burst = ("--burst-rate", str(OFFERED[-1] * CAPACITY), "--burst-begin", "500ms",
             "--burst-length", "2s")
    return dataclasses.replace(case, load=f"overload {OFFERED[0]:g} ×, 1 s after a burst",
                               run=(*case.run, *burst), timing=("3500ms", "500ms"))


def overload_cases():
    return [*(overload(system, times) for times in OFFERED for system in OVERLOADED),
            *map(after_burst, OVERLOADED)]


def node_echo(released):
    """gridctl against gridnode, both of this tree or both of an earlier release.

    Handler 78, the usual echo, runs on the I/O thread. Handler 2 runs on a worker, and echoes with
    a prefix. The target leaves little room for noise, so the two sides alternate in each round.
    """
    run = ("--handler", "2", "--subroute", "sub/route", "--inflight", "256", "--size", "512")
    return Case("gridnode worker echo 512 B P=256", "release" if released else "grid", "gridnode", run,
                (), repeats=5, client="gridctl", released=released)


def node_large_echo(released):
    """The same with large payloads: a program that knows no attachments."""
    run = ("--inflight", str(BULK_IN_FLIGHT), "--size", str(4 * MIB))
    return dataclasses.replace(node_echo(released), load=f"gridnode echo 4 MiB P={BULK_IN_FLIGHT}", run=run,
                               repeats=3)


def file_copy(by, direction, size=1024 * MIB):
    """One side reads a file and the other writes it. Each MiB counts as a request."""
    serve = ("--by", by, "--file-size", str(size))
    run = (*serve, "--direction", direction, "--mode", "oneway", "--size", str(MIB))
    return Case(f"{direction} a file, for each MiB", by, "bench_file", run, serve,
                options=("no log",) if by == "grid" else ())


def idle_streams():
    return Case("idle stream", "grid", "bench_idle", ("--streams", "100000"), timed=False,
                options=(EMBEDDED, "no workers", "large max_inflight"))


def idle_connections():
    return Case("idle connection", "grid", "bench_idle", ("--connections", "200"), timed=False,
                options=(EMBEDDED, "no workers", "max_pre_handshake=200"))


def micro(load, program, name, options=()):
    """One benchmark of a program of Google Benchmark's."""
    run = (f"--benchmark_filter=^{name}(/iterations:.*)?$", "--benchmark_format=json",
           "--benchmark_min_time=0.05")
    return Case(load, "grid", program, run, ports=0, timed=False, options=options)


SESSION = micro("two sessions, no I/O, 512 B", "session_bench", "Requests/512/batch:256")
LOOPBACK = micro("two managers, 512 B", "connection_bench", "Loopback/tls:0", ON_IO)
LOOPBACK_TLS = micro("two managers, TLS, 512 B", "connection_bench", "Loopback/tls:1", (*ON_IO, "TLS"))
THREADS = micro("typed call from another thread to a worker, P=64", "connection_bench",
                "FromAnotherThread/in_flight:64", ("no log",))
CIPHER = dataclasses.replace(micro("AES-256-GCM", "connection_bench", "Cipher"), system="openssl")


INFLIGHT = [1, 16, 64, 256, 1024]
ASKED = [1, 64, 256, 1024]
SIZES = [0, 32, 512, 4 * KIB, 64 * KIB, MIB]
# What is echoed: (in flight, size).
SMOKE = [(16, 512)]
SMOKE_IN_MESH = 1024
ENCRYPTED = [(1, 512), (256, 512), (1024, 32), (16, 64 * KIB)]
USUAL = [(1, 32), (1024, 32), *((p, 512) for p in INFLIGHT), (256, 4 * KIB), (16, 64 * KIB),
         (16, MIB)]
FULL = [(p, size) for size in SIZES for p in INFLIGHT if p * size <= MAX_IN_FLIGHT]


def all_cases(echoes, most_in_mesh=MESH_INFLIGHT, names=(1_000, 10_000, 100_000), file_size=1024 * MIB):
    cases = [echo(system, *pair) for pair in echoes for system in SYSTEMS]
    cases += [echo(system, *pair) for pair in ENCRYPTED for system in (TLS, PACKED_TLS, GRPC_TLS)]
    cases += [echo(UNCOUNTED, 256, 512)]
    cases += [echo(system, BULK_IN_FLIGHT, size) for size in (MIB, 4 * MIB)
              for system in (ATTACHED, ATTACHED_TLS, IO, TYPED, RAW_TCP, TCP, ZMQ)]
    cases += [file_copy(by, direction, file_size) for direction in ("get", "put") for by in ("grid", "tcp")]
    cases += [echo(system, p, 512, poll=True) for p in (1, 16, 64) for system in (IO, TCP)]
    cases += [stream(system, mode, size) for mode in ("oneway", "twoway") for size in (32, 512)
              for system in SYSTEMS if mode in system.modes]
    cases += [stream(system, "oneway", 512, WIDE_WINDOW) for system in (IO, TCP, PACKED, BEAST)]
    cases += [ask(system, p) for p in ASKED for system in ACTORS]
    cases += [*(sends(ACTOR, level) for level in ("delivered", "processed")), sends(CAF)]
    cases += [publish(system, count) for count in (1, 10, 100) for system in (TOPIC, NATS)]
    cases += [node_calls("plain"), node_calls("kept"), node_calls("topic", 100), starts()]
    cases += [node_calls("names", count) for count in names]
    cases += [replica_reads(hedged, stalled) for hedged in (False, True) for stalled in (False, True)]
    cases += [beside_nothing(), *(beside_bulk(fragments) for fragments in (False, True))]
    cases += [open_loop(rate) for rate in (1_000, 100_000, 500_000)]
    cases += [threads(1, 1), threads(2, 4)]
    cases += [mesh(managers, most_in_mesh) for managers in (2, 4, 16, 64)]
    cases += [mesh(managers, most_in_mesh // 16) for managers in (4, 64)]
    cases += [SESSION, LOOPBACK, LOOPBACK_TLS, THREADS, CIPHER, idle_streams(), idle_connections()]
    cases += [*overload_cases(), node_echo(False), node_echo(True), node_large_echo(False), node_large_echo(True)]
    return cases


def smoke_cases():
    """Of the cases that have times of their own, one for each program, as short as the others."""
    found = [case for case in all_cases(SMOKE, SMOKE_IN_MESH, (1_000,), 4 * MIB) if not case.timing]
    found += [*(overload(system, 2) for system in OVERLOADED), replica_reads(True, False)]
    return [dataclasses.replace(case, timing=None, repeats=1) for case in found]


# Settings of both sides that --tuning holds against the defaults.
SOCKET_OPTIONS = {
    "default": (),
    "delay": ("--no-delay", "0"),
    "quick-ack": ("--quick-ack",),
    **{f"buffers {bytes_text(size)}": ("--socket-buffer", str(size))
       for size in (64 * KIB, 256 * KIB, MIB, 4 * MIB)},
    "unsent any": ("--unsent", "0"),
    **{name: ("--congestion", name) for name in ("reno", "cubic", "bbr")},
}
POLLING = {
    "default": (),
    **{f"poll {budget}": ("--poll", budget) for budget in ("20us", "50us", "100us", "1ms")},
}


def crowded(peers):
    """Servers that share a core."""
    case = echo(IO, 16 * peers, 512)
    return dataclasses.replace(case, load=f"{case.load}, {peers} servers on a core", ports=peers,
                               run=(*case.run, "--peers", str(peers)))


def tuning_cases():
    loads = [echo(IO, 1, 512), echo(IO, 256, 512), echo(IO, 16, 64 * KIB), stream(IO, "oneway", 512)]
    polled = [*(echo(IO, p, 512) for p in (1, 16, 64)), echo(WORKER, 64, 512), crowded(4),
              *(open_loop(rate) for rate in (1_000, 100_000))]
    return [dataclasses.replace(case, system=name, load=f"{what}, {case.system}: {case.load}",
                                run=(*case.run, *flags), serve=flags,
                                options=(*case.options, name) if flags else case.options)
            for what, cases, settings in (("socket options", loads, SOCKET_OPTIONS),
                                          ("polling", polled, POLLING))
            for case in cases for name, flags in settings.items()]


@dataclasses.dataclass(frozen=True)
class Target:
    """The ratio of a case's `key` to another's must not be below (or above) the bound.

    With `peak` in place of `against`, the ratio is to the highest of those cases. With neither, it
    is a budget: a bound on a count that does not depend on the speed of the machine.

    A baseline that is broken lets everything pass. So one that is there to be the ceiling has to
    prove it: `plain` is what it must beat, BEYOND times, before it is compared with.

    With a `cipher`, `against` counts as if each end had also put all its payload through that.
    """

    what: str
    case: Case
    against: Case | None
    key: str
    bound: float
    at_least: bool = True
    plain: Case | None = None
    cipher: Case | None = None
    peak: tuple = ()

    @property
    def is_ratio(self):
        return bool(self.against or self.peak)


BEYOND = 2  # packed frames are worth twenty times as much, when they are packed


def of_packed(system, bound, load):
    """`load` makes a system's case."""
    return Target("rate vs packed Beast", load(system), load(PACKED), "rps", bound, plain=load(BEAST))


def targets():
    small, usual, quick, one, large = (1024, 32), (256, 512), (64, 512), (1, 512), (16, 64 * KIB)
    at_most = {"at_least": False}
    bulk = (BULK_IN_FLIGHT, 4 * MIB)
    grid = OVERLOADED[0]
    return [
        of_packed(IO, 0.85, lambda system: echo(system, *usual)),
        Target("rate vs ZeroMQ", echo(IO, *usual), echo(ZMQ, *usual), "rps", 2.5),
        Target("rate vs gRPC", echo(IO, *usual), echo(GRPC, *usual), "rps", 40),
        of_packed(IO, 0.6, lambda system: echo(system, *small)),
        of_packed(WORKER, 0.4, lambda system: echo(system, *usual)),
        Target("rate vs grid io", echo(WORKER, *usual), echo(IO, *usual), "rps", 0.6),
        Target("p50 vs Beast", echo(IO, *one), echo(BEAST, *one), "p50_us", 1.15, **at_most),
        Target("p50 vs TCP", echo(IO, *one, poll=True), echo(TCP, *one, poll=True), "p50_us", 2,
               **at_most),
        Target("rate vs no polling", echo(IO, *quick, poll=True), echo(IO, *quick), "rps", 3),
        Target("rate vs gRPC", echo(IO, *quick, poll=True), echo(GRPC, *quick), "rps", 25),
        of_packed(IO, 0.45, lambda system: stream(system, "oneway", 512)),
        of_packed(IO, 0.7, lambda system: stream(system, "oneway", 512, WIDE_WINDOW)),
        *(Target("rate vs no TLS", echo(TLS, *load), echo(IO, *load), "rps", bound)
          for load, bound in ((usual, 0.47), (small, 0.8), (large, 0.31))),
        *(Target("rate vs no TLS plus cipher time", echo(TLS, *load), echo(IO, *load),
                 "bytes_per_s", 0.7, cipher=CIPHER) for load in (usual, small, large)),
        Target("rate vs packed Beast with TLS", echo(TLS, *usual), echo(PACKED_TLS, *usual), "rps", 1.2,
               plain=echo(BEAST, *usual)),
        Target("rate vs gRPC with TLS", echo(TLS, *usual), echo(GRPC_TLS, *usual), "rps", 25),
        Target("rate vs count_calls=false", echo(IO, *usual), echo(UNCOUNTED, *usual), "rps", 0.97),
        Target("rate vs Beast", echo(IO, *large), echo(BEAST, *large), "bytes_per_s", 0.9),
        Target("rate vs raw TCP", echo(ATTACHED, *bulk), echo(RAW_TCP, *bulk), "rps", 0.9),
        Target("rate vs ZeroMQ", echo(ATTACHED, *bulk), echo(ZMQ, *bulk), "rps", 1),
        Target("rate vs no TLS plus cipher time", echo(ATTACHED_TLS, *bulk), echo(ATTACHED, *bulk),
               "bytes_per_s", 0.8, cipher=CIPHER),
        Target("rate vs release", node_large_echo(False), node_large_echo(True), "rps", 1.5),
        *(Target("CPU of both sides vs TCP", file_copy("grid", direction), file_copy("tcp", direction),
                 "cpu_us", 1.2, **at_most) for direction in ("get", "put")),
        Target("rate vs CAF", ask(ACTOR, 256), ask(CAF, 256), "rps", 5),
        *(Target("rate vs a plain handler", ask(ACTOR, p), ask(IO, p), "rps", 0.5)
          for p in (1, 64, 256)),
        Target("rate vs CAF", sends(ACTOR, "delivered"), sends(CAF), "rps", 0.4),
        *(Target("rate vs a plain handler", case, node_calls("plain"), "rps", 0.5)
          for case in (node_calls("kept"), node_calls("names", 10_000))),
        Target("rate vs 1,000 names", node_calls("names", 100_000), node_calls("names", 1_000), "rps", 0.8),
        # Each publication is 100 deliveries.
        Target("rate vs a plain handler", node_calls("topic", 100), node_calls("plain"), "rps", 0.04),
        *(Target("rate vs NATS", publish(TOPIC, count), publish(NATS, count), "rps", bound)
          for count, bound in ((1, 1.0), (10, 1.5), (100, 2.0))),
        Target("p99 vs healthy", replica_reads(True, True), replica_reads(True, False), "p99_us", 3,
               **at_most),
        Target("p99 vs no bulk calls", beside_bulk(True), beside_nothing(), "p99_us", 5, **at_most),
        Target("bulk rate vs no fragments", beside_bulk(True), beside_bulk(False),
               "bulk_bytes_per_s", 0.95),
        Target("rate vs 1 thread, 1 peer", threads(2, 4), threads(1, 1), "rps", 1.7),
        Target("rate vs mesh of 4", mesh(64), mesh(4), "rps", 0.8),
        *(Target("goodput vs peak", overload(grid, times), None, "rps", 0.9,
                 peak=tuple(overload(grid, each) for each in OFFERED)) for times in (2, 10)),
        # Failed calls count here. Otherwise a server that still rejects most calls would pass.
        Target("p99 of all calls vs no burst", after_burst(grid), overload(grid, OFFERED[0]),
               "p99_all_us", 2, **at_most),
        Target("rate vs release", node_echo(False), node_echo(True), "rps", 0.95),
        *(Target("allocations per request", case, None, "allocations", 0, **at_most)
          for case in (SESSION, LOOPBACK, LOOPBACK_TLS, THREADS)),
        Target("bytes, both ends", idle_streams(), None, "bytes_per_stream", 4 * KIB, **at_most),
        # The dialling ends have a manager each, which is no part of a connection.
        Target("bytes, accepting end", idle_connections(), None, "bytes_per_accepting_end",
               64 * KIB, **at_most),
    ]


def target_cases():
    """What the targets look at, each once."""
    found = (case for target in targets()
             for case in (*target.peak, target.case, target.against, target.plain, target.cipher))
    return list(dict.fromkeys(case for case in found if case))
