"""Actors in processes of their own."""
import contextlib
import os
import pathlib
import shutil
import signal
import sys
import time
from typing import Any

import pytest

import grid
from programs import Program, free_address, gridctl


class Worker(grid.Actor):
    def on_start(self) -> None:
        self.count = self.load(0)

    def on_stop(self) -> None:
        self.save(self.count)

    @grid.on("count")
    async def add(self, _: None) -> list[int]:
        self.count += 1
        await self.aio.save(self.count)
        return [os.getpid(), self.count]

    @grid.on("skip")
    def skip(self, _: None) -> None:
        self.count += 10

    @grid.on("crash")
    def crash(self, _: None) -> None:
        os.kill(os.getpid(), signal.SIGKILL)

    @grid.on("relay")
    def relay(self, pause: float) -> Any:
        time.sleep(pause)
        return self.node.actor("a/shared/1").call("count")


def hosting(tmp_path: pathlib.Path, **options: Any) -> grid.Node:
    node = grid.Node(**{"local": free_address(), "members": [], "state": tmp_path / "state", **options})
    node.host("a/isolated", Worker, placement="isolated(spread)")
    node.host("a/shared", Worker)
    return node


def test_an_isolated_actor_crashes_alone_and_keeps_its_saved_state(tmp_path: pathlib.Path) -> None:
    with hosting(tmp_path) as node:
        actor = node.actor("a/isolated/1")
        pid, count = actor.call("count")
        assert pid != os.getpid() and count == 1
        assert actor.call("relay", 0) == [os.getpid(), 1]
        with pytest.raises(grid.Unavailable) as raised:
            actor.call("crash")
        assert raised.value.delivery == "maybe-executed"
        again, count = actor.call("count")
        assert again != pid and count == 2
        actor.call("skip")
        node.stop_actor("a/isolated/1")
        assert not os.path.exists(f"/proc/{again}") and actor.call("count")[1] == 13

        node.actor("a/isolated/1", policy="deadline=1s ack=delivered").send("relay", 1.5)
        assert actor.call("relay", 0)[1] == 3


@pytest.mark.parametrize("in_its_place", ["nothing", "an empty folder", "another volume"])
def test_the_process_uses_only_its_members_state_folder(tmp_path: pathlib.Path, in_its_place: str) -> None:
    state = tmp_path / "state"
    with hosting(tmp_path) as node:
        actor = node.actor("a/isolated/1", policy="attempts=1")
        assert actor.call("count")[1] == 1
        node.stop_actor("a/isolated/1")
        state.rename(tmp_path / "volume")
        if in_its_place != "nothing":
            state.mkdir()
        if in_its_place == "another volume":
            (state / "!id").write_text("another")
        before = sorted(tmp_path.glob("state*/**/*")), state.exists()
        with pytest.raises(grid.Error, match="state folder"):
            node.start_actor("a/isolated/2")
        assert (sorted(tmp_path.glob("state*/**/*")), state.exists()) == before
        shutil.rmtree(state, ignore_errors=True)
        shutil.copytree(tmp_path / "volume", state)  # a new mount, with other inodes
        assert actor.call("count")[1] == 2


@pytest.mark.parametrize("insecure", [False, True])
def test_the_process_is_as_insecure_as_its_member(tmp_path: pathlib.Path, insecure: bool) -> None:
    gridctl("certificates", tmp_path, "--member", "127.0.0.1")
    with hosting(tmp_path, token="a-token-for-this-test", tls_ca=tmp_path / "ca.pem", insecure=insecure) as node:
        with contextlib.nullcontext() if insecure else pytest.raises(grid.Error, match="plaintext"):
            node.actor("a/isolated/1", policy="attempts=1").call("relay", 0)


def test_the_process_has_its_members_credentials(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    gridctl("certificates", tmp_path, "--member", "127.0.0.1")
    monkeypatch.chdir(tmp_path)
    node = hosting(pathlib.Path(), local=free_address().replace("http", "https"), token="a-token-for-this-test",
                   tls_ca="ca.pem", tls_cert="member-127.0.0.1.pem", tls_key="member-127.0.0.1.key", mutual_tls="on")
    monkeypatch.undo()
    with node:
        assert node.actor("a/isolated/1").call("relay", 0) == [os.getpid(), 1]


def test_only_importable_classes_of_isolated_kinds_are_isolated(tmp_path: pathlib.Path) -> None:
    node = hosting(tmp_path)
    with pytest.raises(TypeError, match="top level"):
        node.host("a/local", lambda: Worker(), placement="isolated(spread)")
    with node, pytest.raises(grid.FailedPrecondition, match="only if its kind"):
        node.start_actor("a/shared/1", placement="isolated(spread)")


@pytest.mark.parametrize("guard", ["__name__ == '__main__'", "True"])
def test_a_class_of_the_main_script_needs_a_guard(tmp_path: pathlib.Path, guard: str) -> None:
    (tmp_path / "main.py").write_text(f"""import os, sys, time, grid
class Parent(grid.Actor):
    @grid.on("parent")
    def parent(self, _):
        return os.getppid()
if {guard}:
    node = grid.Node(local=sys.argv[1], directory="local")
    node.host("a/parent", Parent, placement="isolated(spread)")
    try:
        print("isolated:", node.actor("a/parent/1").call("parent") == os.getpid(), flush=True)
    except grid.Error:
        time.sleep(3600)  # for the log
""")
    with Program(sys.executable, tmp_path / "main.py", free_address()) as program:
        program.await_output("guard it with" if guard == "True" else "isolated: True")
