"""Calls to a C++ server."""
import asyncio
import concurrent.futures
import datetime
import math
import pickle
import random
import types
from typing import Any

import pytest

import grid
from grid._schemas import CheckedForm
from programs import LIMIT, free_address, gridctl, gridnode

ECHO = grid.Handler[Any, Any](78)


def generate(draw, depth=0):
    leaves = [
        lambda: draw.choice([None, True, False, 0, -2**63, 2**64 - 1, math.inf, "", b"", "\udcff"]),
        lambda: draw.getrandbits(draw.randint(1, 63)) * draw.choice([1, -1]),
        lambda: draw.uniform(-1e30, 1e30),
        lambda: "".join(chr(draw.choice([0, 65, 0xe9, 0x20ac, 0x1f600])) for _ in range(draw.randrange(40))),
        lambda: draw.randbytes(draw.choice([1, 255, 256, 70_000])),
        lambda: datetime.datetime.fromtimestamp(draw.randrange(2**33), datetime.UTC).replace(microsecond=depth)]
    branches = [
        lambda: [generate(draw, depth + 1) for _ in range(draw.randrange(6))],
        lambda: {draw.choice([n, str(n), bytes([n])]): generate(draw, depth + 1) for n in range(draw.randrange(6))}]
    return draw.choice(leaves + branches * (3 - depth))()


@pytest.mark.parametrize("seed", range(5))
def test_generated_values_return_equal(client, seed):
    draw = random.Random(seed)
    for _ in range(100):
        value = generate(draw)
        assert client.call(ECHO, value) == value


def test_an_id_fetches_the_encoding(client):
    assert client.call(78, memoryview(b"raw")) == b"raw"
    assert client.call(79, {"a": "b"}) == {"a": "b", "added": "yes"}
    assert client.call(2, b"x", subroute="sub/route") == b"sub:x"


def test_unknown_fields_and_handlers_are_not_sent(client):
    with pytest.raises(grid.InvalidArgument, match="subruote") as raised:
        client.call(250, {"subruote": ""})
    assert raised.value.delivery == "not-sent"
    for handler in 60, "no.such":
        with pytest.raises(grid.Unimplemented, match=str(handler)) as raised:
            client.call(handler)
        assert raised.value.delivery == "not-sent"


@pytest.mark.parametrize("kind, wrap", [(10, lambda x: x), (11, lambda x: [x]), (12, lambda x: {"k": x}),
                                        (14, lambda x: {"f": x}), (15, lambda x: (x,))])
def test_nested_fields_are_checked(kind, wrap):
    form = CheckedForm([dict(kind=kind, name="Outer", parts=[1], fields=["f"]),
                        dict(kind=14, name="Inner", parts=[2], fields=["known"]),
                        dict(kind=3, name="", parts=[], fields=[])], False)
    form.encode(wrap({"known": 1}))
    with pytest.raises(grid.InvalidArgument, match="Inner has no field 'other'"):
        form.encode(wrap({"other": 1}))


def test_protocol_buffers(client):
    wrappers = pytest.importorskip("google.protobuf.wrappers_pb2")
    text = grid.Handler[wrappers.StringValue, wrappers.StringValue](78)
    assert client.call(text, wrappers.StringValue(value="a")).value == "a"
    with pytest.raises(TypeError, match="StringValue"):
        client.call(text, "a")


def test_errors_have_a_delivery_class_and_can_be_pickled(client):
    with pytest.raises(TimeoutError) as raised:
        client.call(grid.Handler[grid.Raw, grid.Raw](10), b"60000", timeout=0.5)
    copy = pickle.loads(pickle.dumps(raised.value))
    assert (type(copy), str(copy)) == (grid.DeadlineExceeded, str(raised.value))
    assert copy.delivery == raised.value.delivery
    with pytest.raises(grid.Error, match="remote error: why") as raised:
        client.call(1, b"why")
    assert (raised.value.delivery, raised.value.safe_to_retry) == ("executed", False)
    with pytest.raises(grid.DeadlineExceeded) as raised:
        client.call(ECHO, timeout=0)
    assert raised.value.safe_to_retry


def test_a_response_of_another_encoding_is_an_error(client):
    with pytest.raises(grid.InvalidArgument, match="can't decode"):
        client.call(grid.Handler[grid.Raw, int](78), b"\xc1")


@pytest.mark.parametrize("error, named, arguments, options", [
    (TypeError, "handler", [1.5], {}),
    (ValueError, "handler", [70_000], {}),
    (TypeError, "bytes", [78, "text"], {}),
    (TypeError, "tuple", [78, (b"a", b"b")], {}),
    (TypeError, "request", [78, memoryview(b"abcd")[::2]], {}),
    (TypeError, "Attached.data", [ECHO, grid.Attached(1, "text")], {}),
    (TypeError, "object", [ECHO, object()], {}),
    (ValueError, "range", [ECHO, 2**64], {}),
    (TypeError, "timeout", [ECHO], {"timeout": "1"}),
    (ValueError, "timeout", [ECHO], {"timeout": math.nan}),
    (TypeError, "subroute", [ECHO], {"subroute": []}),
    (TypeError, "metadata", [ECHO], {"metadata": {"a": 1}}),
    (TypeError, "metadata", [ECHO], {"metadata": "a"}),
    (grid.InvalidArgument, "metadata", [ECHO], {"metadata": {"a": "x" * 10_000}}),
])
def test_a_wrong_argument_is_named(client, error, named, arguments, options):
    with pytest.raises(error, match=named):
        client.call(*arguments, **options)
    assert client.call(ECHO, 1, timeout=math.inf, metadata=types.MappingProxyType({"a": "b"})) == 1


@pytest.mark.parametrize("error, option, value", [
    (TypeError, "tls_cs", "x"), (TypeError, "tls_ca", 1), (TypeError, "workers", "8"), (TypeError, "lease", "1s"),
    (TypeError, "without", [1]), (ValueError, "workers", 2**40), (ValueError, "start_timeout", -1),
    (ValueError, "lease", math.nan), (grid.InvalidArgument, "token_file", "/nonexistent"),
    (grid.InvalidArgument, "io_threads", 1000), (ValueError, "token", ""), (ValueError, "tls_ca", "")])
def test_a_wrong_option_is_named(server, error, option, value):
    with pytest.raises(error, match=option):
        grid.Client(server, **{option: value}).call(ECHO)


def test_a_call_without_a_server_raises_the_reason():
    with pytest.raises(grid.Unavailable, match="refused") as raised:
        grid.Client(free_address()).call(ECHO, timeout=2)
    assert raised.value.delivery == "not-sent"


def test_a_list_of_servers_needs_only_one(server):
    client = grid.Client([free_address(), server])
    assert [client.call(78, b"x") for _ in range(4)] == [b"x"] * 4


def test_a_closed_client_refuses_calls(client):
    client.call(ECHO)
    client.close()
    with pytest.raises(grid.FailedPrecondition, match="closed"):
        client.call(ECHO)


def test_threads_and_loops_share_a_client(client):
    async def many(first):
        return await asyncio.gather(*(client.aio.call(ECHO, first + n) for n in range(50)))

    def work(first):
        return [client.call(ECHO, first)] + asyncio.run(many(first + 1))

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        assert sum(pool.map(work, range(0, 408, 51), timeout=LIMIT), []) == list(range(408))


def test_a_member_beyond_loopback_needs_credentials() -> None:
    address = free_address()
    options = dict(local=address, listen=":" + address.rsplit(":", 1)[1])
    with pytest.raises(grid.InvalidArgument, match="insecure"):
        grid.Node(**options).names()
    with grid.Node(insecure=True, **options) as node:
        node.names()


def test_a_client_with_a_ca_sends_no_token_in_plaintext(server: str, tmp_path: Any) -> None:
    gridctl("certificates", tmp_path, "--client", "ann")
    with pytest.raises(grid.InvalidArgument, match="plaintext"):
        grid.Client(server, token="secret", tls_ca=tmp_path / "ca.pem").call(ECHO)


def test_mutual_tls_with_a_token_and_rules(tmp_path):
    gridctl("certificates", tmp_path, "--member", "127.0.0.1", "--client", "ann")
    (tmp_path / "token").write_text("a-token-for-this-test")
    address = free_address().replace("http", "https")
    tls = dict(tls_ca=tmp_path / "ca.pem", tls_cert=tmp_path / "client-ann.pem", tls_key=tmp_path / "client-ann.key")
    with gridnode(address, "--tls-ca", tls["tls_ca"], "--tls-cert", tmp_path / "member-127.0.0.1.pem",
                  "--tls-key", tmp_path / "member-127.0.0.1.key", "--mutual-tls", "on",
                  "--token-file", tmp_path / "token", "--access-rules", tmp_path / "access.rules"):
        with grid.Client(address, token="a-token-for-this-test", **tls) as ann:
            assert ann.call(ECHO, 1) == 1
            assert ann.call(78, b"x") == b"x"
            with pytest.raises(grid.PermissionDenied, match="grid.Handler"):
                ann.call("echo")
        with pytest.raises(grid.PermissionDenied):
            grid.Node(members=[address], token_file=tmp_path / "token", start_timeout=LIMIT, **tls).subscribe("a/b")
