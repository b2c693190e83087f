"""Real members (tests/live/cluster/soak_member.cc), each in a network namespace of its own.

The calling process must itself be in a new network namespace, which gets the bridges. Nothing can leave it.
It also needs a mount namespace of its own, in which a file of the run takes the place of /etc/hosts.
"""

import collections
import os
import pathlib
import signal
import subprocess
import time
from collections.abc import Callable, Iterable
from typing import NamedTuple

HUB = "10.88.0.254"


class Failure(Exception):
    """The cluster has broken a promise, or could not be set up."""


class Event(NamedTuple):
    time: float
    words: list[str]


def wait_for(what: str, condition: Callable[[], object], seconds: float = 60) -> None:
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            raise Failure(f"not within {seconds:.0f} s: {what}")
        time.sleep(0.05)


def spawn(command: list[str], output: pathlib.Path, **environment: str) -> "subprocess.Popen[bytes]":
    """Starts a process that ends with this one."""
    with open(output, "ab") as file:
        return subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], stdin=subprocess.PIPE, stdout=file,
                                stderr=subprocess.STDOUT, env={**os.environ, **environment})


def ip(*commands: str, inside: Iterable[str] = ()) -> None:
    subprocess.run([*inside, "ip", "-batch", "-"], input="\n".join(commands).encode(), check=True)


class Network:
    """Hosts on the bridge `main`. A partition moves some of them to the bridge `apart`."""

    def __init__(self, hosts: int, work: pathlib.Path) -> None:
        ip("link set lo up", "link add main up type bridge", "link add apart up type bridge",
           f"address add {HUB}/24 dev main")
        self._hosts_file = work / "hosts"
        self._addresses = {host: host for host in range(hosts)}
        self.resolve({})
        subprocess.run(["mount", "--bind", str(self._hosts_file), "/etc/hosts"], check=True)
        ours = os.readlink("/proc/self/ns/net")
        self.holders = [spawn(["unshare", "--net", "cat"], work / "namespaces") for _ in range(hosts)]
        for host, holder in enumerate(self.holders):
            wait_for("a namespace", lambda: os.readlink(f"/proc/{holder.pid}/ns/net") != ours)
            ip(f"link add host{host} up master main type veth peer name eth0 netns {holder.pid}")
            ip("link set lo up", "link set eth0 up", f"address add {self.address(host)}/24 dev eth0",
               inside=self.enter(host))

    def enter(self, host: int) -> list[str]:
        return ["nsenter", "--target", str(self.holders[host].pid), "--net"]

    def resolve(self, addresses: dict[int, int]) -> None:
        """Lets the names of these members resolve to the addresses of those hosts."""
        self._addresses.update(addresses)
        lines = [f"{self.address(host):<15} member-{name}.test\n" for name, host in self._addresses.items()]
        # In place and with the same length, so that a lookup never finds a short file.
        self._hosts_file.touch()
        with open(self._hosts_file, "r+", encoding="ascii") as file:
            file.write("".join(["127.0.0.1 localhost\n", *lines]))

    @staticmethod
    def address(host: int) -> str:
        return f"10.88.0.{host + 1}"

    @staticmethod
    def name(member: int) -> str:
        return f"member-{member}.test:7420"

    @staticmethod
    def move(hosts: Iterable[int], bridge: str) -> None:
        ip(*(f"link set host{host} master {bridge}" for host in hosts))


class Member:
    """One process, and the events that it has printed."""

    def __init__(self, host: int, command: list[str], output: pathlib.Path, **environment: str) -> None:
        self.host = host
        self.process = spawn(command, output, **environment)
        self._output = open(output, encoding="utf-8", errors="replace")
        self._unread = ""
        self._events: dict[str, list[Event]] = collections.defaultdict(list)

    def events(self, kind: str) -> list[Event]:
        *lines, self._unread = (self._unread + self._output.read()).split("\n")
        for line in lines:
            when, what, *words = line.split()
            self._events[what].append(Event(float(when), words))
        return self._events[kind]

    def tell(self, command: str) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write(f"{command}\n".encode())
        self.process.stdin.flush()

    def ask(self, command: str, kind: str, seconds: float = 60) -> list[str]:
        before = len(self.events(kind))
        self.tell(command)
        wait_for(f"host {self.host} answers {command}", lambda: len(self.events(kind)) > before, seconds)
        return self.events(kind)[before].words

    def stats(self) -> dict[str, int]:
        words = self.ask("stats", "stats")
        return dict(zip(words[::2], map(int, words[1::2])))

    def megabytes(self) -> float:
        pages = int(pathlib.Path(f"/proc/{self.process.pid}/statm").read_text().split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE") / 1e6

    def pause(self, paused: bool) -> None:
        self.process.send_signal(signal.SIGSTOP if paused else signal.SIGCONT)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def stop(self) -> None:
        self.ask("stop", "stopped")
        self.process.wait()


class Cluster:
    def __init__(self, program: pathlib.Path, hosts: int, work: pathlib.Path, directory: str = "hosted",
                 **environment: str) -> None:
        self.program, self.work, self.environment = program, work, environment
        self.network = Network(hosts, work)
        self.directory = self._start_etcd() if directory == "etcd" else directory
        self.listed: list[int] = []
        self.members: dict[int, Member] = {}  # the running ones, by the number in their names
        self.machines = {host: host for host in range(hosts)}  # the host on which each starts
        self.history: list[Member] = []
        self.foreign: list[Member] = []

    def _start_etcd(self) -> str:
        url = f"http://{HUB}:2379"
        self.etcd = spawn(["etcd", "--data-dir", str(self.work / "etcd"), "--listen-client-urls", url,
                           "--advertise-client-urls", url, "--auto-compaction-retention", "5m"], self.work / "etcd.log")
        return f"etcd://{HUB}:2379"

    def list_text(self) -> str:
        return ",".join(map(self.network.name, self.listed))

    def start(self, host: int, through: int | None = None, **environment: str) -> Member:
        """Starts a listed member, or one that joins through another."""
        members = self.list_text() if through is None else f"join={self.network.name(through)}"
        self.members[host] = self._run(host, self.machines[host], [self.directory, str(self.work / "state"), members],
                                       f"{len(self.history):03}-host{host}", environment)
        self.history.append(self.members[host])
        return self.members[host]

    def start_foreign(self, name: int, machine: int, members: list[int]) -> Member:
        """Starts a member of another cluster."""
        self.foreign.append(self._run(
            name, machine, ["hosted", str(self.work / "foreign"), ",".join(map(self.network.name, members))],
            f"foreign-{len(self.foreign):03}", {}))
        return self.foreign[-1]

    def _run(self, name: int, machine: int, arguments: list[str], output: str, environment: dict[str, str]) -> Member:
        command = [*self.network.enter(machine), str(self.program), self.network.name(name), *arguments]
        return Member(name, command, self.work / output, **{**self.environment, **environment})

    def wait_ready(self) -> None:
        for member in self.members.values():
            wait_for(f"host {member.host} is ready", lambda: member.stats()["ready"])

    def leader(self) -> int | None:
        return next((host for host, member in self.members.items() if member.stats()["names"] > 0), None)
