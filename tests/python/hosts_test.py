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
                node = grid.Node(local=sys.argv[1], directory="local")
                node.host("a/kept", Kept)
                node.start_actor("a/kept/1")
                threading.Thread(target=lambda: [threading.main_thread().join(), node.start_actor("a/kept/2")]).start()

            child = forks.Process(target=main)
            child.start()
            print(*(results.get(timeout=50) for _ in range(4)))
            child.join()""", free_address()) as program:
        assert program.result() == (0, "started started stopped stopped\n")
