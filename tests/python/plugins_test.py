"""The folder of code."""
import os
import pathlib
import textwrap
from typing import Any

import pytest

import grid
from programs import free_address, until

COUNTER = """
    import grid
    {head}

    class Counter(grid.Actor):
        count = 0

        @grid.on("ask")
        def ask(self, _):
            self.count += 1
            return [{label}, self.count]

    def register(node, realm):
        node.host(realm + "/{kind}", Counter, placement="{placement}")
        {tail}
"""


def write(file: pathlib.Path, text: str) -> None:
    """Keeps the file's time, which must not decide whether it has changed."""
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(textwrap.dedent(text))
    os.utime(file, (1e9, 1e9))


def install(file: pathlib.Path, label: str, **parts: str) -> None:
    write(file, COUNTER.format(**{"kind": file.stem, "head": "", "tail": "", "placement": "spread", **parts},
                               label=label))


def hosting(folder: pathlib.Path) -> grid.Node:
    return grid.Node(local=free_address(), directory="local", plugins=folder)


def ask(node: grid.Node, kind: str) -> Any:
    return node.actor(kind + "/1").call("ask")


def test_a_reload_replaces_only_the_actors_of_changed_files(tmp_path: pathlib.Path) -> None:
    install(tmp_path / "shop/cart.py", "1")
    install(tmp_path / "lab/cart.py", "'lab'")
    write(tmp_path / "shop/.cart.py", "an editor's copy")
    with hosting(tmp_path) as node:
        assert [ask(node, "shop/cart"), ask(node, "lab/cart")] == [[1, 1], ["lab", 1]]
        assert node.reload() == ["settings reloaded"]
        install(tmp_path / "shop/cart.py", "2")
        install(tmp_path / "shop/stock.py", "'new'")
        assert node.reload()[:2] == [f"loaded the plugin {tmp_path}/shop/{name}.py" for name in ("cart", "stock")]
        until(lambda: ask(node, "shop/cart")[0] == 2)
        assert [ask(node, "shop/stock"), ask(node, "lab/cart")] == [["new", 1], ["lab", 2]]
    assert not list(tmp_path.rglob("*.pyc"))


@pytest.mark.parametrize("helper", ["_prices.py", "_prices/__init__.py", "_prices/eu/fruit.py"])
def test_a_changed_helper_reloads_its_realm(tmp_path: pathlib.Path, helper: str) -> None:
    module = helper.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
    for realm, price in ("shop", 1), ("lab", 7):
        write(tmp_path / realm / helper, f"PRICE = {price}")
        install(tmp_path / realm / "cart.py", "PRICE", head=f"from .{module} import PRICE")
    with hosting(tmp_path) as node:
        assert [ask(node, "shop/cart"), ask(node, "lab/cart")] == [[1, 1], [7, 1]]
        write(tmp_path / "shop" / helper, "PRICE = 2")
        node.reload()
        until(lambda: ask(node, "shop/cart")[0] == 2)
        assert ask(node, "lab/cart") == [7, 2]


@pytest.mark.parametrize("parts", [
    {"head": "def ("}, {"head": "import sys; sys.exit(0)"}, {"tail": "raise OSError"}, {"head": "from . import stock"},
    {"tail": "node.host(realm + '/counted', Counter, mailbox=0)"}, {"tail": "node.host('lab/cart', Counter)"},
    {"tail": "node.host(realm + '/own', Counter)"}])
def test_a_broken_file_is_named_and_its_former_code_stays(tmp_path: pathlib.Path, parts: dict[str, str]) -> None:
    install(tmp_path / "shop/cart.py", "1")
    install(tmp_path / "lab/cart.py", "'lab'")
    node = hosting(tmp_path)
    node.host("shop/own", grid.Actor)
    with node:
        install(tmp_path / "shop/cart.py", "2", **parts)
        install(tmp_path / "shop/stock.py", "'new'")
        for _ in range(2):
            with pytest.raises(grid.InvalidArgument, match="shop/cart.py"):
                node.reload()
        assert [ask(node, kind)[0] for kind in ("shop/cart", "shop/stock", "lab/cart")] == [1, "new", "lab"]
        install(tmp_path / "shop/cart.py", "3")
        node.reload()
        until(lambda: ask(node, "shop/cart")[0] == 3)


def test_a_kind_may_move_to_another_file(tmp_path: pathlib.Path) -> None:
    install(tmp_path / "shop/old.py", "1", kind="cart")
    with hosting(tmp_path) as node:
        (tmp_path / "shop/old.py").unlink()
        install(tmp_path / "shop/new.py", "2", kind="cart")
        node.reload()
        assert ask(node, "shop/cart")[0] == 2


def test_a_handler_keeps_its_code_until_a_restart(tmp_path: pathlib.Path) -> None:
    handler = "node.handle(grid.Handler(1, 'version'))(lambda _: {})"
    install(tmp_path / "shop/cart.py", "1", tail=handler.format(1))
    with hosting(tmp_path) as node:
        install(tmp_path / "shop/cart.py", "2", tail=handler.format(2))
        assert "until a restart" in node.reload()[0]
        assert [grid.Client(node.name).call("version"), ask(node, "shop/cart")[0]] == [1, 2]


def test_an_isolated_actor_runs_the_loaded_code_whatever_the_folder_has(tmp_path: pathlib.Path) -> None:
    write(tmp_path / "shop/_label.py", "LABEL = 1")
    install(tmp_path / "shop/cart.py", "[LABEL, os.getpid()]", head="import os; from ._label import LABEL",
            placement="isolated(spread)")
    with hosting(tmp_path) as node:
        write(tmp_path / "shop/_label.py", "LABEL = 2")
        label, pid = ask(node, "shop/cart")[0]
        assert label == 1 and pid != os.getpid()
        node.reload()
        until(lambda: ask(node, "shop/cart")[0][0] == 2)


@pytest.mark.parametrize("file, text, mode, reason", [
    ("cart.py", "", 0o644, "subfolder"), ("shop/cart.py", "", 0o644, "no function register"),
    ("shop/cart.py", "async def register(node, realm): pass", 0o644, "plain function"),
    ("shop/cart.py", "def register(node, realm): pass", 0o666, "every user")])
def test_an_unusable_file_fails_the_constructor(tmp_path: pathlib.Path, file: str, text: str, mode: int,
                                                reason: str) -> None:
    write(tmp_path / file, text)
    (tmp_path / file).chmod(mode)
    with pytest.raises(grid.InvalidArgument, match=reason):
        hosting(tmp_path)


def test_a_missing_folder_fails_the_constructor(tmp_path: pathlib.Path) -> None:
    with pytest.raises(grid.InvalidArgument, match="missing"):
        hosting(tmp_path / "missing")
