"""Draws a workload from a seed: a network, its peers and classes of calls. Times are in seconds."""

import dataclasses
import enum
import math
import random
from collections.abc import Iterator

KIB, MIB = 1 << 10, 1 << 20
SMALL_SIZES = [100, KIB, 4 * KIB, 32 * KIB]
LARGE_SIZES = [64 * KIB, 256 * KIB, MIB, 2 * MIB, 4 * MIB, 8 * MIB, 16 * MIB, 32 * MIB]
TIMEOUTS = [0.5, 1, 2, 3, 5, 10, 30, 60]
PRIORITIES = {"default": 0, "urgent": 1, "bulk": 3}  # the values of grid::Priority
# Bytes per second that are offered without a link. This leaves CPU time for other workloads.
LOCAL_RATE = 100e6
# About what Linux's default socket buffers let one connection have in flight.
TCP_WINDOW = 2.5e6
TCP_SEGMENT = 1448
TCP_MIN_TIMEOUT = 0.2
WARM_UP = 1.0


@dataclasses.dataclass(frozen=True)
class Fault:
    kind: str  # "dip" to a quarter of the rate, or "outage"
    start: float
    seconds: float


@dataclasses.dataclass(frozen=True)
class Network:
    kind: str  # "own node", "loopback" or "link"
    mbit: int = 0
    round_trip: float = 0
    fault: Fault | None = None

    def rate(self, peers: int) -> float:
        """The bytes per second that so many peers can move in one direction."""
        if self.kind != "link":
            return LOCAL_RATE
        return min(self.mbit * 1e6 / 8, peers * TCP_WINDOW / self.round_trip)

    def disturbance(self) -> tuple[float, float]:
        """The start of the outage, and the time at which TCP has recovered from it. Both are 0 without an outage."""
        if not self.fault or self.fault.kind != "outage":
            return 0, 0
        # The retransmission timeout doubles with each attempt, so the silence can last twice as long as the outage.
        silence = 2 * self.fault.seconds + TCP_MIN_TIMEOUT + self.round_trip
        slow_start = self.round_trip * math.log2(TCP_WINDOW / TCP_SEGMENT)
        return self.fault.start, self.fault.start + silence + slow_start

    def __str__(self) -> str:
        text = f"{self.mbit} Mbit/s, round trip {self.round_trip * 1000:g} ms" if self.kind == "link" else self.kind
        return text + (f", {self.fault.kind} of {self.fault.seconds} s at {self.fault.start} s" if self.fault else "")


@dataclasses.dataclass(frozen=True)
class CallClass:
    """Equal calls, which the first `peers` peers make in turn: `width` at once, each `period`, until `end`."""

    # "call", "actor", "stream", "disk" (its handler blocks for 20 ms), or "failover" (it tries a dead peer first).
    # "read-ahead" is a call to a second handler. Neighbours also have the kinds of bench/network/neighbours.cc.
    kind: str
    direction: str  # "put" or "get"
    size: int  # of a message
    pattern: str  # "steady", "bursts", "after silence", or "closed loop", where a call also waits for the last
    peers: int
    width: int
    start: float
    end: float
    period: float
    messages: int = 1
    attached: bool = False
    priority: str = "default"
    timeout: float = 60

    def bytes_at_once(self) -> int:
        return self.width * self.messages * self.size

    def jobs(self, first_peer: int = 0) -> Iterator[str]:
        """The fields of each Job of bench/network/main.cc, after its class."""
        closed = self.pattern == "closed loop"
        rounds = 1 if closed else math.ceil((self.end - self.start) / self.period)
        sizes = (self.size, 0) if self.direction == "put" else (0, self.size)
        for call in range(rounds * self.width):
            times = self.timeout, self.start + call // self.width * self.period, self.end if closed else 0, self.period
            yield " ".join(map(str, (first_peer + call % self.peers, self.kind, *sizes, self.messages,
                                     int(self.attached), PRIORITIES[self.priority],
                                     *(round(1000 * time) for time in times))))

    def __str__(self) -> str:
        size = next(f"{self.size // unit} {name}" for unit, name in ((MIB, "MiB"), (KIB, "KiB"), (1, "B"))
                    if self.size >= unit)
        return (f"{self.kind} {self.direction} {f'{self.messages} x ' if self.kind == 'stream' else ''}{size}"
                f"{' attached' if self.attached else ''}, {self.priority} priority, timeout {self.timeout} s, "
                f"{self.pattern}: {self.width} every {self.period:.3g} s from {self.start:g} to {self.end:g} s, "
                f"peers: {self.peers}")


class Place(enum.Enum):
    FIRST_CALLER = "at the first caller"
    EXTRA_CALLER = "on another connection"
    NEAR_SERVER = "on another connection, from the server's host"


@dataclasses.dataclass(frozen=True)
class Neighbour:
    """Calls that hold shared resources, and are not judged."""

    name: str
    place: Place
    calls: CallClass

    def jobs(self, first_peer: int = 0) -> str:
        return "".join(f"-1 {job}\n" for job in self.calls.jobs(first_peer))

    def __str__(self) -> str:
        load = f" ({self.calls.direction} {self.calls.width} x {self.calls.size // KIB} KiB)" if self.calls.size else ""
        return f"{self.name}{load} {self.place.value}"


@dataclasses.dataclass(frozen=True)
class Workload:
    seed: int
    network: Network
    peers: int
    warm: bool
    classes: tuple[CallClass, ...]
    neighbours: tuple[Neighbour, ...] = ()

    def end(self) -> float:
        return max(calls.end for calls in self.classes)

    def neighbours_at(self, place: Place) -> list[Neighbour]:
        return [neighbour for neighbour in self.neighbours if neighbour.place == place]

    def clients(self) -> int:
        """The number of clients in the callers' process."""
        return 0 if self.network.kind == "own node" else self.peers + bool(self.neighbours_at(Place.EXTRA_CALLER))

    def jobs(self) -> str:
        """The input of the callers' process."""
        return "".join([*(f"{number} {job}\n" for number, calls in enumerate(self.classes) for job in calls.jobs()),
                        *(neighbour.jobs() for neighbour in self.neighbours_at(Place.FIRST_CALLER)),
                        *(neighbour.jobs(self.peers) for neighbour in self.neighbours_at(Place.EXTRA_CALLER))])

    def __str__(self) -> str:
        head = f"seed {self.seed}: {self.network}, {'warm' if self.warm else 'new'} connections: {self.peers}"
        return "; ".join([head, *map(str, self.neighbours)])


def draw_network(rng: random.Random, kind: str) -> Network:
    if kind != "link":
        return Network(kind)
    start = rng.randint(15, 35) / 10
    fault = rng.choice([None, None, None, Fault("dip", start, rng.randint(5, 20) / 10),
                        Fault("outage", start, rng.randint(2, 10) / 10)])
    return Network(kind, rng.choice([20, 50, 100, 200, 400]), rng.choice([1, 5, 20, 40, 80, 120, 200]) / 1000, fault)


def draw_class(rng: random.Random, kind: str, sizes: list[int], patterns: list[str], peers: int, rate: float,
               start: float, end: float) -> CallClass:
    """Draws calls that offer about `rate` bytes per second. A closed loop offers twice that, to fill a link."""
    pattern = rng.choice(patterns)
    width = 1 if pattern == "steady" else max(peers, rng.choice([1, 2, 4, 8, 16]))
    messages = rng.choice([4, 16]) if kind == "stream" else 1
    # The bytes that are started at once take at most three seconds.
    fitting = [size for size in sizes if width * messages * size <= 3 * rate] or sizes[:1]
    # The largest size is the most likely, because it builds a queue.
    size = rng.choice([fitting[-1], rng.choice(fitting[-4:])])
    width = max(1, min(width, int(3 * rate / (messages * size))))
    period = max(width * messages * size / rate, width * messages / 200, 0.02)
    if pattern == "closed loop":
        period /= 2
    elif pattern == "bursts":
        period = max(period, rng.choice([0.5, 1, 2]))
    elif pattern == "after silence":
        period = end - start - 0.5
    return CallClass(kind, rng.choice(["put", "get", "get"]), size, pattern, peers, width, start, end,
                     round(period, 3), messages, attached=kind != "actor" and size > 4 * KIB and rng.random() < 0.5,
                     priority="default" if kind == "actor" else rng.choices(list(PRIORITIES), [3, 1, 1])[0])


def draw_timeout(rng: random.Random, network: Network, calls: CallClass, classes: list[CallClass]) -> float:
    """Most timeouts are tight, but should suffice: the rule ignores calls that the reference fails."""
    if rng.random() < 0.15:
        return rng.choice(TIMEOUTS)
    # A message passes much larger ones, and those of the priority bulk.
    ahead = sum(other.bytes_at_once() for other in classes
                if other.direction == calls.direction and (
                    calls.priority == "bulk" or (other.priority != "bulk" and other.size <= 8 * calls.size)))
    needed = ahead / network.rate(calls.peers) + network.round_trip * max(4, math.log2(1 + ahead / 14_000))
    if fault := network.fault:
        # After an outage, TCP waits for its retransmission timer.
        needed += 1.5 * fault.seconds if fault.kind == "outage" else min(3 * needed, 0.75 * fault.seconds)
    return min(max(round(1.4 * needed + 0.3, 1), TIMEOUTS[0]), TIMEOUTS[-1])


def draw_mixture(rng: random.Random, network: Network, peers: int, start: float, end: float) -> list[CallClass]:
    """Small and large classes that are drawn independently."""
    # The first small and the first large class are mostly of this kind, so that one handler has both.
    usual = rng.choice(["call", "call", "actor"])
    # A connection is silent only if all its classes are.
    silent = rng.random() > 0.85
    small, large = rng.randint(1, 3), rng.choice([1, 1, 2])
    classes = []
    for count, sizes, share, patterns in (
            (small, SMALL_SIZES, 0.1, ["steady", "steady", "steady", "bursts"]),
            (large, LARGE_SIZES, rng.uniform(0.5, 0.8), ["steady", "bursts", "closed loop", "closed loop"])):
        for number in range(count):
            kind = rng.choice([usual, usual, usual, "stream"] if number == 0 else [usual, "call", "stream"])
            callers = rng.choice([1, peers, peers])
            classes.append(draw_class(rng, kind, sizes, ["after silence"] if silent else patterns, callers,
                                      network.rate(callers) * share / count, start, end))
    return classes


def largest_size(limit: float) -> int:
    return max(size for size in SMALL_SIZES + LARGE_SIZES if size <= limit)


def draw_copy(rng: random.Random, network: Network, peers: int, start: float, end: float) -> list[CallClass]:
    """A copy keeps seconds of large blocks in flight, beside small calls to the same handler."""
    kind, direction = rng.choice(["call", "call", "actor"]), rng.choices(["put", "get"], [1, 4])[0]
    copiers, backlog = rng.choice([1, peers]), rng.uniform(1.5, 3)
    in_flight = backlog * network.rate(copiers)
    size = largest_size(in_flight / max(copiers, rng.choice([4, 12, 40])))
    return [CallClass(kind, direction, size, "closed loop", copiers, int(in_flight / size), start, end,
                      round(0.7 * backlog, 3), attached=kind == "call" and rng.random() < 0.5),
            CallClass(kind, direction, rng.choice(SMALL_SIZES), "steady", rng.choice([1, peers]), 1, start + 1, end,
                      rng.choice([0.05, 0.1, 0.2]))]


def draw_bulk_streams(rng: random.Random, network: Network, peers: int, start: float, end: float) -> list[CallClass]:
    """Bulk streams fill the link, and calls of a higher priority need a part of it."""
    direction, callers = rng.choice(["put", "get"]), rng.choice([1, peers])
    rate, streams = network.rate(callers), max(callers, rng.choice([2, 4, 8]))
    message = largest_size(min(rate / streams, rng.choice([32 * KIB, 32 * KIB, MIB])))
    size = largest_size(min(rate / 50, rng.choice([32 * KIB, 32 * KIB, 256 * KIB])))
    return [CallClass("stream", direction, message, "closed loop", callers, streams, start, end, 1.5,
                      messages=int(2 * rate / streams / message), priority="bulk"),
            CallClass("call", direction, size, "steady", callers, 1, start + 0.5, end,
                      round(size / (rng.uniform(0.1, 0.4) * rate), 3), attached=rng.random() < 0.5,
                      priority=rng.choice(["urgent", "urgent", "default"]))]


def draw_growth(rng: random.Random, network: Network, peers: int, start: float, end: float) -> list[CallClass]:
    """After a little traffic and a silence, each caller moves a much larger block in each direction."""
    callers, kind = rng.choice([1, peers]), rng.choice(["call", "call", "actor"])
    size = largest_size(1.5 * network.rate(callers) / callers)
    first = CallClass(kind, "put", largest_size(size / rng.choice([8, 32])), "bursts", callers, callers,
                      start, start + 1, 1, attached=kind == "call" and rng.random() < 0.5)
    large = dataclasses.replace(first, size=size, pattern="after silence", end=end, period=2.5,
                                start=round(start + 6 * network.round_trip + rng.uniform(0.3, 1), 1))
    return [first, large, *(dataclasses.replace(calls, direction="get") for calls in (first, large))]


def draw(seed: int) -> Workload:
    rng = random.Random(seed)
    # Independent classes seldom get in each other's way, so most workloads have a shape in which they do.
    shapes = [draw_mixture, draw_copy, draw_growth, draw_mixture, draw_copy, draw_bulk_streams, draw_growth]
    networks = ["own node", *4 * ["link"], "loopback", *4 * ["link"]]
    # These two rotate with the seed, so that a short run has each of them. Their lengths have no common factor.
    shape, network = shapes[seed % len(shapes)], draw_network(rng, networks[seed % len(networks)])
    peers = 1 if network.kind == "own node" else rng.choice([1, 1, 1, 1, 2, 4, 8, 16, 32])
    warm = rng.random() < 0.5
    start = WARM_UP if warm else 0
    end = start + rng.choice([4, 5])
    classes = shape(rng, network, peers, start, end)
    classes = [dataclasses.replace(calls, timeout=draw_timeout(rng, network, calls, classes)) for calls in classes]
    if warm:
        size = min(4 * MIB, int(network.rate(peers) / peers / 5))
        classes += [CallClass("call", direction, size, "closed loop", peers, peers, 0, 0.7 * WARM_UP, 0.2)
                    for direction in ("put", "get")]
    return Workload(seed, network, peers, warm, tuple(classes))
