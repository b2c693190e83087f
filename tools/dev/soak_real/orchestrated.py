"""tools/check kubernetes consul: a cluster grows, shrinks and is updated, while a client calls its actors."""

import itertools
import pathlib
import time

from cluster import Failure, Member, Network, wait_for
from servers import Orchestrator

HOSTS = 11


class Deployment:
    def __init__(self, program: pathlib.Path, orchestrator: Orchestrator, network: Network) -> None:
        self.program, self.orchestrator, self.network = program, orchestrator, network
        self.hosts = itertools.count()  # every process gets a new address
        self.members: dict[int, Member] = {}
        self.history: list[Member] = []

    def run_node(self, name: str, host: int, *options: str) -> Member:
        work = self.orchestrator.work
        command = [*self.network.enter(host), str(self.program), name, "hosted", str(work / "state"),
                   self.orchestrator.seed, "cluster=shop", *self.orchestrator.options(host), *options]
        self.history.append(Member(host, command, work / f"host{host:02}-{name.split('.')[0]}"))
        return self.history[-1]

    def start(self, member: int) -> None:
        host = next(self.hosts)
        self.orchestrator.add(member, host)
        voters = [f"voters={self.orchestrator.name(voter)}" for voter in range(3)]
        self.members[member] = self.run_node(self.orchestrator.name(member), host, *voters)

    def stop(self, member: int) -> None:
        self.members.pop(member).stop()
        self.orchestrator.remove(member)

    def wait_ready(self, what: str, *starting: int) -> None:
        """Waits for the members that start. All others must be ready all the time."""
        def all_ready() -> bool:
            unready = {member for member, process in self.members.items() if not process.stats()["ready"]}
            if unready - set(starting):
                raise Failure(f"{what}: the members {sorted(unready)} are not ready")
            return not unready

        began = time.monotonic()
        wait_for(what, all_ready, 90)
        print(f"ok after {time.monotonic() - began:4.1f} s: {what}", flush=True)

    def run(self) -> None:
        for member in range(3):
            self.start(member)
        self.wait_ready("three members form a cluster", 0, 1, 2)
        client = self.run_node("client", next(self.hosts))
        wait_for("the client is ready", lambda: client.stats()["ready"])
        client.tell("load")
        if self.orchestrator.has_zones:
            wait_for("the members have their zones", lambda: client.stats()["zoned"] == 3)
        for member in (3, 4):
            self.start(member)
            self.wait_ready(f"member {member} joins", member)
        wait_for("the client sees five members", lambda: client.stats()["up"] == 5)
        for member in (4, 3):
            self.stop(member)
            self.wait_ready(f"member {member} has left")
        for member in (2, 1, 0):
            self.stop(member)
            self.start(member)
            self.wait_ready(f"member {member} is back at a new address", member)
        self.orchestrator.restart_with_new_token()
        self.wait_ready("the server has restarted, with a new token")
        # The others let it in only if their discovery works again.
        self.start(5)
        self.wait_ready("member 5 joins", 5)
        wait_for("the client sees four members", lambda: client.stats()["up"] == 4)
        self.check(client)

    def check(self, client: Member) -> None:
        for kind in ("failed", "killed", "misdirected"):
            events = [event for process in self.history for event in process.events(kind)]
            if events:
                raise Failure(f"{len(events)} times {kind}, at {events[0].time:.3f}: {' '.join(events[0].words)}")
        calls = len(client.events("acknowledged"))
        if calls == 0:
            raise Failure("the client has made no call")
        print(f"ok: all {calls} calls of the client have succeeded, and no actor was lost")
