import shutil

import pytest

import grid
from programs import LIMIT, Program, free_address, gridnode, until


@pytest.fixture(autouse=True)
def confirmed_subscriptions(monkeypatch):
    """Lets `subscribe` wait for its confirmation on a busy machine too."""
    monkeypatch.setattr("grid._node._CONFIRMATION_SECONDS", LIMIT)


@pytest.fixture(scope="session")
def server():
    """The address of a C++ member, with the handlers of tools/conformance/conformance.h and the demo's kinds."""
    address = free_address()
    with gridnode(address, "--kinds", "demo"):
        yield address


@pytest.fixture(scope="session")
def etcd(tmp_path_factory):
    """The URL of an etcd, in which each test needs a prefix of its own."""
    if shutil.which("etcd") is None:
        pytest.skip("needs etcd")
    address, peer = free_address(), free_address()
    with Program("etcd", "--data-dir", tmp_path_factory.mktemp("etcd"), "--listen-client-urls", address,
                 "--advertise-client-urls", address, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                 "--initial-cluster", f"default={peer}") as server:
        until(lambda: server.poll() is not None or "ready to serve client requests" in server.output())
        assert server.poll() is None, server.output()
        yield address.replace("http", "etcd")


@pytest.fixture
def client(server):
    with grid.Client(server) as client:
        yield client


@pytest.fixture
def cluster(server):
    with grid.Node(members=[server], start_timeout=60) as node:
        yield node


@pytest.fixture
def member():
    """A member that has not started, and is a cluster by itself."""
    node = grid.Node(local=free_address(), directory="local")
    yield node
    node.close()
