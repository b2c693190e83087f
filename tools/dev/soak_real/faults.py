"""tools/soak --real: constant calls while members fail, restart, come and go, and addresses move."""

import random
import time

import history
from cluster import Cluster, Failure, Member, wait_for

# Names 0 to 5 may be listed, and the next one joins. The last two are those of another cluster.
JOINER = 6
FOREIGN = [7, 8]
HOSTS = 9
# This member is never restarted, so that its memory shows a leak. It is not the first, which leads at first.
ANCHOR = 2
# A member that was cut off learns within this time that it was declared down.
AFTERMATH = 10


class Soak:
    def __init__(self, cluster: Cluster, seed: int) -> None:
        self.cluster = cluster
        self.random = random.Random(seed)
        self.disturbances: list[history.Disturbance] = []

    def start(self, host: int) -> Member:
        through = None if host in self.cluster.listed else ANCHOR
        member = self.cluster.start(host, through)
        member.tell("load")
        return member

    def victims(self, spared: int | None = None) -> list[int]:
        """A minority of the listed members, more often than not with the leader."""
        others = [host for host in self.cluster.listed if host != spared]
        chosen = self.random.sample(others, self.random.randint(1, (len(self.cluster.listed) - 1) // 2))
        leader = self.cluster.leader()
        if leader in others and leader not in chosen and self.random.random() < 0.6:
            chosen[0] = leader
        return chosen

    def hold(self) -> None:
        time.sleep(self.random.uniform(1, 25))

    def kill(self) -> list[int]:
        hosts = self.victims(ANCHOR)
        for host in hosts:
            self.cluster.members[host].kill()
        self.hold()
        for host in hosts:
            self.start(host)
        return []

    def pause(self) -> list[int]:
        hosts = self.victims()
        for paused in (True, False):
            for host in hosts:
                self.cluster.members[host].pause(paused)
            if paused:
                self.hold()
        return hosts

    def partition(self) -> list[int]:
        hosts = self.victims()
        machines = [self.cluster.machines[host] for host in hosts]
        self.cluster.network.move(machines, "apart")
        self.hold()
        self.cluster.network.move(machines, "main")
        return hosts

    def exchange_machines(self, first: int, second: int) -> dict[int, int]:
        machines = self.cluster.machines
        machines[first], machines[second] = machines[second], machines[first]
        return {first: machines[first], second: machines[second]}

    def swap_addresses(self) -> list[int]:
        """Two members come back with each other's addresses, or one with a new address. DNS lags."""
        hosts = self.victims(ANCHOR)[:2]
        for host in hosts:
            self.cluster.members[host].kill()
        addresses = self.exchange_machines(hosts[0], (hosts + FOREIGN)[1])
        for host in hosts:
            self.start(host)
        self.hold()
        self.cluster.network.resolve(addresses)
        return []

    def reuse_address(self) -> list[int]:
        """The address of a dead member goes to a member of another cluster, or to a lone node."""
        cluster, host = self.cluster, self.victims(ANCHOR)[0]
        cluster.members[host].kill()
        names = self.random.choice([[host, *FOREIGN], [host], FOREIGN[:1]])
        foreign = [cluster.start_foreign(name, cluster.machines[host if name == names[0] else name], names)
                   for name in names]
        self.hold()
        for member in foreign:
            member.kill()
        self.start(host)
        return []

    def replace_cut_off(self) -> list[int]:
        """A member loses its network and goes on running. Another machine starts one under its name."""
        cluster, host = self.cluster, self.victims(ANCHOR)[0]
        earlier, machine = cluster.members[host], cluster.machines[host]
        cluster.network.move([machine], "apart")
        cluster.network.resolve(self.exchange_machines(host, FOREIGN[0]))
        self.start(host)
        self.hold()
        earlier.kill()
        cluster.network.move([machine], "main")
        return [host]

    def wrong_token(self) -> list[int]:
        """A member stays outside. The leader fails too, if that leaves a majority."""
        cluster, leader = self.cluster, self.cluster.leader()
        odd = self.random.choice([host for host in cluster.listed if host not in (ANCHOR, leader)])
        failing = [leader] if leader is not None and leader != ANCHOR and len(cluster.listed) >= 5 else []
        cluster.members[odd].kill()
        cluster.start(odd, SOAK_TOKEN="outdated")
        time.sleep(self.random.uniform(0, 5))
        for host in failing:
            cluster.members[host].kill()
        self.hold()
        cluster.members[odd].kill()
        for host in (odd, *failing):
            self.start(host)
        return []

    def rolling_restart(self) -> list[int]:
        for host in [host for host in self.cluster.members if host != ANCHOR]:
            self.cluster.members[host].stop()
            self.start(host)
            self.cluster.wait_ready()
        return []

    def change_list(self) -> list[int]:
        listed = self.cluster.listed
        absent = [host for host in range(JOINER) if host not in listed]
        grows = bool(absent) and (len(listed) == 3 or self.random.random() < 0.5)
        host = self.random.choice(absent if grows else [host for host in listed if host != ANCHOR])
        if grows:
            listed.append(host)
            self.start(host)
        else:
            listed.remove(host)
        for other in listed:
            if other != host:
                self.cluster.members[other].ask(f"members {self.cluster.list_text()}", "members")
        if not grows:
            self.cluster.members.pop(host).stop()
        return []

    def join_or_leave(self) -> list[int]:
        host = JOINER
        if host in self.cluster.members:
            self.cluster.members.pop(host).stop()
        else:
            self.start(host)
        return []

    def run(self, minutes: float) -> None:
        cluster = self.cluster
        cluster.listed = list(range(5))
        for host in cluster.listed:
            self.start(host)
        cluster.wait_ready()
        anchor = cluster.members[ANCHOR]
        memory: list[float] = []
        steps = [self.swap_addresses, self.reuse_address, self.replace_cut_off, self.wrong_token, self.kill,
                 self.pause, self.partition, self.rolling_restart, self.change_list, self.join_or_leave]
        start = time.monotonic()
        while time.monotonic() < start + 60 * minutes:
            began = time.monotonic()
            # In turn at first, so that a short run has every kind.
            step = steps[len(memory)] if len(memory) < len(steps) else self.random.choice(steps)
            hosts = step()
            time.sleep(AFTERMATH if hosts else 2)
            cluster.wait_ready()
            self.disturbances.append(history.Disturbance(frozenset(hosts), began, time.monotonic()))
            memory.append(anchor.megabytes())
            print(f"{began - start:5.0f} s ({began:.0f})  {step.__name__} {hosts or ''}", flush=True)
        self.check(anchor, memory)

    def check(self, anchor: Member, memory: list[float]) -> None:
        # Only the anchor is left to call, once the names of failed members are free.
        members = self.cluster.history
        increments = [history.Increment(words[0], float(words[1]), when, int(words[2]))
                      for member in members for when, words in member.events("acknowledged")]

        def all_answer() -> bool:
            anchor.ask("read", "read", 120)
            return all(value >= 0 for value in final().values())

        def final() -> dict[str, int]:
            return {words[0]: int(words[1]) for _, words in anchor.events("value")}

        wait_for("every counter answers", all_answer)
        holdings = [history.Holding(when, words[0], int(words[1]))
                    for member in members for when, words in member.events("holds")]
        kills = [(member.host, event.time) for member in members for event in member.events("killed")]
        found = (history.lost_writes(increments, final())
                 + history.double_holders(holdings) + history.innocent_kills(kills, self.disturbances))
        found += [f"host {member.host} has run a call for {event.words[0]} at {event.time:.3f}"
                  for member in members + self.cluster.foreign for event in member.events("misdirected")]
        found += [f"another cluster has run {event.words[0]} at {event.time:.3f}"
                  for member in self.cluster.foreign for event in member.events("holds")]
        halfway, last = max(memory[:len(memory) // 2 + 1]), memory[-1]
        if last > 1.1 * halfway + 2:
            found.append(f"memory has grown from {halfway:.0f} to {last:.0f} MB in the second half")
        failed = sum(len(member.events("failed")) for member in members)
        print(f"{len(memory)} disturbances, {len(members)} processes, {len(increments)} increments acknowledged, "
              f"{failed} failed, {len({holding[1:] for holding in holdings})} activations, {len(kills)} actors of "
              f"disturbed members killed; memory {halfway:.1f} MB halfway, {last:.1f} MB at the end")
        if found:
            raise Failure(f"{len(found)} violations:\n" + "\n".join(found[:20]))
