"""The package in test runners, under gevent and uWSGI, and in children of multiprocessing."""
import sys
import threading

import pytest

import grid
from programs import LIMIT, Program, free_address, script


@pytest.mark.parametrize("again", ["del sys.modules[name]", "importlib.reload(sys.modules[name])"])
def test_a_second_import_keeps_the_errors(server: str, again: str) -> None:
    with script(f"""
            import importlib
            first, client = grid, grid.Client(sys.argv[1])
            for name in [name for name in sys.modules if name.split(".")[0] == "grid"]:
                {again}
            import grid
            for one in client, grid.Client(sys.argv[1]):
                try:
                    one.call(1, b"why")
                except first.Error as error:
                    print(isinstance(error, grid.Error))""", server) as program:
        assert program.result() == (0, "True\nTrue\n")


def test_a_greenlet_that_waits_lets_the_others_run(member: grid.Node) -> None:
    pytest.importorskip("gevent")
    barrier = threading.Barrier(10)
    member.handle(grid.Handler(1, "meet"))(lambda _: barrier.wait(LIMIT))
    with member, Program(sys.executable, "-c", """if True:
            from gevent import monkey; monkey.patch_all()
            import gevent, grid, sys
            client = grid.Client(sys.argv[1])
            print(sum(call.get() for call in [gevent.spawn(client.call, "meet") for _ in range(10)]))""",
                         member.name) as program:
        assert program.result() == (0, "45\n")


def test_a_fork_without_pythons_hooks_is_noticed(server: str) -> None:
    with script("""
            import ctypes, os
            client = grid.Client(sys.argv[1])
            client.call(78, b"")
            if ctypes.PyDLL(None).fork() == 0:
                signal.alarm(50)
                print(client.call(78, b"child"))
                os._exit(0)
            os.wait()
            print(client.call(78, b"parent"))""", server) as program:
        assert program.result() == (0, "b'child'\nb'parent'\n")


def test_a_child_of_multiprocessing_stops_its_member_after_its_threads() -> None:
    with script("""
            import multiprocessing, threading
            forks = multiprocessing.get_context("fork")
            results = forks.Queue()

            class Kept(grid.Actor):
                def on_start(self):
                    results.put("started")

                def on_stop(self):
                    results.put("stopped")

            def main():
                forks.Process(target=signal.pause, daemon=True).start()
                node = grid.Node(local=sys.argv[1], directory="local")
                node.host("a/kept", Kept)
                node.start_actor("a/kept/1")
                threading.Thread(target=lambda: [threading.main_thread().join(), node.start_actor("a/kept/2")]).start()

            child = forks.Process(target=main)
            child.start()
            print(*(results.get(timeout=50) for _ in range(4)))
            child.join()""", free_address()) as program:
        assert program.result() == (0, "started started stopped stopped\n")


def test_a_child_of_multiprocessing_serves_its_own_children_until_they_end() -> None:
    with script("""
            import multiprocessing
            forks = multiprocessing.get_context("fork")

            def work(exiting):
                exiting.wait()
                print(grid.Client(sys.argv[1]).call("job"))

            def main():
                node, exiting = grid.Node(local=sys.argv[1], directory="none"), forks.Event()
                node.handle(grid.Handler(1, "job"))(lambda _: "done")
                node.__enter__()
                forks.Process(target=work, args=[exiting]).start()
                multiprocessing.util.Finalize(None, exiting.set, exitpriority=0)

            child = forks.Process(target=main)
            child.start()
            child.join()""", free_address()) as program:
        assert program.result() == (0, "done\n")


def test_the_exit_finishes_a_mailbox_whose_methods_use_an_executor() -> None:
    with script("""
            import asyncio

            class Writer(grid.Actor):
                @grid.on("line")
                async def line(self, text):
                    await asyncio.to_thread(print, text)

                async def on_stop(self):
                    await asyncio.get_running_loop().getaddrinfo("127.0.0.1", 1)
                    await asyncio.to_thread(print, "stopped")

            node = grid.Node(local=sys.argv[1], directory="local")
            node.host("a/writer", Writer)
            for number in range(20):
                node.actor("a/writer/1", policy="ack=delivered").send("line", number)""", free_address()) as program:
        assert program.result() == (0, "".join(f"{line}\n" for line in [*range(20), "stopped"]))


def test_a_member_serves_under_gevent() -> None:
    pytest.importorskip("gevent")
    with Program(sys.executable, "-c", """if True:
            from gevent import monkey; monkey.patch_all()
            import grid, sys
            with grid.Node(local=sys.argv[1], directory="none") as node:
                node.handle(grid.Handler(1, "double"))(lambda number: 2 * number)
                with grid.Client(sys.argv[1]) as client:
                    print(client.call("double", 21))""", free_address()) as program:
        assert program.result() == (0, "42\n")
