"""The child processes of members and of isolated actors, and the exit of an isolated actor's process."""
import atexit
import contextlib
import multiprocessing
import os
import pathlib
import signal
import socket
import sys
import threading
import time
from collections.abc import Iterator

import pytest

import grid
from programs import LIMIT, free_address, script

FORK = multiprocessing.get_context("fork")


class Job(grid.Actor):
    @grid.on("append")
    def append(self, path: str) -> None:
        global log
        self.file, log = open(path, "a"), open(path, "a")
        self.file.write("actor\n")
        log.write("module\n")
        atexit.register(log.write, "atexit\n")

    @grid.on("watch")
    def watch(self, _: None) -> int | None:
        (child := FORK.Process(target=time.sleep, args=[2 * LIMIT])).start()
        threading.Thread(target=threading.Event().wait, daemon=False).start()
        return child.pid

    @grid.on("fork")
    def fork(self, _: None) -> int:
        if (child := os.fork()) == 0:
            time.sleep(2 * LIMIT)
            os._exit(0)
        return child

    @grid.on("signal")
    def send_signal(self, number: int) -> int:
        os.kill(os.getpid(), number)
        return os.getpid()

    @grid.on("terminate")
    def terminate(self, _: None) -> int | None:
        os.register_at_fork(after_in_child=lambda: time.sleep(0.1))
        (child := FORK.Process(target=time.sleep, args=[LIMIT])).start()
        child.terminate()
        child.join()
        return child.exitcode

    @grid.on("spawn")
    def spawn(self, _: None) -> int | None:
        (child := multiprocessing.get_context("spawn").Process(target=time.sleep, args=[0])).start()
        child.join()
        assert sys.modules["__main__"].__file__
        return child.exitcode


@pytest.fixture
def job(member: grid.Node) -> Iterator[grid.Recipients]:
    member.host("a/job", Job, placement="isolated(spread)", start_timeout=LIMIT)
    with member:
        yield member.actor("a/job/1")


@pytest.mark.parametrize("leaves_work", [False, True])
def test_an_orderly_stop_ends_the_process_as_python_does(member: grid.Node, job: grid.Recipients,
                                                         tmp_path: pathlib.Path, leaves_work: bool) -> None:
    job.call("append", str(tmp_path / "records"))
    with contextlib.ExitStack() as stack:
        if leaves_work:
            stack.callback(os.kill, job.call("watch"), signal.SIGKILL)
        member.stop_actor("a/job/1")
    assert (tmp_path / "records").read_text().split() == ["actor", "module", "atexit"]


def test_a_crash_is_noticed_beside_a_child(job: grid.Recipients) -> None:
    child = job.call("fork")
    try:
        with pytest.raises(grid.Unavailable):
            job.call("signal", signal.SIGKILL)
    finally:
        os.kill(child, signal.SIGKILL)


def test_the_process_leaves_signals_to_its_member_and_its_children_do_not(job: grid.Recipients) -> None:
    assert len({job.call("signal", number) for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM, 0)}) == 1
    assert job.call("terminate") == -signal.SIGTERM


def test_the_process_can_spawn(job: grid.Recipients) -> None:
    assert job.call("spawn") == 0


def test_a_child_of_serve_ends_at_once_when_it_is_terminated() -> None:
    with script("""
        import multiprocessing, os, time
        os.register_at_fork(after_in_child=lambda: time.sleep(0.3))
        node = grid.Node(local=sys.argv[1], directory="local")

        @node.handle(grid.Handler(1))
        def terminate(_):
            (child := multiprocessing.get_context("fork").Process(target=time.sleep, args=[20])).start()
            time.sleep(0.05)
            child.terminate()
            child.join()
            return child.exitcode
        node.serve()
    """, address := free_address()), grid.Client(address, start_timeout=LIMIT) as client:
        assert client.call(grid.Handler(1)) == -signal.SIGTERM


def test_a_child_has_none_of_the_admin_ports_sockets() -> None:
    host, port = (admin := free_address().removeprefix("http://")).split(":")
    with grid.Node(local=free_address(), directory="local", admin=admin), socket.create_connection(
            (host, int(port))) as connection:
        connection.sendall(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert connection.recv(4) == b"HTTP"

        def check() -> None:
            for number in map(int, os.listdir("/proc/self/fd")):
                with contextlib.suppress(OSError), socket.socket(fileno=os.dup(number)) as one:
                    in_use = one.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN) or one.getpeername()
                    assert not in_use or one.getsockname() != (host, int(port))

        (child := FORK.Process(target=check)).start()
        child.join()
        assert child.exitcode == 0
