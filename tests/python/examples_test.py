"""The examples of the manual, of the README and of tools/, and the types that users see."""
import contextlib
import pathlib
import re
import subprocess
import sys

import pytest

import grid
from programs import BIN, LIMIT, ROOT, Program, free_address, gridnode, script, until

EXAMPLES = ROOT / "tools/examples/python"


def blocks(page, fence, address):
    found = re.findall(rf"^```python {fence}\n(.*?)^```", (ROOT / page).read_text(), re.M | re.S)
    assert found
    return "".join(found).replace("127.0.0.1:7420", address)


def has_members(address, cluster, count):
    with grid.Node(members=[address], cluster=cluster, start_timeout=LIMIT) as node:
        return until(lambda: len(node.names("sys/member")) == count)


@pytest.mark.parametrize("page", ["grid/docs/python.md"])
def test_the_examples_of_a_page(page):
    address = free_address()
    with Program(sys.executable, EXAMPLES / "stock.py", address):
        assert has_members(address, "shop", 1)
        with script(blocks(page, "client", address)) as client:
            status, output = client.result()
            assert status == 0, output


def test_the_counter_of_the_manual(tmp_path, monkeypatch):
    address = free_address()
    interface, member, caller = (blocks("grid/docs/python.md", fence, address)
                                 for fence in ("counter", "counter-member", "counter-caller"))
    monkeypatch.chdir(tmp_path)
    for total in "2", "4":
        with script(interface + member) as server:
            assert has_members(address, "", 1)
            with script(interface + caller) as client:
                status, output = client.result()
                assert status == 0 and total in output.splitlines(), output
            server.terminate()
            assert server.wait(LIMIT) == 0


def test_the_pipeline(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    address, folder = free_address(), EXAMPLES / "pipeline"
    (tmp_path / "code/shop").mkdir(parents=True)
    (tmp_path / "code/shop/totals.py").write_text((folder / "code/shop/totals.py").read_text())
    monkeypatch.chdir(tmp_path)
    for totals in ["3", "5", "7"], ["10", "10", "14"]:
        with Program(sys.executable, folder / "member.py", address) as server:
            assert has_members(address, "", 1)
            with Program(sys.executable, folder / "feeder.py", address) as client:
                status, output = client.result()
                assert (status, [line for line in output.splitlines() if line.isdigit()]) == (0, totals), output
            server.terminate()
            assert server.wait(LIMIT) == 0


def test_the_replicated_store():
    pytest.importorskip("numpy")
    addresses = [free_address() for _ in range(4)]
    with contextlib.ExitStack() as stack:
        for address in addresses[1:]:  # one is down
            stack.enter_context(Program(sys.executable, EXAMPLES / "shelf.py", address))
        group = grid.Client(addresses[1:]).group()
        until(lambda: all(type(one) is grid.NotFound for one in group.gather(grid.Handler(2), "").values()))
        with Program(sys.executable, EXAMPLES / "trainer.py", *addresses) as client:
            status, output = client.result()
            assert status == 0, output


def test_ping_and_pong():
    one, two, folder = free_address(), free_address(), EXAMPLES
    with Program(sys.executable, folder / "member.py", one, two) as first, \
            Program(sys.executable, folder / "member.py", two, one) as second:
        assert has_members(one, "game", 2)
        with Program(sys.executable, folder / "start.py", one) as start:
            status, output = start.result()
            assert status == 0, output
        assert "a pong after" in first.output() + second.output()


def test_the_script_of_the_demo():
    address = free_address()
    with gridnode(address, "--cluster", "demo", "--kinds", "demo"):
        grid.Node(members=[address], start_timeout=LIMIT).start_actor("demo/counter/0")
        with Program(sys.executable, ROOT / "tools/tour/script.py", address) as program:
            status, output = program.result()
            assert status == 0 and "demo/counter/0: 10" in output and "hello from Python" in output, output


def test_the_version_is_that_of_the_library():
    assert f'GRID_VERSION "{grid.__version__}"' in (ROOT / "grid/version.h").read_text()


def test_public_names_have_docstrings():
    for name in set(grid.__all__) - {"Attachment", "Raw"}:
        public = getattr(grid, name)
        assert public.__doc__, name
        assert all(member.__doc__ for key, member in vars(public).items() if callable(member) and key[0] != "_"), name


def test_mypy_finds_mistakes(tmp_path):
    pytest.importorskip("mypy.version")
    lines = """import grid
FIND, ADD = grid.Handler[str, int](1), grid.Handler[int, grid.Raw](name="add")
async def use(client: grid.Client, node: grid.Node) -> int:
    data: bytes = await node.actor("a/b").aio.call(ADD, 1)
    client.call(FIND, 7)  # wrong
    name: str = await client.aio.call(FIND, "a")  # wrong
    node.actor("a/b").send(ADD, "a")  # wrong
    await node.aio.names(7)  # wrong
    anything = client.call("find", 7)
    PUT, GET = grid.Handler[grid.Shared[str], int](2), grid.Handler[str, grid.Shared[str]](3)
    group = node.group().owners("a", 3).view(["b"])
    async with grid.Shared("a", [1]) as block:
        sizes: dict[str, int] = await group.aio.quorum(PUT, block, count=2)
    key, view = group.call(GET, "a", hedge=0.1, into=bytearray(1))
    length: int = len(key.upper()) + view.nbytes + client.call(GET, "a", into=view).data.nbytes
    group.quorum(PUT, grid.Shared(7, b""))  # wrong
    group.call("find", "a")  # wrong
    number: int = (await group.aio.call(GET, "a")).value  # wrong
    counts: dict[str, int] = group.gather(FIND, "a")  # wrong
    with group.upload(FIND, "a") as upload:
        names: dict[str, str] = upload.finish()  # wrong
    return sum(client.stream(FIND, "a")) + len(await node.aio.names("a")) + len(node.start_actor("a/b"))
""".splitlines()
    (tmp_path / "use.py").write_text("\n".join(lines))
    cache = BIN.parent / "tests/python/mypy-cache"
    done = subprocess.run([sys.executable, "-m", "mypy", "--strict", "--cache-dir", cache, "use.py"], cwd=tmp_path,
                          capture_output=True, text=True)
    reported = set(map(int, re.findall(r"^use.py:(\d+): error", done.stdout, re.M)))
    assert reported == {number for number, line in enumerate(lines, 1) if "# wrong" in line}, done.stdout
