import pytest

import grid
from programs import LIMIT, free_address, gridnode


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
