"""Adds one or two sick or idle neighbours to a workload.

Each neighbour comes with probes: light, healthy classes that need the resource which the neighbour holds.
"""

import dataclasses
import random

from workloads import KIB, MIB, WARM_UP, CallClass, Neighbour, Place, Workload

# Retries may wait for a lost peer for 10 s.
LONG_DEAD = 10.5
# With a longer round trip, a caller takes too long to move the hundreds of MiB that set up a neighbour.
SHORT_ROUND_TRIP = 0.04
# The same for the 900 MiB that fill a peer's share of the server's memory.
VERY_SHORT_ROUND_TRIP = 0.005

Drawn = tuple[Neighbour, list[CallClass]]


def once(kind: str, direction: str, count: int, size: int, messages: int = 1, peers: int = 1) -> CallClass:
    """Calls that are made before the workload starts. As attachments, they cost the sender no memory."""
    return CallClass(kind, direction, size, "bursts", peers, count, 0, 1, 1, messages, attached=True)


def probe(workload: Workload, kind: str, size: int, period: float, width: int = 1) -> CallClass:
    """Reads of the first caller, from the time when a backlog has formed. Their latency shows any harm."""
    return CallClass(kind, "get", size, "steady" if width == 1 else "bursts", 1, width,
                     1 + (WARM_UP if workload.warm else 0), workload.end(), round(period, 3), timeout=5)


def disk_probes(workload: Workload) -> list[CallClass]:
    """Many small reads and a few large ones, from a handler that needs several threads."""
    rate = workload.network.rate(1)
    large = MIB if rate > 10e6 else 256 * KIB
    return [probe(workload, "disk", 100, 0.1, width=20), probe(workload, "disk", large, large / (0.1 * rate))]


def draw_dead_peer(rng: random.Random, workload: Workload) -> Drawn:
    calls = CallClass("failover", rng.choice(["put", "get"]), KIB, "steady", 1, 1, LONG_DEAD, LONG_DEAD + 1, 0.05,
                      timeout=1)
    return Neighbour("dead peer", Place.FIRST_CALLER, once("loss", "get", 1, 0)), [calls]


def draw_idle_streams(rng: random.Random, workload: Workload) -> Drawn:
    """Each stream carries one snapshot, which grows its window."""
    if rng.random() < 0.8 and workload.network.round_trip <= SHORT_ROUND_TRIP:
        place, count = Place.FIRST_CALLER, rng.choice([200, 400])
        watches = once("watch", rng.choice(["put", "get"]), count, 160 * MIB // count)
    else:
        # Other peers share only the server's windows, and one connection can't take all of those.
        place, watches = Place.NEAR_SERVER, once("watch", "put", 360, MIB, peers=3)
    size = rng.choice([4 * KIB, 64 * KIB])
    transfer = dataclasses.replace(probe(workload, "stream", size, 1.4), direction=watches.direction,
                                   messages=min(1000, int(0.2 * workload.network.rate(1) / size)))
    return Neighbour("idle streams", place, watches), [transfer]


def draw_stopped_reader(rng: random.Random, workload: Workload) -> Drawn:
    """A caller stops reading some streams, or another peer stops reading its socket."""
    if rng.random() < 0.5:
        place, reads = Place.FIRST_CALLER, once("watch", "get", rng.choice([4, 16, 48]), 64 * KIB, messages=1000)
    else:
        place, reads = Place.NEAR_SERVER, once("unread", "get", rng.choice([100, 200, 400]), 4 * MIB)
    return Neighbour("stopped reader", place, reads), disk_probes(workload)


def draw_hung_handler(rng: random.Random, workload: Workload) -> Drawn:
    """The first caller or another peer fills its share of the server's memory."""
    shared = rng.random() < 0.4 and workload.network.round_trip <= VERY_SHORT_ROUND_TRIP
    place = Place.FIRST_CALLER if shared else Place.NEAR_SERVER
    size = rng.choice([4 * MIB, 8 * MIB])
    return Neighbour("hung handler", place, once("hung", "put", 900 * MIB // size, size)), disk_probes(workload)


def draw_read_ahead(rng: random.Random, workload: Workload) -> Drawn:
    shared = workload.network.kind == "own node" or rng.random() < 0.7
    rate, size = workload.network.rate(1), rng.choice([16 * KIB, 32 * KIB, 32 * KIB, 128 * KIB])
    depth = int(min(rng.uniform(1, 2) * rate, 32 * MIB) / size)
    # The reads fill a link. Without a link, they leave CPU time for other workloads.
    offered = rate if workload.network.kind == "link" else rate / 2
    reads = CallClass("read-ahead", "get", size, "closed loop", 1, depth, WARM_UP if workload.warm else 0,
                      workload.end(), round(depth * size / offered, 3))
    place = Place.FIRST_CALLER if shared else Place.EXTRA_CALLER
    return Neighbour("read-ahead", place, reads), [probe(workload, "call", 100, 0.1)]


def for_releases(workload: Workload) -> Workload:
    """Returns the workload whose results are the reference.

    The releases refuse the healthy calls of a peer that has filled its share, so those calls would not be judged.
    Their first caller therefore sends only 100 MiB to a hung handler, and the tested library must do as well with all.
    """
    def reduced(neighbour: Neighbour) -> Neighbour:
        calls = neighbour.calls
        if calls.kind != "hung" or neighbour.place != Place.FIRST_CALLER:
            return neighbour
        return dataclasses.replace(neighbour, calls=dataclasses.replace(calls, width=100 * MIB // calls.size))

    return dataclasses.replace(workload, neighbours=tuple(map(reduced, workload.neighbours)))


def add_neighbours(workload: Workload) -> Workload:
    rng = random.Random(f"neighbours {workload.seed}")
    # They are set up in this order, so that streams grow their windows while memory is still free.
    kinds = [draw_dead_peer, draw_idle_streams, draw_stopped_reader, draw_hung_handler, draw_read_ahead]
    if workload.network.kind == "own node":
        kinds.remove(draw_dead_peer)
    chosen = rng.sample(kinds, rng.choice([1, 2]))
    drawn = [kind(rng, workload) for kind in kinds if kind in chosen]
    # Two neighbours may have the same probes.
    probes = dict.fromkeys(calls for _, classes in drawn for calls in classes)
    return dataclasses.replace(workload, classes=(*workload.classes, *probes),
                               neighbours=tuple(neighbour for neighbour, _ in drawn))
