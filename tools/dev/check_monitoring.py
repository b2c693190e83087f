"""Runs Prometheus with the example's alert rules and dashboard queries against three members on loopback.

tools/dev/metrics provides Prometheus, and calls this with the folder of the programs and a temporary folder.
"""

import contextlib
import http.client
import json
import math
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
import urllib.parse
from collections.abc import Callable, Sequence
from typing import Any

MONITORING = pathlib.Path(__file__).resolve().parents[1] / "examples" / "kubernetes" / "monitoring"
RULE_TESTS = pathlib.Path(__file__).resolve().with_name("alerts_test.yaml")
WAIT_SECONDS = 60
# Each member has its own address, so that it has its own certificate.
HOSTS = ["127.0.0.1", "127.0.0.2", "127.0.0.3"]
# promtool wants seconds, but users' queries depend on these released names.
ACCEPTED_ADVICE = re.compile(rb"grid_(certificate_days|io_thread_cpu_microseconds_total) use base unit .*\n")


class CheckFailed(Exception):
    pass


def free_addresses(hosts: list[str]) -> list[str]:
    with contextlib.ExitStack() as stack:
        ports = [stack.enter_context(socket.create_server((host, 0))).getsockname()[1] for host in hosts]
    return [f"{host}:{port}" for host, port in zip(hosts, ports)]


def get(address: str, path: str) -> bytes:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=10)) as server:
        server.request("GET", path)
        response = server.getresponse()
        body = response.read()
    if response.status != 200:
        raise OSError(f"{address}{path} responds with {response.status}: {body[:300]!r}")
    return body


def wait_until(goal: str, obstacles: Callable[[], object]) -> None:
    """Polls until `obstacles` returns an empty value. Its last result explains a failure."""
    deadline = time.monotonic() + WAIT_SECONDS
    while True:
        try:
            left = obstacles()
        except OSError as error:
            left = error
        if not left:
            print(f"metrics: {goal}", flush=True)
            return
        if time.monotonic() > deadline:
            raise CheckFailed(f"expected within {WAIT_SECONDS} s that {goal}: {left}")
        time.sleep(0.5)


class MonitoredCluster:
    """Three members and their Prometheus, with their files in the current folder. `stack` ends them."""

    def __init__(self, programs: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.programs = programs
        self.stack = stack
        *addresses, self.prometheus = free_addresses(HOSTS + HOSTS + HOSTS[:1])
        self.members = [f"https://{address}" for address in addresses[:len(HOSTS)]]
        self.admins = addresses[len(HOSTS):]
        os.makedirs("plugins/shop")
        shutil.copyfile(programs / "hanging_plugin.so", "plugins/shop/hanging.so")
        self.nodes = [self.start_member(index) for index in range(len(HOSTS))]
        wait_until("the members are ready", lambda: [admin for admin in self.admins if not get(admin, "/readyz")])
        self.start_prometheus()

    def start(self, name: str, *command: str) -> subprocess.Popen[bytes]:
        with open(f"{name}.log", "wb") as log:
            process = self.stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
        self.stack.callback(process.kill)
        return process

    def start_member(self, index: int) -> subprocess.Popen[bytes]:
        host = HOSTS[index]
        self.certify(index, days=365)
        return self.start(
            host, str(self.programs / "gridnode"), f"--local={self.members[index]}", f"--admin={self.admins[index]}",
            "--kinds=demo", "--plugins=plugins", "--tls-ca=tls/ca.pem", f"--tls-cert=tls/member-{host}.pem",
            f"--tls-key=tls/member-{host}.key", *(f"--peer={member}" for member in self.members))

    def start_prometheus(self) -> None:
        rules = (MONITORING / "alerts.yaml").read_text()
        pathlib.Path("alerts.yaml").write_text(re.sub(r"\bfor: \w+", "for: 3s", rules).replace("[2m]", "[20s]"))
        pathlib.Path("prometheus.json").write_text(json.dumps({
            "global": {"scrape_interval": "2s", "evaluation_interval": "1s"},
            "rule_files": ["alerts.yaml"],
            "scrape_configs": [{"job_name": "grid", "static_configs": [{"targets": self.admins}]}]}))
        self.start("prometheus", "prometheus", "--config.file=prometheus.json", "--storage.tsdb.path=data",
                   f"--web.listen-address={self.prometheus}")

    def gridctl(self, *arguments: str, succeeds: bool = True) -> None:
        result = subprocess.run([str(self.programs / "gridctl"), *arguments], capture_output=True, text=True,
                                env={"GRIDCTL_CONTEXT": "", "GRIDCTL_TIMEOUT": "20s", **inherited_environment()},
                                timeout=WAIT_SECONDS)
        if (result.returncode == 0) != succeeds:
            raise CheckFailed(f"gridctl {' '.join(arguments)} exits with {result.returncode}: {result.stderr}")

    def certify(self, index: int, days: int) -> None:
        self.gridctl("certificates", "tls", f"--member={HOSTS[index]}", f"--days={days}")

    def control(self, index: int, *arguments: str, succeeds: bool = True) -> None:
        self.gridctl(*arguments, f"--remote={self.members[index]}", "--tls-ca=tls/ca.pem", succeeds=succeeds)

    def query(self, expression: str) -> Any:
        path = "/api/v1/query?" + urllib.parse.urlencode({"query": expression})
        return json.loads(get(self.prometheus, path))["data"]["result"]

    def await_alert(self, name: str, *indexes: int, failing: Sequence[str] = ()) -> None:
        """Waits until the alert fires for exactly these members. Meanwhile it repeats the command `failing`."""
        def wrong_members() -> set[str]:
            if failing:
                self.control(indexes[0], *failing, "--timeout=1s", succeeds=False)
            firing = self.query(f'ALERTS{{alertname="{name}", alertstate="firing"}}')
            return {alert["metric"]["instance"] for alert in firing} ^ {self.admins[index] for index in indexes}

        wait_until(f"{name} fires", wrong_members)


def inherited_environment() -> dict[str, str]:
    return {name: value for name, value in os.environ.items() if not name.startswith("GRIDCTL_")}


def check_dashboard(cluster: MonitoredCluster) -> None:
    panels = json.loads((MONITORING / "dashboard.json").read_text())["panels"]
    queries = [target["expr"].replace("$instance", ".*").replace("$__rate_interval", "1m")
               for panel in panels for target in panel["targets"]]

    def empty_queries() -> list[str]:
        cluster.control(0, "call", "2", "--subroute=sub/route", "--payload=hello")
        cluster.control(0, "call", "1", "--payload=an intended error", succeeds=False)
        cluster.control(0, "ask", "demo/counter/1", "1")
        return [query for query in queries
                if not any(math.isfinite(float(series["value"][1])) for series in cluster.query(query))]

    cluster.control(0, "start", "demo/counter/1")
    wait_until(f"all {len(queries)} queries of the dashboard have data", empty_queries)


def check_healthy(cluster: MonitoredCluster) -> None:
    for admin in cluster.admins:
        lint = subprocess.run(["promtool", "check", "metrics"], input=get(admin, "/metrics"), capture_output=True)
        findings, accepted = ACCEPTED_ADVICE.subn(b"", lint.stdout + lint.stderr)
        if lint.returncode != 0 and (findings.strip() or not accepted):
            raise CheckFailed(f"promtool rejects {admin}/metrics: {findings.decode()}")
    # A rule with a misspelled metric would never fire. Five samples outlast the rules' wait.
    metrics = set(re.findall(r"\b(\w+)\{job=", (MONITORING / "alerts.yaml").read_text()))
    # These appear with their first event. check_faults makes their rules fire.
    metrics -= {"rpc_server_errors_total", "grid_actor_letter_errors_total", "grid_actor_letters_total"}
    wait_until("every member has the metrics of the rules", lambda: [
        metric for metric in metrics
        if len(cluster.query(f"count by (instance) (count_over_time({metric}[5m]) >= 5)")) != len(HOSTS)])
    # Prometheus evaluates rules for some seconds before its first scrape.
    fired = cluster.query('max_over_time(ALERTS{alertstate="firing", alertname!="GridNodesMissing"}[5m]) or ALERTS')
    if fired:
        raise CheckFailed(f"a healthy cluster has alerts: {fired}")
    print("metrics: a healthy cluster fires no alert", flush=True)


def check_faults(cluster: MonitoredCluster) -> None:
    cluster.control(0, "call", "hang", "--payload=0", "--timeout=2s", succeeds=False)
    cluster.certify(1, days=2)
    cluster.await_alert("GridCertificateExpiring", 1)
    cluster.await_alert("GridCallsTimingOut", 1, failing=["call", "commit", "--payload=0"])
    cluster.control(1, "start", "shop/volume/1", f"--on={cluster.members[1]}")
    cluster.await_alert("GridActorCallsTimingOut", 1, failing=["ask", "shop/volume/1", "0", "--type=volume.flush"])
    cluster.await_alert("GridActorStuck", 1)
    cluster.await_alert("GridIoThreadBlocked", 2, failing=["call", "lookup", "--payload=0"])
    cluster.nodes[2].kill()
    cluster.await_alert("GridNodeDown", 2)
    cluster.await_alert("GridPeerDisconnected", 0, 1)
    cluster.await_alert("GridHandlerStuck", 0)


def main(programs: str, work: str) -> int:
    os.chdir(work)
    os.umask(0o077)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        subprocess.run(["promtool", "check", "config", str(MONITORING / "prometheus.yaml")], check=True)
        subprocess.run(["promtool", "test", "rules", str(RULE_TESTS)], check=True)
        with contextlib.ExitStack() as stack:
            cluster = MonitoredCluster(pathlib.Path(programs), stack)
            check_dashboard(cluster)
            check_healthy(cluster)
            check_faults(cluster)
    except (CheckFailed, OSError, subprocess.SubprocessError) as error:
        for log in sorted(pathlib.Path().glob("*.log")):
            print(f"{log}:", *log.read_text(errors="replace").splitlines()[-10:], sep="\n  ", file=sys.stderr)
        print(f"metrics: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
