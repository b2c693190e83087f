"""The conditions under which cases run: the congestion control, a distant server, and busy cores."""

import contextlib
import ctypes
import os
import pathlib
import socket
import subprocess
import threading
import time
from collections.abc import Iterator

# BBR paces loopback too, so that timers would limit the bulk rows. Reno does not pace, and is in every kernel.
CONGESTION_CONTROL = "reno"
CLONE_NEWNET = 0x40000000


def enter_own_network() -> None:
    """Moves this process to a new network namespace, so that the host keeps its own congestion control.

    Raises PermissionError without the right to create one.
    """
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    pathlib.Path("/proc/sys/net/ipv4/tcp_congestion_control").write_text(CONGESTION_CONTROL, encoding="utf-8")


@contextlib.contextmanager
def busy(cores: list[int]) -> Iterator[None]:
    """A process that never sleeps, on each of the cores."""
    with contextlib.ExitStack() as stack:
        for core in cores:
            # It also ends if this process is killed.
            process = stack.enter_context(subprocess.Popen(["sh", "-c", "while kill -0 $PPID; do :; done"]))
            stack.callback(process.kill)
            os.sched_setaffinity(process.pid, [core])
        yield


def forward(source: socket.socket, target: socket.socket, delay: float) -> None:
    with contextlib.suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 20):
            if delay:
                time.sleep(delay)
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


def relay(listener: socket.socket, port: int, delay: float, cores: list[int]) -> None:
    if cores:
        os.sched_setaffinity(0, cores)  # of this thread, and those that it starts
    with contextlib.suppress(OSError), listener.accept()[0] as client, \
            socket.create_connection(("127.0.0.1", port)) as server:
        responses = threading.Thread(target=forward, args=(server, client, 0), daemon=True)
        responses.start()
        forward(client, server, delay)
        responses.join()


@contextlib.contextmanager
def distant(port: int, delay: float, cores: list[int]) -> Iterator[int]:
    """Gives a port that relays one connection to `port`, and delays the client's bytes by so many seconds."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=relay, args=(listener, port, delay, cores), daemon=True).start()
        try:
            yield listener.getsockname()[1]
        finally:
            listener.shutdown(socket.SHUT_RDWR)  # ends an accept that still waits
