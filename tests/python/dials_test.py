"""A node that uses TLS dials a name without TLS only if it lists that name.

A stranger offers a kind. Each kind of dialer learns its name in each way, and then calls that kind.
"""
import contextlib
import http.server
import json
import subprocess
import threading

import pytest

import grid
from programs import BIN, LIMIT, free_address, gridctl, until

REFUSAL = "would connect in plaintext"
VAULT = "shop/vault/1"


class Vault(grid.Actor):
    @grid.on("keep")
    def keep(self, text):
        return f"kept {text}"


def outcome(node):
    """The vault's response, or REFUSAL. Nothing while the node has not learned of the stranger."""
    try:
        return node.actor(VAULT).call("keep", "it", timeout=2)
    except grid.Error as error:
        return REFUSAL if REFUSAL in str(error) else None


class Relay(grid.Actor):
    @grid.on("relay")
    def relay(self, _):
        return outcome(self.node)


class Consul(http.server.BaseHTTPRequestHandler):
    """Lists `server.member` as the only instance of any service."""

    def do_GET(self):
        instance = {"Service": {"Address": "127.0.0.1", "Port": 1, "Meta": {"grid-member": self.server.member}}}
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps([instance]).encode())

    do_PUT = do_GET

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def tls(tmp_path_factory):
    folder = tmp_path_factory.mktemp("certificates")
    gridctl("certificates", folder, "--member", "127.0.0.1")
    return {"tls_ca": folder / "ca.pem", "tls_cert": folder / "member-127.0.0.1.pem",
            "tls_key": folder / "member-127.0.0.1.key"}


@pytest.fixture
def stack():
    with contextlib.ExitStack() as made:
        yield made


def secure_address():
    return free_address().replace("http", "https")


def start(stack, **options):
    kinds = options.pop("kinds", {})
    # A directory leader whose members have other lists first waits out a lease.
    node = grid.Node(start_timeout=0, drain_timeout=1, lease=4, **options)
    for path, (make, placement) in kinds.items():
        node.host(path, make, placement=placement)
    stack.enter_context(contextlib.suppress(grid.Error))  # a member without its directory can't stop in order
    return stack.enter_context(node)


def start_stranger(stack, name, tls, **options):
    own = tls if name.startswith("https") else {"tls_ca": tls["tls_ca"]}
    return start(stack, local=name, insecure=True, kinds={"shop/vault": (Vault, "spread")}, **own, **options)


def name_with(scheme, tmp_path):
    return {"https": secure_address(), "http": free_address(), "unix": f"unix://{tmp_path}/socket"}[scheme]


def run_gridctl(*words, **options):
    flags = [word for key, value in options.items() for word in ("--" + key.replace("_", "-"), value)]
    done = subprocess.run([BIN / "gridctl", *words, *flags], capture_output=True, text=True, timeout=LIMIT)
    return done.stdout + done.stderr


def gridctl_outcome(**options):
    said = run_gridctl("ask", VAULT, '"it"', "--type", "keep", "--timeout", "5s", "--verbose", **options)
    return "kept it" if "kept it" in said else REFUSAL if REFUSAL in said else None


@pytest.mark.parametrize("scheme", ["https", "http", "unix"])
@pytest.mark.parametrize("source", ["settings", "etcd", "discovery", "gossip"])
def test_a_member_is_dialed_with_tls_or_if_it_is_listed(source, scheme, tls, stack, tmp_path, request):
    stranger, voter, member = name_with(scheme, tmp_path), secure_address(), secure_address()
    if source == "etcd":
        of_all = of_member = of_client = of_gridctl = {
            "directory": request.getfixturevalue("etcd"), "etcd_prefix": f"{tmp_path.name}/"}
    else:
        of_all, of_gridctl = {"members": [voter, member, stranger], "voters": [voter]}, {"remote": voter}
        named = [stranger] if source == "settings" else []
        if source == "discovery":
            consul = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Consul)
            consul.member, named = stranger, [f"consul://127.0.0.1:{consul.server_port}/grid"]
            threading.Thread(target=consul.serve_forever, args=[0.01], daemon=True).start()
            stack.callback(consul.shutdown)
        of_member, of_client = {"members": named, "voters": [voter]}, {"members": [voter, *named]}
    start(stack, local=voter, insecure=True, **tls, **of_all)
    start_stranger(stack, stranger, tls, **of_all)
    node = start(stack, local=member, kinds={"shop/relay": (Relay, "isolated(spread)")}, **tls, **of_member)
    client = start(stack, **tls, **of_client)
    if source == "settings":
        of_gridctl = {"remote": stranger}

    def isolated():
        with contextlib.suppress(grid.Error):
            return node.actor("shop/relay/1").call("relay", timeout=LIMIT)

    dialers = {"member": lambda: outcome(node), "client": lambda: outcome(client), "isolated actor": isolated,
               "gridctl": lambda: gridctl_outcome(**tls, **of_gridctl)}
    expected = "kept it" if scheme == "https" or source == "settings" else REFUSAL
    assert {name: until(dial) for name, dial in dialers.items()} == dict.fromkeys(dialers, expected)
    if expected == REFUSAL:
        connected = run_gridctl("connections", remote=stranger)
        assert member not in connected and client.name not in connected
        assert until(lambda: outcome(start(stack, insecure=True, **tls, **of_client))) == "kept it"


@pytest.mark.parametrize("scheme", ["https", "http", "unix"])
def test_a_redirect_to_the_directory_leader_is_followed_only_with_tls(scheme, tls, stack, tmp_path, caplog):
    leader, contact = name_with(scheme, tmp_path), secure_address()
    common = {"members": [leader, contact], "voters": [leader], "allow_join": ["*"]}
    start_stranger(stack, leader, tls, **common)
    start(stack, local=contact, insecure=True, **tls, **common)
    until(lambda: "sys/member" in run_gridctl("names", "sys/member", "--insecure", remote=contact, **tls))
    for options in {"members": [contact]}, {"local": secure_address(), "join": contact}:
        caplog.clear()
        with contextlib.ExitStack() as own:
            node = start(own, **tls, **options)
            assert until(lambda: REFUSAL if REFUSAL in caplog.text else outcome(node)) == (
                "kept it" if scheme == "https" else REFUSAL)
            rows = run_gridctl("connections", remote=leader, **tls).splitlines()
            assert scheme == "https" or not any(node.name in row and "certificate" not in row for row in rows)
    listed = run_gridctl("names", "sys/member", "--timeout", "3s", remote=contact, **tls)
    assert ("sys/member/" in listed) == (scheme == "https"), listed


def test_an_https_name_in_the_list_keeps_the_token_from_plaintext(tls, stack, tmp_path, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str(tls["tls_ca"]))  # as the system's CAs
    stranger, voter = free_address(), secure_address()
    common = {"members": [voter, stranger], "voters": [voter], "token": "0123456789abcdef"}
    start(stack, local=voter, insecure=True, **tls, **common)
    start_stranger(stack, stranger, tls, **common)
    client = start(stack, members=[voter], token=common["token"])
    assert until(lambda: outcome(client)) == REFUSAL
