"""Draws a cluster, its traffic and its faults from a seed, and turns them into the steps of bench/cluster/main.cc.

A plan is complete before a library runs, so both libraries get the same operations at the same times. All times are
in milliseconds. Node 0 leads the directory at first, and the clients follow the members.
"""

import dataclasses
import math
import random
from collections.abc import Iterator

KIB, MIB = 1 << 10, 1 << 20
TRAFFIC_BEGIN, TRAFFIC_END = 5_000, 65_000
# An operation may take its default deadline of a minute.
END = TRAFFIC_END + 70_000
# A member starts its actors and sends again so long after a restart or a freeze.
RECOVERY = 5_000
# These limits of one flow keep a run near one second of CPU time. Bursts add to them.
MAX_MESSAGES, MAX_BYTES, MAX_UPLOADED_BYTES = 4_000, 16 * MIB, 128 * MIB
# The class of all starts of actors and subscribers.
STARTS = "starts"

TOPIC_KINDS = ("topic", "self-subscribed topic", "pattern")
# The steps that begin and end each fault, and its shortest and longest duration.
FAULTS = {
    "crash": ("crash", "restart", 1_000, 30_000),
    "stop": ("stop", "restart", 3_000, 30_000),
    "freeze": ("suspend", "resume", 10_000, 35_000),
    "pause": ("suspend", "resume", 200, 5_000),
    "reset": ("reset", "", 0, 0),
    "silent link": ("cut", "heal", 2_000, 35_000),
}

Step = tuple[int, str]


def size_text(size: int) -> str:
    return f"{size / MIB:.3g} MiB" if size >= MIB else f"{size / KIB:.0f} KiB" if size >= KIB else f"{size} B"


@dataclasses.dataclass(frozen=True)
class Fault:
    kind: str
    node: int
    peer: int  # of a silent link
    begin: int
    end: int

    def __str__(self) -> str:
        subject = f"between {self.node} and {self.peer}" if self.kind == "silent link" else f"of {self.node}"
        return f"{self.kind} {subject} at {self.begin / 1000:.1f} s for {(self.end - self.begin) / 1000:.1f} s"

    def ends_actors(self) -> bool:
        """A freeze can outlast the member's lease."""
        return self.kind in ("crash", "stop", "freeze")

    def silences(self, node: int, time: int) -> bool:
        if node != self.node or self.kind in ("reset", "silent link"):
            return False
        return self.begin <= time <= self.end + (RECOVERY if self.ends_actors() else 0)

    def steps(self) -> Iterator[Step]:
        first, last, _, _ = FAULTS[self.kind]
        nodes = f"{self.node} {self.peer}" if self.kind == "silent link" else self.node
        yield self.begin, f"{first} {nodes}"
        if last:
            yield self.end, f"{last} {nodes}"


@dataclasses.dataclass(frozen=True)
class Flow:
    """A class of traffic. In each round, one node sends to each of `count` topics or actors, or makes so many calls."""

    name: str
    kind: str
    rhythm: str
    sender: int
    receivers: tuple[int, ...]  # only a topic has several; the library places activated actors
    count: int
    size: int
    rounds: range  # their times
    burst: int = 1  # messages to each target in the rounds `bursts`
    bursts: range = range(0)

    def __str__(self) -> str:
        to = "" if self.kind == "activated actor" else f" to {' and '.join(map(str, self.receivers))}"
        route = f"from {self.receivers[0]} to {self.sender}" if self.kind == "download" else f"from {self.sender}{to}"
        bursts = f", {len(self.bursts)} × a burst of {self.burst}" if self.bursts else ""
        return (f"{self.count} × {self.rhythm} {self.kind} {route}, "
                f"{size_text(self.size)} every {self.rounds.step} ms{bursts}")

    def verb_and_targets(self) -> tuple[str, list[str]]:
        if self.kind in ("call", "upload", "download"):
            return self.kind, [str(self.receivers[0])] * self.count
        verb, path = {"actor": ("send", "app/started/"),
                      "activated actor": ("send", "app/activated/")}.get(self.kind, ("publish", ""))
        return verb, [f"{path}{self.name}/{number}" for number in range(self.count)]

    def start_step(self, node: int) -> str | None:
        """Starts the flow's actors or subscribers on one of its receivers."""
        _, targets = self.verb_and_targets()
        starts = {
            "actor": ("start", targets),
            "topic": ("start-shared", [f"{topic}/on{node}" for topic in targets]),
            "self-subscribed topic": ("start", [f"app/on{node}/{topic}={topic}" for topic in targets]),
            "pattern": ("start", [f"app/on{node}/{self.name}={self.name}/*"]),
        }
        if self.kind not in starts:
            return None
        verb, actors = starts[self.kind]
        return f"{verb} {node} {STARTS} 0 {' '.join(actors)}"

    def steps(self) -> Iterator[Step]:
        verb, targets = self.verb_and_targets()
        for time in self.rounds:
            copies = self.burst if time in self.bursts else 1
            yield time, f"{verb} {self.sender} {self.name} {self.size}" + "".join(f" {to}" * copies for to in targets)


@dataclasses.dataclass(frozen=True)
class Plan:
    seed: int
    members: int
    clients: int
    round_trip: int
    window_bytes: int
    mbit: int  # 0: unlimited
    flows: tuple[Flow, ...]
    faults: tuple[Fault, ...]

    def __str__(self) -> str:
        return (f"seed {self.seed}: {self.members} members, {self.clients} clients, round trip {self.round_trip} ms, "
                f"window {size_text(self.window_bytes)}, {f'{self.mbit} Mbit/s' if self.mbit else 'no rate limit'}; "
                + (", ".join(map(str, self.faults)) or "no fault"))

    def arguments(self) -> list[str]:
        values = self.members, self.clients, self.round_trip * 1000, self.window_bytes, self.mbit * 125_000
        return list(map(str, values))

    def steps(self) -> list[Step]:
        steps = [step for fault in self.faults for step in fault.steps()]
        for flow in self.flows:
            for node in flow.receivers:
                if start := flow.start_step(node):
                    steps.append((0, start))
                    # A subscriber with a shared name survives a freeze.
                    steps += [(fault.end + RECOVERY, start) for fault in self.faults if fault.node == node
                              and fault.ends_actors() and (fault.kind, flow.kind) != ("freeze", "topic")]
            steps += [(time, text) for time, text in flow.steps()
                      if not any(fault.silences(flow.sender, time) for fault in self.faults)]
        return [*sorted(steps, key=lambda step: step[0]), (END, "end 0")]


def log_uniform(chance: random.Random, low: int, high: int) -> int:
    return round(math.exp(chance.uniform(math.log(low), math.log(high))))


def draw_uploads(chance: random.Random, name: str, sender: int, receiver: int, size: int) -> Flow:
    period = (TRAFFIC_END - TRAFFIC_BEGIN) // min(12, MAX_UPLOADED_BYTES // size)
    return Flow(name, "upload", "quiet", sender, (receiver,), 1, size,
                range(TRAFFIC_BEGIN + chance.randrange(period), TRAFFIC_END, period))


def draw_messages(chance: random.Random, name: str, kind: str, sender: int, receivers: tuple[int, ...]) -> Flow:
    rhythm = chance.choice(["quiet", "bursty", "bursty", "busy"])
    thousands = rhythm != "busy" and kind in TOPIC_KINDS and chance.random() < 0.4
    large = not thousands and chance.random() < 0.25
    most = 4 if large or rhythm == "busy" else 50
    count = chance.randint(1_500, 3_000) if thousands else log_uniform(chance, 1, most)
    size = log_uniform(chance, 8 * KIB, MIB) if large else log_uniform(chance, 10, KIB)
    # Large messages and many topics get fewer rounds.
    affordable = max(3, min(MAX_MESSAGES, MAX_BYTES // size) // count)
    period = log_uniform(chance, 10, 60) if rhythm == "busy" else log_uniform(chance, 500, 5_000)
    duration = TRAFFIC_END - TRAFFIC_BEGIN
    if rhythm == "busy":
        begin = TRAFFIC_BEGIN + chance.randint(0, max(0, duration - affordable * period))
        return Flow(name, kind, rhythm, sender, receivers, count, size, range(begin, TRAFFIC_END, period)[:affordable])
    period = max(period, duration // affordable)
    rounds = range(TRAFFIC_BEGIN + chance.randrange(min(period, 5_000)), TRAFFIC_END, period)
    if rhythm == "quiet":
        return Flow(name, kind, rhythm, sender, receivers, count, size, rounds)
    bursts = rounds[chance.randrange(len(rounds) // 4 + 1)::chance.randint(5, 60)]
    return Flow(name, kind, rhythm, sender, receivers, count, size, rounds,
                log_uniform(chance, 3, max(4, min(30, affordable // len(bursts)))), bursts)


def draw_fault(chance: random.Random, node: int, peers: list[int]) -> Fault:
    # Prefer the long silences, because the library has to guess most during them.
    kind = chance.choice([*FAULTS, "freeze", "silent link"])
    _, _, shortest, longest = FAULTS[kind]
    begin = TRAFFIC_BEGIN + chance.randint(5_000, 35_000)
    peer = chance.choice([other for other in peers if other != node])
    return Fault(kind, node, peer, begin, begin + chance.randint(shortest, longest))


def draw_crossing(seed: int) -> Plan:
    """Topics beside downloads by their publisher, so that acknowledgements wait in the link's other direction."""
    chance = random.Random(f"crossing {seed}")
    members, clients = 3, chance.randint(0, 1)
    publisher = chance.randrange(members + clients)
    subscribers = (chance.choice([node for node in range(members) if node != publisher]),)
    mbit, downloads, duration = chance.choice([10, 20, 50, 100]), chance.choice([1, 2, 8]), 4_000
    begin = TRAFFIC_BEGIN + 1_000
    flows = [Flow("flow0", "download", "quiet", publisher, subscribers, downloads,
                  mbit * 125 * duration // downloads, range(begin, begin + 1))]
    flows += [Flow(f"flow{number}", chance.choice(["topic", "self-subscribed topic"]), "busy", publisher, subscribers,
                   chance.randint(1, 3), log_uniform(chance, 10, KIB),
                   range(TRAFFIC_BEGIN, begin + duration, log_uniform(chance, 20, 200)))
              for number in range(1, chance.randint(2, 3))]
    return Plan(seed, members, clients, round_trip=chance.choice([1, 3, 10, 30]),
                window_bytes=chance.choice([256 * KIB, MIB, 4 * MIB]), mbit=mbit, flows=tuple(flows), faults=())


def draw(seed: int, patterns: bool) -> Plan:
    """Without `patterns`, actors subscribe to each topic instead, and the rest of the plan is the same."""
    chance = random.Random(seed)
    members, clients = chance.choice([3, 3, 4, 5]), chance.randint(0, 2)
    # Most flows share one connection, because they can disturb each other only there.
    main_sender = chance.randrange(members + clients)
    main_receiver = chance.choice([node for node in range(members) if node != main_sender])

    kinds = chance.choices(TOPIC_KINDS, weights=[2, 1, 1], k=chance.randint(1, 3))
    kinds += [kind for kind, share in (("call", 0.7), ("upload", 0.3), ("actor", 0.4), ("activated actor", 0.4))
              if chance.random() < share]
    # Large uploads show whether the other flows cost that connection its throughput.
    flows = [draw_uploads(chance, "flow0", main_sender, main_receiver, chance.randint(24, 42) * MIB)]
    for number, kind in enumerate(kinds, 1):
        name, sender, receiver = f"flow{number}", main_sender, main_receiver
        if chance.random() < 0.3:
            sender, receiver = chance.randrange(members + clients), chance.randrange(members)
        receivers = {receiver}
        if kind in TOPIC_KINDS and chance.random() < 0.3:
            receivers.add(chance.randrange(members))
        if kind == "pattern" and not patterns:
            kind = "self-subscribed topic"
        flows.append(draw_uploads(chance, name, sender, receiver, log_uniform(chance, MIB, 8 * MIB)) if kind == "upload"
                     else draw_messages(chance, name, kind, sender, tuple(sorted(receivers))))

    # Each fault has its own member, so that no step finds its node in another state than planned.
    victims = {chance.choice([0, main_receiver, main_receiver, chance.randrange(members)])
               for _ in range(chance.randint(1, 2))}
    peers = [*range(members + clients), *[main_sender] * members]
    faults = tuple(draw_fault(chance, node, peers) for node in sorted(victims))
    return Plan(seed, members, clients, round_trip=chance.choice([1, 3, 10, 30, 60, 100]),
                window_bytes=chance.choice([256 * KIB, 4 * MIB, 16 * MIB, 64 * MIB]),
                mbit=chance.choice([0, 0, 10_000, 1_000, 100]), flows=tuple(flows), faults=faults)
