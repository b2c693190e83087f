"""The versions of a folder's code: their pickles, their memory and their subscribers."""
import pathlib
import pickle
import sys
import types
import weakref

import pytest

import grid
from plugins_test import write
from programs import descriptors, free_address, until

TRAINER = """
    import asyncio, concurrent.futures, pickle, threading, grid
    from . import _models

    class Model:
        version = {version}

    async def in_loop(function, value): return function(value)
    async def to_thread(function, value): return await asyncio.to_thread(function, value)
    async def executor(function, value): return await asyncio.get_running_loop().run_in_executor(None, function, value)

    async def own_thread(function, value):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            return await asyncio.wrap_future(pool.submit(lambda: function(value)))

    class Trainer(grid.Actor):
        async def on_start(self):
            saved = await self.aio.load()
            self.steps, self.models = await {way}(pickle.loads, saved) if saved else (0, [Model(), _models.Model()])

        async def on_stop(self):
            await self.aio.save(await {way}(pickle.dumps, (self.steps, self.models)))

        @grid.on("step")
        def step(self, steps):
            self.steps += steps
            return [self.steps, {version}, *(model.version for model in self.models)]

    def register(node, realm):
        node.host(realm + "/trainer", Trainer, placement="{placement}")
        node.host(realm + "/explicit", Trainer, activation="explicit")
"""


def hosting(folder: pathlib.Path) -> grid.Node:
    return grid.Node(local=free_address(), members=[], plugins=folder / "code", state=folder / "state")


def install(folder: pathlib.Path, version: int, helper: int, way: str = "in_loop", placement: str = "spread") -> None:
    write(folder / "code/ml/main.py", TRAINER.format(version=version, way=way, placement=placement))
    write(folder / "code/ml/_models.py", f"class Model: version = {helper}")


@pytest.mark.parametrize("way, placement", [("in_loop", "spread"), ("to_thread", "spread"), ("executor", "spread"),
                                            ("own_thread", "spread"), ("in_loop", "isolated(spread)")])
def test_a_pickled_state_gets_the_classes_of_its_actors_version(tmp_path: pathlib.Path, way: str,
                                                                placement: str) -> None:
    install(tmp_path, 0, 0, way, placement)
    with hosting(tmp_path) as node:
        trainer = node.actor("ml/trainer/1")
        node.start_actor("ml/explicit/1")  # keeps the first version in use
        assert trainer.call("step", 1) == [1, 0, 0, 0]
        # A thread of the program's own gets the former classes after a helper has changed.
        for version, helper in (1, 0), (2, 0 if way == "own_thread" else 2):
            install(tmp_path, version, helper, way, placement)
            node.reload()
            until(lambda: trainer.call("step", 0)[1] == version)
            assert trainer.call("step", 1) == [version + 1, version, version, helper]
        assert node.actor("ml/explicit/1").call("step", 5) == [5, 0, 0, 0]
    with hosting(tmp_path) as node:
        assert node.actor("ml/trainer/1").call("step", 0) == [3, 2, 2, helper]
        node.start_actor("ml/explicit/1")
        assert node.actor("ml/explicit/1").call("step", 0) == [5, 2, 2, helper]


def test_a_state_of_release_0_12_opens(tmp_path: pathlib.Path) -> None:
    class Saver(grid.Actor):
        def on_start(self) -> None:
            self.load()
            self.save(b"(I7\n(" + b"".join(b"cgrid_plugins_ml_0badcafe.%s\nModel\n)\x81" % module
                                           for module in (b"main_plugin", b"_models")) + b"lt.")

    node = grid.Node(local=free_address(), members=[], state=tmp_path / "state")
    node.host("ml/trainer", Saver)
    with node:
        node.start_actor("ml/trainer/1")
    install(tmp_path, 1, 2)
    with hosting(tmp_path) as node:
        assert node.actor("ml/trainer/1").call("step", 0) == [7, 1, 1, 2]


@pytest.fixture
def shared(monkeypatch: pytest.MonkeyPatch) -> types.ModuleType:
    """A module by which a plugin reaches the test."""
    module = types.ModuleType("shared")
    module.tables, module.kept, module.functions = weakref.WeakSet(), [], []
    monkeypatch.setitem(sys.modules, "shared", module)
    return module


@pytest.mark.parametrize("placement, reloads", [("spread", 50), ("isolated(spread)", 4)])
def test_replaced_versions_are_freed(tmp_path: pathlib.Path, shared: types.ModuleType, placement: str,
                                     reloads: int) -> None:
    def deploy(version: int, tail: str = "") -> None:
        write(tmp_path / "code/shop/_table.py", f"""
            import mmap, sys
            TABLE, VERSION = mmap.mmap(-1, 20 << 20), {version // 2}
            def price(): return TABLE[0]
            if "shared" in sys.modules: sys.modules["shared"].tables.add(TABLE)
        """)
        write(tmp_path / "code/shop/prices.py", f"""
            import enum, grid
            from . import _table
            class Side(enum.Enum):
                BUY = 1
                def price(self): return _table.price()
            class Prices(grid.Actor):
                @grid.on(grid.Handler[Side, int](name="version"))
                def version(self, side): return {version}
            def register(node, realm): node.host(realm + "/prices", Prices, placement="{placement}"){tail}
        """)

    deploy(0)
    with hosting(tmp_path) as node:
        prices = node.actor("shop/prices/1")
        prices.call("version", 1)
        before = descriptors()
        for version in range(1, reloads + 1):
            deploy(version)
            node.reload()
            until(lambda: prices.call("version", 1) == version)
        until(lambda: len(shared.tables) == 1 and descriptors() <= before)
        deploy(reloads + 2, "; 1 / 0")
        for _ in range(5):
            with pytest.raises(grid.InvalidArgument):
                node.reload()
        assert len(shared.tables) <= 2


def test_objects_and_handlers_of_a_replaced_version_keep_working(tmp_path: pathlib.Path,
                                                                 shared: types.ModuleType) -> None:
    def deploy(version: int) -> None:
        write(tmp_path / "code/shop/_early.py", "")
        write(tmp_path / "code/shop/_late.py", f"VERSION = {version}")
        write(tmp_path / "code/shop/main.py", """
            import pickle, grid, shared
            from . import _early
            class Note: pass
            def version(_):
                from . import _late
                assert type(_late) is type(_early) is type(grid)  # no slower kind of module
                return _late.VERSION
            class Saver(grid.Actor):
                @grid.on("save")
                def save_notes(self, _): return len(pickle.loads(pickle.dumps(shared.kept)))
            shared.kept.append(Note())
            shared.functions.append(version)
            def register(node, realm):
                node.handle(grid.Handler(1))(version)
                node.host(realm + "/saver", Saver)
        """)

    deploy(0)
    with hosting(tmp_path) as node, grid.Client(node.name) as client:
        for version in 1, 2:
            deploy(version)
            node.reload()
        assert client.call(grid.Handler(1)) == 0
        assert list(map(type, pickle.loads(pickle.dumps(shared.kept)))) == list(map(type, shared.kept))
        assert node.actor("shop/saver/1").call("save") == 3
    assert [function(None) for function in shared.functions] == [0, 1, 2]


def test_a_replaced_subscriber_starts_again_without_a_call(tmp_path: pathlib.Path, shared: types.ModuleType) -> None:
    def deploy(version: int) -> None:
        write(tmp_path / "code/ml/worker.py", f"""
            import grid, shared
            class Worker(grid.Actor):
                def on_start(self):
                    self.subscribe("weights")
                    shared.kept.append([{version}, self.parameters["model"]])
                @grid.on("new")
                def new(self, weights): shared.kept.append(weights)
            def register(node, realm): node.host(realm + "/worker", Worker)
        """)

    deploy(0)
    with hosting(tmp_path) as node:
        node.start_actor("ml/worker/1", {"model": "big"})
        deploy(1)
        node.reload()
        until(lambda: shared.kept == [[0, "big"], [1, "big"]] and node.names("weights"))
        node.publish("weights", "new", "new")
        assert shared.kept[2:] == ["new"]
