"""A real Kubernetes control plane without a kubelet, and a real Consul, on the hub of a Network."""

import abc
import base64
import json
import pathlib
import secrets
import ssl
import subprocess
import threading
import urllib.error
import urllib.request
from typing import Any

from cluster import HUB, Failure, Network, spawn, wait_for

DNS_CACHE_SECONDS = 30
MANIFESTS = pathlib.Path(__file__).resolve().parents[2] / "examples" / "kubernetes"


class Orchestrator(abc.ABC):
    """Tells members where the others are. Both servers use TLS and tokens."""

    seed: str
    port: int
    has_zones = False

    def __init__(self, programs: pathlib.Path, network: Network, work: pathlib.Path) -> None:
        self.programs, self.network, self.work = programs, network, work
        self.certificate, self.key, self.token_file = work / "ca.crt", work / "server.key", work / "token"
        for command in (["ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", str(self.key)],
                        ["req", "-x509", "-new", "-key", str(self.key), "-out", str(self.certificate), "-days", "2",
                         "-subj", "/CN=server", "-addext", f"subjectAltName=IP:{HUB}"]):
            subprocess.run(["openssl", *command], check=True, capture_output=True)
        self.admin_token = secrets.token_hex(16)
        self.server: "subprocess.Popen[bytes]"

    def request(self, method: str, path: str, body: bytes | None = None, kind: str = "json") -> tuple[int, bytes]:
        headers = {"Authorization": f"Bearer {self.admin_token}", "Content-Type": f"application/{kind}"}
        tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.certificate))
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({}), tls).open(
                    urllib.request.Request(f"https://{HUB}:{self.port}{path}", body, headers, method=method),
                    timeout=20) as response:
                return response.status, response.read()
        except urllib.error.HTTPError as error:
            return error.code, error.read()
        except OSError as error:
            return 0, str(error).encode()

    def call(self, method: str, path: str, body: object = None, kind: str = "json") -> Any:
        data = body.encode() if isinstance(body, str) else None if body is None else json.dumps(body).encode()
        code, response = self.request(method, path, data, kind)
        if code not in (200, 201):
            raise Failure(f"{method} {path}: {code} {response.decode(errors='replace')}")
        return json.loads(response or b"null")

    def set_token(self, token: str) -> None:
        new = self.token_file.with_suffix(".new")
        new.write_text(token)
        new.replace(self.token_file)

    @abc.abstractmethod
    def name(self, member: int) -> str: ...

    @abc.abstractmethod
    def options(self, host: int) -> list[str]:
        """The options of a node on this host."""

    @abc.abstractmethod
    def add(self, member: int, host: int) -> None:
        """Before the member's process starts."""

    @abc.abstractmethod
    def remove(self, member: int) -> None:
        """After its process has stopped in good order."""

    @abc.abstractmethod
    def restart_with_new_token(self) -> None: ...


class Kubernetes(Orchestrator):
    seed = "kubernetes://shop/grid"
    port = 6443
    has_zones = True
    CORE = "/api/v1/namespaces/shop"

    def __init__(self, programs: pathlib.Path, network: Network, work: pathlib.Path) -> None:
        super().__init__(programs, network, work)
        self.etcd = spawn(["etcd", "--data-dir", str(work / "etcd")], work / "etcd.log")
        (work / "users.csv").write_text(f"{self.admin_token},admin,admin,system:masters\n")
        self._start_server()
        config = work / "kubeconfig"
        config.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": {
                "server": f"https://{HUB}:{self.port}",
                "certificate-authority-data": base64.b64encode(self.certificate.read_bytes()).decode()}}],
            "users": [{"name": "u", "user": {"token": self.admin_token}}]}))
        self.controllers = spawn([str(programs / "kube-controller-manager"), "--kubeconfig", str(config),
                                  "--secure-port=0", "--leader-elect=false", "--controllers=endpointslice-controller"],
                                 work / "controllers.log")
        (work / "Corefile").write_text(
            f".:53 {{\n bind {HUB}\n kubernetes cluster.local {{\n kubeconfig {config} c\n"
            f" ttl {DNS_CACHE_SECONDS}\n }}\n cache {DNS_CACHE_SECONDS}\n"
            " template ANY ANY svc. {\n rcode NXDOMAIN\n }\n}\n")
        self.dns = spawn([str(programs / "coredns"), "-conf", str(work / "Corefile")], work / "coredns.log")
        (work / "resolv.conf").write_text(f"nameserver {HUB}\nsearch cluster.local\noptions ndots:5\n")
        subprocess.run(["mount", "--bind", str(work / "resolv.conf"), "/etc/resolv.conf"], check=True)
        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
        self.call("POST", "/api/v1/nodes",
                  {"metadata": {"name": "one", "labels": {"topology.kubernetes.io/zone": "a"}}})
        self._apply_examples()
        self._issue_token()

    def _start_server(self) -> None:
        self.server = spawn([
            str(self.programs / "kube-apiserver"), "--etcd-servers=http://127.0.0.1:2379", f"--bind-address={HUB}",
            f"--advertise-address={HUB}", "--endpoint-reconciler-type=none", f"--secure-port={self.port}",
            f"--tls-cert-file={self.certificate}", f"--tls-private-key-file={self.key}", "--authorization-mode=RBAC",
            f"--token-auth-file={self.work / 'users.csv'}", "--service-cluster-ip-range=10.89.0.0/24",
            f"--service-account-issuer=https://{HUB}", f"--service-account-key-file={self.key}",
            f"--service-account-signing-key-file={self.key}", "--disable-admission-plugins=ServiceAccount",
            # Streaming lists need a newer etcd than Debian's.
            "--feature-gates=WatchList=false"], self.work / "apiserver.log")
        wait_for("the API server is ready", lambda: self.request("GET", "/readyz")[0] == 200)

    def _apply_examples(self) -> None:
        for file in sorted(MANIFESTS.glob("*.yaml")):
            for manifest in file.read_text().split("\n---\n"):
                fields = dict(line.split(": ") for line in manifest.splitlines()
                              if line.startswith(("apiVersion: ", "kind: ")))
                group = "api" if fields["apiVersion"] == "v1" else "apis"
                self.call("POST", f"/{group}/{fields['apiVersion']}/namespaces/shop/{fields['kind'].lower()}s"
                          "?fieldValidation=Strict", manifest, "yaml")

    def _issue_token(self) -> None:
        self.set_token(self.call("POST", f"{self.CORE}/serviceaccounts/grid/token", {"spec": {}})["status"]["token"])

    def name(self, member: int) -> str:
        return f"grid-{member}.grid.shop.svc:7420"

    def options(self, host: int) -> list[str]:
        return [f"kubernetes_server={HUB}:{self.port}", f"kubernetes_account={self.work}"]

    def add(self, member: int, host: int) -> None:
        pod, address = f"grid-{member}", self.network.address(host)
        self.call("POST", f"{self.CORE}/pods", {
            "metadata": {"name": pod, "labels": {"app": "grid"}},
            "spec": {"nodeName": "one", "hostname": pod, "subdomain": "grid",
                     "containers": [{"name": "grid", "image": "none"}]}})
        # As the kubelet reports a pod that is not ready yet.
        self.call("PATCH", f"{self.CORE}/pods/{pod}/status",
                  {"status": {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}]}}, "merge-patch+json")

    def remove(self, member: int) -> None:
        self.call("DELETE", f"{self.CORE}/pods/grid-{member}?gracePeriodSeconds=0")

    def restart_with_new_token(self) -> None:
        # A token names the uid of its account, so the old one becomes invalid.
        self.call("DELETE", f"{self.CORE}/serviceaccounts/grid")
        self.server.kill()
        self.server.wait()
        self._start_server()
        self.call("POST", f"{self.CORE}/serviceaccounts", {"metadata": {"name": "grid"}})
        self._issue_token()


class Consul(Orchestrator):
    port = 8501
    seed = f"consuls://{HUB}:{port}/grid"

    def __init__(self, programs: pathlib.Path, network: Network, work: pathlib.Path) -> None:
        super().__init__(programs, network, work)
        self._start_server()

    def _start_server(self) -> None:
        self.admin_token = secrets.token_hex(16)
        settings = self.work / "consul.json"
        settings.write_text(json.dumps({
            "disable_update_check": True, "connect": {"enabled": False},
            "cert_file": str(self.certificate), "key_file": str(self.key),
            "ports": {"https": self.port, "http": -1, "dns": -1, "grpc": -1, "serf_wan": -1},
            "acl": {"enabled": True, "default_policy": "deny",
                    "tokens": {"master": self.admin_token, "agent": self.admin_token}}}))
        self.server = spawn([str(self.programs / "consul"), "agent", "-dev", "-bind=127.0.0.1", f"-client={HUB}",
                             f"-config-file={settings}"], self.work / "consul.log", CHECKPOINT_DISABLE="1")
        wait_for("Consul is ready", lambda: self.request("GET", "/v1/acl/token/self")[0] == 200)
        # The rights that the manual names, and no more.
        self.call("PUT", "/v1/acl/policy",
                  {"Name": "grid", "Rules": 'service "grid" { policy = "write" } node_prefix "" { policy = "read" }'})
        self.set_token(self.call("PUT", "/v1/acl/token", {"Policies": [{"Name": "grid"}]})["SecretID"])

    def name(self, member: int) -> str:
        return self.network.name(member)

    def options(self, host: int) -> list[str]:
        return [f"consul_token_file={self.token_file}", f"consul_ca={self.certificate}",
                f"listen={self.network.address(host)}:7420"]

    def add(self, member: int, host: int) -> None:
        cache = threading.Timer(DNS_CACHE_SECONDS, self.network.resolve, [{member: host}])
        cache.daemon = True
        cache.start()

    def remove(self, member: int) -> None:
        if any(f"member-{member}." in name for name in self.call("GET", "/v1/agent/services")):
            raise Failure(f"member {member} has not deregistered")

    def restart_with_new_token(self) -> None:
        self.server.kill()
        self.server.wait()
        self._start_server()
