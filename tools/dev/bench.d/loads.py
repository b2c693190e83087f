"""The systems, and the loads that they can be given.

A load is the work that is asked for ("echo 512 B P=256"), and a case is one system under one load.
"""

import dataclasses

KIB, MIB = 1024, 1024 * 1024
POLL = "50us"
WINDOW = 256  # of streams

Words = tuple[str, ...]


@dataclasses.dataclass(frozen=True)
class System:
    name: str
    program: str
    flags: Words = ()  # of the client, which says what serves it
    options: Words = ()  # where it departs from the default options, in words for the table
    tls: bool = False

    def with_tls(self) -> "System":
        return dataclasses.replace(self, name=f"{self.name} TLS", options=(*self.options, "TLS"), tls=True)


# The README's form.
GRID = System("grid", "bench_default")
BLOCKING = System("grid", "bench_default", ("--caller", "blocking"))
ATTACHED = System("grid attachments", "bench_default", ("--attachment",))
UNCHECKED = System("grid unchecked", "bench_default", ("--unchecked",))
REUSED = System("grid reused", "bench_default", ("--reused",))
BATCHED = System("grid batched", "bench_default", ("--batched",))
BESIDE_SMALL = System("grid beside small calls", "bench_default", ("--small-calls-every", "2ms"))

# Other forms, which bench/README.md defines.
EMBEDDED = "embedded"
IO = System("grid io", "bench_grid", ("--handler", "io"), (EMBEDDED, "raw bytes", "run_on=kIoThread"))
WORKER = System("grid worker", "bench_grid", ("--handler", "worker"), (EMBEDDED, "raw bytes"))
ACTOR = System("grid actor", "bench_grid_actors", options=(EMBEDDED, "one actor thread", "large mailbox"))
TOPIC = System("grid topic", "bench_grid_topics_sends")
HTTP = System("grid", "bench_http")
GRID_OVERLOAD = System("grid", "bench_grid_overload")

RAW_TCP = System("raw tcp", "bench_raw_tcp", options=("TCP_NODELAY",))
TCP = System("tcp", "bench_tcp", options=("TCP_NODELAY",))
GRPC = System("grpc", "bench_grpc")
GRPC_REUSED = System("grpc reused", "bench_grpc", ("--reused",))
GRPC_OVERLOAD = System("grpc", "bench_grpc_overload")
CAPNP = System("capnp", "bench_capnp")
ZMQ = System("zmq", "bench_zmq", options=("high-water marks fit the load",))
CAF = System("caf", "bench_caf", options=("one scheduler thread",))
NATS = System("nats", "bench_nats_topics_sends")
NATS_ACKED = System("nats acknowledged", NATS.program, ("--acknowledge",))
TOPIC_PEERS = (NATS, NATS_ACKED)

# The names that readers know, by the name of the system.
PEER_TITLES = {"grpc": "gRPC", "grpc TLS": "gRPC", "grpc reused": "gRPC", "capnp": "Cap'n Proto", "zmq": "ZeroMQ",
               "tcp": "plain TCP", "raw tcp": "plain TCP", "caf": "CAF", "nats": "NATS",
               "nats acknowledged": "NATS, acknowledged"}


@dataclasses.dataclass(frozen=True)
class Case:
    load: str
    system: str
    program: str
    run: Words  # arguments of the client, or of a program that needs no server
    serve: Words | None = None  # arguments of the servers
    ports: int = 1  # that follow each other: one for each server, or what the program listens on
    timed: bool = True  # takes --duration
    wide: bool = False  # two cores for each side
    shared_cores: bool = False  # both sides may use the server's core and the client's
    own_cores: int = 1  # of a program without a server
    tls: bool = False  # both ends get the file of a certificate
    options: Words = ()  # where it departs from the default options; empty: nowhere
    timing: tuple[str, str] | None = None  # its own warm-up and duration, in place of those of the run
    client: str | None = None  # "gridctl" for a gridnode; otherwise the program is its own client
    server: str = ""  # the program that serves, if it is another one
    released: bool = False  # the programs are those of the last release; with a `client`, those of --release
    preload: str = ""  # the name of a library for the LD_PRELOAD of both ends
    distance: str = ""  # the time that a relay adds to each round trip
    busy_cores: bool = False  # a busy thread runs on the core of each side
    cost: str = ""  # the key of a figure that codec_costs.py measures once, outside the rounds

    @property
    def name(self) -> str:
        return f"{self.load}, {self.system}"


def of_release(case: Case) -> Case:
    return dataclasses.replace(case, system=case.system.replace("grid", "release"), released=True)


def on_io_threads(case: Case) -> Case:
    """A case of bench_default, with its handler and its completions on the I/O threads."""
    run = tuple(word for word in case.run if word not in BLOCKING.flags)
    return dataclasses.replace(case, system=f"{case.system} on I/O threads", run=(*run, "--caller", "callback"),
                               serve=("--io-thread",), options=(*case.options, "run_on=kIoThread", "callbacks"))


def with_jemalloc(case: Case) -> Case:
    return dataclasses.replace(case, system=f"{case.system} with jemalloc", preload="jemalloc",
                               options=(*case.options, "jemalloc"))


def with_shared_response(case: Case) -> Case:
    return dataclasses.replace(case, system=f"{case.system} with SharedResponse", serve=("--shared-response",))


def grpc_form(case: Case) -> str:
    """The API of gRPC's server, and the type of its messages."""
    api = "synchronous" if "--sleep" in (case.serve or ()) else "queue"
    messages = "reused Protobuf" if "--reused" in case.run else "Protobuf" if "list" in case.run else "bytes"
    return f"{api}, {messages}{', buffer hint' if {'oneway', 'upload'} & set(case.run) else ''}"


def bytes_text(size: int) -> str:
    for unit, name in ((MIB, "MiB"), (KIB, "KiB")):
        if size >= unit and size % unit == 0:
            return f"{size // unit} {name}"
    return f"{size} B"


def calls(system: System, mode: str, inflight: int, size: int) -> Case:
    run = ("--mode", mode, "--inflight", str(inflight), "--size", str(size), *system.flags)
    return Case(f"{mode} {bytes_text(size)} P={inflight}", system.name, system.program, run, (),
                tls=system.tls, options=system.options)


def echo(system: System, inflight: int, size: int = 512) -> Case:
    # With one call in flight, a program in the README's form blocks.
    if system in (GRID, ATTACHED) and inflight == 1:
        system = dataclasses.replace(system, flags=(*system.flags, *BLOCKING.flags))
    return calls(system, "echo", inflight, size)


def put(system: System) -> Case:
    # The p99 of the small calls needs several hundred of them.
    return dataclasses.replace(calls(system, "put", 4, MIB), timing=("200ms", "1s") if system == BESIDE_SMALL else None)


def blocking_threads() -> Case:
    return dataclasses.replace(echo(BLOCKING, 16), load="echo 512 B from 16 threads")


def computing() -> Case:
    case = echo(GRID, 16)
    return dataclasses.replace(case, load="compute 200 µs P=16", run=(*case.run, "--handler", "compute"),
                               shared_cores=True)


def sleeping(system: System) -> Case:
    case = dataclasses.replace(echo(system, 256), load="sleep 5 ms P=256")
    if system == GRPC:
        return dataclasses.replace(case, serve=("--sleep",), options=("MAX_POLLERS=512",))
    return dataclasses.replace(case, run=(*case.run, "--handler", "sleep"))


def locking() -> Case:
    case = echo(GRID, 256)
    return dataclasses.replace(case, load="one lock for 1 ms P=256", run=(*case.run, "--handler", "lock"))


def items(system: System, mode: str, size: int = 200) -> Case:
    """One stream with the default window."""
    return dataclasses.replace(calls(system, mode, 1, size), load=f"{mode} {bytes_text(size)} items")


def listing(system: System, inflight: int = 8) -> Case:
    return dataclasses.replace(calls(system, "list", inflight, 0), load=f"list 100 structs P={inflight}")


def connections(system: System, count: int = 1000) -> Case:
    """Each has one call in flight. The client is that of bench/common/many_connections.h."""
    case = echo(system, count)
    return dataclasses.replace(case, load=f"{count} connections 512 B", run=(*case.run, "--many-connections"))


def quorum() -> Case:
    """The three servers share a core."""
    case = calls(GRID, "put", 4, MIB)
    return dataclasses.replace(case, load="quorum of 3, 1 MiB string P=4", run=(*case.run, "--replicas", "3"), ports=3)


def polling(system: System, inflight: int) -> Case:
    case, spin = echo(system, inflight), ("--poll", POLL)
    return dataclasses.replace(case, load=f"{case.load} polling", run=(*case.run, *spin), serve=spin,
                               options=(*case.options, f"polls for {POLL}"))


def open_loop(system: System, rate: int) -> Case:
    """A call that waits for one of the places in flight has that wait in its latency."""
    case = echo(system, 256)
    offered = f"{rate // 1000}k" if rate % 1000 == 0 else str(rate)
    return dataclasses.replace(case, load=f"open loop 512 B {offered}/s", run=(*case.run, "--rate", str(rate)))


def idle() -> Case:
    """The connection's only call is made in the warm-up."""
    case = echo(GRID, 1)
    return dataclasses.replace(case, load="idle node", run=(*case.run, "--rate", "0.01"), timing=("250ms", "2s"))


def mixed(inflight: int = 8) -> Case:
    """Listings, and on their connection one small blocking call after another."""
    case = listing(GRID, inflight)
    return dataclasses.replace(case, load=f"{case.load} and small calls", run=(*case.run, "--small-calls-every", "1us"))


def far_away(case: Case) -> Case:
    return dataclasses.replace(case, load=f"{case.load}, 1 ms away", distance="1ms")


def on_busy_cores(case: Case) -> Case:
    return dataclasses.replace(case, load=f"{case.load}, busy cores", busy_cores=True)


HTTP_TEXT = dataclasses.replace(calls(HTTP, "echo", 1, 2 * MIB), load="HTTP echo 2 MiB")
HTTP_STREAM = dataclasses.replace(items(HTTP, "oneway"), load="HTTP stream of 200 B items")


def stream(system: System, mode: str, size: int) -> Case:
    options = (*system.options, "fixed window") if system.program == IO.program else system.options
    return dataclasses.replace(calls(system, mode, WINDOW, size), load=f"{mode} {bytes_text(size)} W={WINDOW}",
                               options=options)


def file_copy(system: str, direction: str, size: int = 1024 * MIB) -> Case:
    """One side reads a file and the other writes it. Each MiB counts as a call."""
    by = {"grid": ("--by", "grid"), "grid unchecked": ("--by", "grid", "--unchecked"), "tcp": ("--by", "tcp")}
    serve = (*by[system], "--file-size", str(size))
    run = (*serve, "--direction", direction, "--mode", "oneway", "--size", str(MIB))
    return Case(f"{direction} a file, for each MiB", system, "bench_file", run, serve)


def threads(count: int, peers: int) -> Case:
    """`count` I/O threads, and as much in flight for each peer; every peer has a thread."""
    case = echo(IO, 256 * peers)
    return dataclasses.replace(case, load=f"{count} threads, {peers} peers" if count > 1 else "1 thread, 1 peer",
                               run=(*case.run, "--io-threads", str(count), "--peers", str(peers)), ports=peers,
                               wide=count > 1)


def ask(system: System, inflight: int) -> Case:
    """Requests to a remote actor."""
    return dataclasses.replace(echo(system, inflight), load=f"actor ask P={inflight} 512 B")


def publish(system: System, subscribers: int) -> Case:
    """The publisher, the subscribers and anything between them share one core."""
    run = ("--inflight", str(WINDOW), "--subscribers", str(subscribers), *system.flags)
    return Case(f"publish 128 B to {subscribers}", system.name, system.program, run, ports=2)


def many_topics(system: System) -> Case:
    """As `publish`, to 5,000 topics in turn."""
    run = ("--inflight", str(WINDOW), "--subscribers", "2", "--topics", "5000", *system.flags)
    return Case("publish 128 B to 5,000 topics", system.name, system.program, run, ports=2)


def node_calls(operation: str, targets: int = 1) -> Case:
    """Two nodes, each on a core of its own, with the default options."""
    what = {"call": "a plain handler", "actor": "a kept handle", "names": f"To(name), {targets:,} names",
            "topic": f"Publish, {targets} subscribers"}[operation]
    run = ("--operation", operation, "--targets", str(targets), "--caller", "callback", "--inflight", "64",
           "--size", "128")
    return Case(f"node calls 128 B P=64, {what}", "grid", "bench_grid_forms_sends", run, ports=2, own_cores=2)


def replica_reads(hedged: bool, stalled: bool) -> Case:
    """An open loop over a group of three replicas. A stall takes 200 ms of each second."""
    flags = (*(["--hedge"] if hedged else []), *(["--stall"] if stalled else []))
    system = f"{'hedged' if hedged else 'round robin'}, {'one stalls' if stalled else 'healthy'}"
    return Case("3 replicas 4 KiB 2k/s", system, "bench_grid_hedges_sends", flags, ports=3, own_cores=2,
                timing=("300ms", "2s"))


def upload(size: int, form: str) -> Case:
    """One object after another to three servers that share a core, in messages of up to 1 MiB."""
    messages = max(size // MIB, 1)
    flags = {"plain streams": ("--plain",), "quorum": (), "quorum, one hangs": ("--hang-after", "0"),
             "quorum, one hangs halfway": ("--hang-after", str(messages // 2))}[form]
    run = ("--mode", "upload", "--size", str(min(size, MIB)), "--messages", str(messages), *flags)
    # Only small uploads beside a hung server take the run's duration, to show whether memory levels off.
    timing = None if "hangs" in form and messages == 1 else ("500ms", "2s")
    return Case(f"upload {bytes_text(size)} to 3", f"grid {form}", "bench_grid_uploads", run, (), ports=3,
                timing=timing)


# The bottleneck of the overload benchmark (bench/common/overload.h). The disk has as many slots as
# grid has workers by default, so that neither the threads nor the CPU limit a server.
DISK_SLOTS, DISK_MS = 8, 5
CAPACITY = DISK_SLOTS * 1000 // DISK_MS  # calls/s
DEADLINE_MS = 200
OFFERED = [0.5, 1, 2, 5, 10]  # multiples of the capacity
OVERLOADED = [GRID_OVERLOAD, GRPC_OVERLOAD]


def overload(system: System, times: float) -> Case:
    """An open loop at `times` the capacity. The warm-up lasts several deadlines, to fill the queues."""
    run = ("--rate", f"{times * CAPACITY:g}", "--deadline", f"{DEADLINE_MS}ms", "--size", "32")
    serve = ("--slots", str(DISK_SLOTS), "--service-time", f"{DISK_MS}ms")
    return Case(f"overload {times:g} × capacity", system.name, system.program, run, serve,
                timing=("750ms", "1s"))


def after_burst(system: System) -> Case:
    """The lowest load, with 2 s of the highest in it. The measurement begins 1 s after the burst."""
    case = overload(system, OFFERED[0])
    burst = ("--burst-rate", str(OFFERED[-1] * CAPACITY), "--burst-begin", "500ms",
             "--burst-length", "2s")
    return dataclasses.replace(case, load=f"overload {OFFERED[0]:g} ×, 1 s after a burst",
                               run=(*case.run, *burst), timing=("3500ms", "500ms"))


def node_echo() -> Case:
    """gridctl against gridnode. Handler 2 runs on a worker, and echoes with a prefix."""
    run = ("--handler", "2", "--subroute", "sub/route", "--inflight", "256", "--size", "512")
    return Case("gridnode worker echo 512 B P=256", "grid", "gridnode", run, (), client="gridctl")


def node_large_echo() -> Case:
    """The same with large payloads and the echo on the I/O thread: a program that knows no attachments."""
    return dataclasses.replace(node_echo(), load="gridnode echo 4 MiB P=4",
                               run=("--inflight", "4", "--size", str(4 * MIB)))


IDLE_STREAMS = Case("idle stream", "grid", "bench_idle", ("--streams", "100000"), timed=False,
                    options=(EMBEDDED, "no workers", "large max_inflight"))
IDLE_CONNECTIONS = Case("idle connection", "grid", "bench_idle", ("--connections", "200"), timed=False,
                        options=(EMBEDDED, "no workers", "max_pre_handshake=200"))


def micro(load: str, program: str, name: str, system: str = "grid", seconds: float = 0.05) -> Case:
    """One benchmark of a program of Google Benchmark's."""
    run = (f"--benchmark_filter=^{name}(/iterations:.*)?$", "--benchmark_format=json",
           f"--benchmark_min_time={seconds}")
    return Case(load, system, program, run, ports=0, timed=False)


def dispatch(io_threads: int) -> Case:
    """Short calls through one scheduler, without sockets."""
    case = micro(f"dispatch, I/O threads: {io_threads}", "dispatch_bench",
                 f"BM_Dispatch/real_time/threads:{io_threads}", seconds=0.2)
    return dataclasses.replace(case, own_cores=io_threads)


def codec(shape: str) -> Case:
    """Encodes, decodes and frees one message."""
    return dataclasses.replace(micro(f"codec, {shape}", "struct_bench", f"Counted/{shape}"), cost="instructions")


COMPILATION = Case("codec, 20 nested structs", "grid", "struct_bench", (), cost="compile_s")
CIPHER = micro("AES-256-GCM", "connection_bench", "Cipher", "openssl")
