"""A mesh of gridnodes with mutual TLS: all start at once, idle, lose the leader, lose a third, and restart together."""

import http.client
import json
import pathlib
import re
import statistics
import subprocess
import time
from collections.abc import Iterable

from cluster import Failure, ip, spawn, wait_for

FIRST_PORT, FIRST_ADMIN_PORT = 20000, 25000
IDLE_SECONDS = 20
PATIENCE = 180  # seconds, for one phase


def accepted_connections() -> int:
    """Of the whole network namespace."""
    names, values = (line.split() for line in pathlib.Path("/proc/net/snmp").read_text().splitlines()
                     if line.startswith("Tcp:"))
    return int(values[names.index("PassiveOpens")])


def total(pattern: str, text: str) -> float:
    return sum(map(float, re.findall(pattern, text, re.MULTILINE)))


class Mesh:
    def __init__(self, size: int, programs: pathlib.Path, work: pathlib.Path) -> None:
        self.programs, self.work = programs, work
        self.names = [f"https://127.0.0.1:{FIRST_PORT + node}" for node in range(size)]
        self.running: dict[int, subprocess.Popen[bytes]] = {}
        self.own_connections = 0
        ip("link set lo up")
        subprocess.run([programs / "gridctl", "certificates", work / "tls", "--member", "127.0.0.1"], check=True,
                       stdout=subprocess.DEVNULL)

    def start(self) -> None:
        tls = self.work / "tls"
        flags = ["--mutual-tls=on", f"--tls-ca={tls}/ca.pem", f"--tls-cert={tls}/member-127.0.0.1.pem",
                 f"--tls-key={tls}/member-127.0.0.1.key", *(f"--peer={name}" for name in self.names)]
        for node, name in enumerate(self.names):
            self.log(node).unlink(missing_ok=True)
            self.running[node] = spawn([str(self.programs / "gridnode"), f"--local={name}",
                                        f"--admin=127.0.0.1:{FIRST_ADMIN_PORT + node}", *flags], self.log(node))

    def log(self, node: int) -> pathlib.Path:
        return self.work / f"{node}.log"

    def kill(self, nodes: Iterable[int]) -> None:
        processes = [self.running.pop(node) for node in list(nodes)]
        for process in processes:
            process.kill()
        for process in processes:
            process.wait()

    def page(self, node: int, path: str) -> str:
        """Empty unless the status is 200."""
        connection = http.client.HTTPConnection("127.0.0.1", FIRST_ADMIN_PORT + node, timeout=10)
        try:
            connection.connect()
            self.own_connections += 1
            connection.request("GET", path)
            response = connection.getresponse()
            return response.read().decode() if response.status == 200 else ""
        except OSError:
            return ""
        finally:
            connection.close()

    def leaders(self) -> list[int]:
        def leads(log: str) -> bool:
            return log.rfind("is now the leader") > log.rfind("is no longer the leader")

        return [node for node in self.running if leads(self.log(node).read_text())]

    def is_ready(self, node: int) -> bool:
        if not self.page(node, "/readyz"):
            return False
        peers = json.loads(self.page(node, "/status.json") or "{}").get("peers", {})
        connected = {name for name in self.names if peers.get(name, {}).get("state") == "connected"}
        return connected == {self.names[other] for other in self.running if other != node}

    def phase(self, name: str, lost: Iterable[int] | None = None) -> None:
        """Kills those nodes, or else starts all. Then waits for a leader, and until all are connected and ready."""
        begin, before = time.monotonic(), accepted_connections() - self.own_connections
        if lost is None:
            self.start()
        else:
            self.kill(lost)
        wait_for(f"{name}: a leader", self.leaders, PATIENCE)
        for node in self.running:
            wait_for(f"{name}: node {node} is ready", lambda: self.is_ready(node), begin + PATIENCE - time.monotonic())
        made = accepted_connections() - self.own_connections - before
        per_pair = made / (len(self.names) * (len(self.names) - 1) / 2)
        print(f"{name}: ready after {time.monotonic() - begin:.1f} s; {made} connections, {per_pair:.2f} for each pair",
              flush=True)

    def of_threads(self, node: int, file: str) -> str:
        return "".join(path.read_text() for path in pathlib.Path(f"/proc/{self.running[node].pid}/task").glob(file))

    def counters(self, node: int) -> dict[str, float]:
        metrics = self.page(node, "/metrics")
        return {"kB/s sent": total(r"^grid_bytes_out\S* (\S+)", metrics) / 1e3,
                "messages/s sent": total(r"^grid_messages_out\S* (\S+)", metrics),
                "wake-ups/s": total(r"^voluntary_ctxt_switches:\s+(\d+)", self.of_threads(node, "*/status")),
                "CPU ms/s": total(r"^(\d+)", self.of_threads(node, "*/schedstat")) / 1e6}

    def idle(self) -> None:
        before = {node: (self.counters(node), time.monotonic()) for node in self.running}
        time.sleep(IDLE_SECONDS)
        nodes = []
        for node, (first, since) in before.items():
            rates = {key: (value - first[key]) / (time.monotonic() - since)
                     for key, value in self.counters(node).items()}
            status = self.of_threads(node, f"{self.running[node].pid}/status")
            nodes.append({**rates, "MiB of own memory": total(r"^RssAnon:\s+(\d+)", status) / 1024})
        for key in nodes[0]:
            values = [figures[key] for figures in nodes]
            print(f"idle: {statistics.median(values):.1f} {key} at the median node, at most {max(values):.1f}")


def run(size: int, programs: pathlib.Path, work: pathlib.Path) -> None:
    if not 3 <= size <= FIRST_ADMIN_PORT - FIRST_PORT:
        raise Failure(f"a mesh has 3 to {FIRST_ADMIN_PORT - FIRST_PORT} members")
    mesh = Mesh(size, programs, work)
    try:
        mesh.phase("start")
        mesh.idle()
        mesh.phase("leader lost", mesh.leaders())
        mesh.phase("a third lost", list(mesh.running)[2::3][:size // 3 - 1])
        mesh.kill(mesh.running)
        mesh.phase("restart")
    finally:
        mesh.kill(mesh.running)
