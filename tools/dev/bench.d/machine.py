"""Describes the machine, and the versions of the other systems on it."""

import datetime
import os
import pathlib
import platform
import re
import subprocess
import time
from collections.abc import Collection
from typing import Any

# A command that prints the version, by the title of the system.
VERSION_COMMANDS = {
    "gRPC": ("pkg-config", "--modversion", "grpc++"),
    "grpcio": ("dpkg-query", "--show", "--showformat=${Version}", "python3-grpcio"),
    "Cap'n Proto": ("pkg-config", "--modversion", "capnp-rpc"),
    "ZeroMQ": ("pkg-config", "--modversion", "libzmq"),
    "CAF": ("dpkg-query", "--show", "--showformat=${Version}", "libcaf-dev"),
    "NATS": ("nats-server", "--version"),
    "jemalloc": ("dpkg-query", "--show", "--showformat=${Version}", "libjemalloc2"),
    "OpenSSL": ("pkg-config", "--modversion", "openssl"),
}


def command_output(*command: str | pathlib.Path) -> str:
    try:
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout
    except OSError:
        return ""


def read(path: str | pathlib.Path) -> str:
    try:
        return pathlib.Path(path).read_text(encoding="utf-8")
    except OSError:
        return ""


def busy_cores(seconds: float = 0.25) -> float:
    """How many CPUs work now. The load average would tell of the build that has just ended."""
    def worked() -> float:
        user, nice, system = map(int, read("/proc/stat").split()[1:4])
        return (user + nice + system) / os.sysconf("SC_CLK_TCK")

    before = worked()
    time.sleep(seconds)
    return (worked() - before) / seconds


def version(title: str) -> str:
    found = re.search(r"\d+(\.\d+)+", command_output(*VERSION_COMMANDS[title]))
    return found[0] if found else "of unknown version"


def describe(build: pathlib.Path, systems: Collection[str]) -> dict[str, Any]:
    """`systems` are the titles of those whose versions are wanted."""
    model = re.search(r"^model name\s*:\s*(.*)$", read("/proc/cpuinfo"), re.MULTILINE)
    compiler = re.search(r"^CMAKE_CXX_COMPILER:\w+=(.*)$", read(build / "CMakeCache.txt"), re.MULTILINE)
    banner = command_output(compiler[1], "--version").splitlines() if compiler else []
    return {
        "cpu": model[1] if model else platform.machine(),
        "cores": os.cpu_count(),
        "kernel": platform.release(),
        "compiler": banner[0] if banner else "unknown",
        "congestion_control": read("/proc/sys/net/ipv4/tcp_congestion_control").strip() or "unknown",
        "load_average": os.getloadavg()[0],
        "busy_cores": busy_cores(),
        "date": datetime.datetime.now().astimezone().isoformat(timespec="minutes"),
        "versions": {title: version(title) for title in VERSION_COMMANDS if title in systems},
    }
