"""Runs one workload with one program, in network namespaces that nothing can leave.

On a link, a router stands between the callers and the server. Each packet passes its delay line, and then a token
bucket. A bucket on the sender's own device would slow the socket directly, as no distant bottleneck does.
The bucket is added after the neighbours are set up, which would take minutes on a slow link.
"""

import contextlib
import pathlib
import subprocess
import tempfile
import threading
import time

from run_results import Results, parse
from workloads import Network, Place, Workload

SUBNETS = {"callers": "10.89.1", "server": "10.89.2"}
# A process that lives this many seconds hangs, and is killed.
WATCHDOG = 60


class Failure(Exception):
    """A program could not be built or set up, has crashed, or hangs."""


class Process:
    """A program that has printed "ready". It is killed when `stack` closes, or when this process ends."""

    def __init__(self, stack: contextlib.ExitStack, command: list[str], given: str = "") -> None:
        self._command = " ".join(command)
        self._log = stack.enter_context(tempfile.TemporaryFile("w+", errors="replace"))
        self._child = stack.enter_context(subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *command], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=self._log, text=True))
        stack.callback(self._child.kill)
        watchdog = threading.Timer(WATCHDOG, self._child.kill)
        watchdog.start()
        stack.callback(watchdog.cancel)
        assert self._child.stdin and self._child.stdout
        self.pid, self._input, self._output = self._child.pid, self._child.stdin, self._child.stdout
        self._input.write(given)
        self._input.flush()
        if self._output.readline() != "ready\n":
            raise self._failure()

    def _failure(self) -> Failure:
        status = self._child.wait()
        self._log.seek(0)
        return Failure(f"{self._command} ended with status {status}\n{self._log.read()[-2000:]}".strip())

    def close_input(self) -> None:
        self._input.close()

    def check_running(self) -> None:
        if self._child.poll() is not None:
            raise self._failure()

    def finish(self) -> list[str]:
        lines = self._output.read().splitlines()
        if self._child.wait() != 0:
            raise self._failure()
        return lines


class Host:
    def __init__(self, stack: contextlib.ExitStack) -> None:
        self.pid = Process(stack, ["unshare", "--net", "sh", "-c", "echo ready; exec sleep infinity"]).pid
        self.enter = ["nsenter", "--target", str(self.pid), "--net"]
        self.configure("ip link set lo up")

    def configure(self, *commands: str) -> None:
        done = subprocess.run([*self.enter, "sh", "-ec", "\n".join(["PATH=$PATH:/usr/sbin", *commands])],
                              capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Failure(f"can't configure the network with {'; '.join(commands)}: {done.stderr.strip()}")


class Link:
    def __init__(self, stack: contextlib.ExitStack, program: pathlib.Path, network: Network, **ends: Host) -> None:
        self._network, self._router = network, Host(stack)
        # Delayed packets arrive on a device that has no route back, so the reverse path filter must be off.
        self._router.configure("echo 1 >/proc/sys/net/ipv4/ip_forward",
                               "echo 0 | tee /proc/sys/net/ipv4/conf/*/rp_filter")
        one_way = round(network.round_trip / 2 * 1e6)
        self.delay_line = Process(stack, [*self._router.enter, str(program), "delay", "line", str(one_way)])
        self._router.configure("ip link set line up txqueuelen 10000", "ip route add default dev line table 1")
        for name, host in ends.items():
            subnet = SUBNETS[name]
            self._router.configure(f"ip link add {name} up type veth peer name eth0 netns {host.pid}",
                                   f"ip address add {subnet}.1/24 dev {name}", f"ip rule add iif {name} table 1")
            # A packet must fit into the bucket. The congestion control must not depend on the machine.
            host.configure("ip link set eth0 up gso_max_segs 10", f"ip address add {subnet}.2/24 dev eth0",
                           f"ip route add default via {subnet}.1 congctl cubic")

    def set_rate(self, mbit: float) -> None:
        # The usual size of a router's queue is one bandwidth-delay product.
        queue = round(self._network.mbit * 1e6 / 8 * max(self._network.round_trip, 0.025))
        bucket = max(20_000, round(mbit * 1e6 / 8 * 0.004))
        self._router.configure(*(f"tc qdisc replace dev {name} root tbf rate {mbit}mbit burst {bucket} limit {queue}"
                                 for name in SUBNETS))

    def play_fault(self) -> None:
        if not (fault := self._network.fault):
            return
        time.sleep(fault.start)
        if fault.kind == "dip":
            self.set_rate(self._network.mbit / 4)
            time.sleep(fault.seconds)
            self.set_rate(self._network.mbit)
        else:
            self._router.configure("ip route replace blackhole default table 1", f"sleep {fault.seconds}",
                                   "ip route replace default dev line table 1")


def run(program: pathlib.Path, workload: Workload, seconds: float) -> Results:
    """Calls that have not finished after `seconds` count as failed."""
    with contextlib.ExitStack() as stack:
        near = far = Host(stack)
        link, address, services = None, "127.0.0.1", []
        if workload.network.kind == "link":
            far, address = Host(stack), f"{SUBNETS['server']}.2"
            link = Link(stack, program, workload.network, callers=near, server=far)
            services.append(link.delay_line)
        actors = any(calls.kind == "actor" for calls in workload.classes)
        server = [f"http://{address}:7420", "actors" if actors else "rpc"]

        def call_from(host: Host, clients: int, jobs: str) -> Process:
            return Process(stack, [*host.enter, str(program), "call", *server, str(clients),
                                   str(round(1000 * seconds))], jobs + "\n")

        if workload.clients():
            services.append(Process(stack, [*far.enter, str(program), "serve", *server]))
        callers = call_from(near, workload.clients(), workload.jobs())
        # Their input stays open, so they keep what they hold until they are killed.
        services += [call_from(far, neighbour.calls.peers, neighbour.jobs())
                     for neighbour in workload.neighbours_at(Place.NEAR_SERVER)]
        # The last bytes of the neighbours are still in flight.
        time.sleep(0.3 + 4 * workload.network.round_trip)
        if link:
            link.set_rate(workload.network.mbit)
        callers.close_input()
        if link:
            link.play_fault()
        results = parse(workload.classes, callers.finish(), workload.network.disturbance())
        for service in services:
            service.check_running()
    return results
