"""Runs one case: a server and a client, each on cores of its own; or a program without a server."""

import contextlib
import ctypes.util
import dataclasses
import json
import os
import pathlib
import random
import selectors
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from typing import IO

import surroundings
from loads import Case, Words
from results import Report

Command = Sequence[str | pathlib.Path]

LIMIT = 30  # seconds, for what takes no time of its own
STOP_LIMIT = 3  # seconds from SIGTERM to SIGKILL


class Failed(Exception):
    """A case that could not be measured; says why in one line."""


class Hung(Failed):
    """A failure that has cost a whole time limit."""


@dataclasses.dataclass(frozen=True)
class Settings:
    folder: pathlib.Path  # of the programs
    duration: str
    warm_up: str
    cores: list[int]  # for server, client and, where each has two, server and client again; or empty
    release: pathlib.Path | None = None  # of the gridnode and gridctl of --release
    last_release: pathlib.Path | None = None  # of the programs that were built with the last release
    wrapper: Words = ()  # a command that runs each program

    def folder_of(self, case: Case) -> pathlib.Path:
        folder = self.folder if not case.released else self.release if case.client else self.last_release
        assert folder is not None
        return folder


def seconds(text: str) -> float:
    """A duration as the programs take it: 500ms, 2s, 1m."""
    for unit, factor in (("ms", 1e-3), ("us", 1e-6), ("s", 1), ("m", 60)):
        if text.endswith(unit):
            value = float(text.removesuffix(unit)) * factor
            if 0 <= value < 3600:
                return value
            break
    raise ValueError(f"not a duration, as 500ms or 2s: {text}")


def pin(cores: list[int]) -> Callable[[], None] | None:
    """For the child, before it becomes the program."""
    return (lambda: os.sched_setaffinity(0, cores)) if cores else None


def last_line(file: IO[bytes]) -> str:
    file.seek(0)
    lines = file.read().decode(errors="replace").strip().splitlines()
    return lines[-1] if lines else "it said nothing"


def free_ports(count: int) -> int:
    """The first of so many that follow each other."""
    for port in random.sample(range(20000, 32000), 100):
        with contextlib.ExitStack() as stack:
            try:
                for i in range(count):
                    # Without SO_REUSEADDR, which some of the servers do not set either.
                    stack.enter_context(socket.socket()).bind(("127.0.0.1", port + i))
                return port
            except OSError:
                continue
    raise Failed("no free ports")


@contextlib.contextmanager
def serving(command: Command, cores: list[int]) -> Iterator[int]:
    """A server that is ready, ended afterwards: gives its pid."""
    with tempfile.TemporaryFile() as errors:
        server = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=errors,
                                  stdin=subprocess.DEVNULL, preexec_fn=pin(cores))
        assert server.stdout is not None
        try:
            begin = time.monotonic()
            if not read_line(server.stdout).startswith("ready "):
                kind = Hung if time.monotonic() - begin >= LIMIT else Failed
                raise kind(f"the server did not start: {last_line(errors)}")
            yield server.pid
            if server.poll() is not None:
                raise Failed(f"the server ended: {last_line(errors)}")
        finally:
            server.stdout.close()
            server.terminate()
            try:
                server.wait(STOP_LIMIT)
            except subprocess.TimeoutExpired:
                server.kill()
                server.wait()


def read_line(pipe: IO[bytes]) -> str:
    """The first line; what came until then at the end of the file, or after LIMIT seconds."""
    end, text = time.monotonic() + LIMIT, b""
    with selectors.DefaultSelector() as selector:
        selector.register(pipe, selectors.EVENT_READ)
        while not text.endswith(b"\n") and selector.select(max(0, end - time.monotonic())):
            chunk = os.read(pipe.fileno(), 4096)
            if not chunk:
                break
            text += chunk
    return text.decode(errors="replace")


def run_client(command: Command, cores: list[int], limit: float) -> Report:
    # The user's settings of gridctl must not change what is measured.
    env = {name: value for name, value in os.environ.items() if not name.startswith("GRIDCTL_")}
    env["GRIDCTL_CONTEXT"] = ""
    with tempfile.TemporaryFile() as errors:
        try:
            done = subprocess.run(command, stdout=subprocess.PIPE, stderr=errors, check=False,
                                  stdin=subprocess.DEVNULL, timeout=limit, preexec_fn=pin(cores),
                                  env=env)
        except subprocess.TimeoutExpired:
            raise Hung(f"not done after {limit:.0f} s") from None
        if done.returncode != 0:
            raise Failed(f"exit status {done.returncode}: {last_line(errors)}")
    try:
        report = json.loads(done.stdout)
        # A program of Google Benchmark's: one benchmark.
        return dict(report["benchmarks"][0] if "benchmarks" in report else report)
    except (ValueError, TypeError, LookupError):
        raise Failed("its output is not a report in JSON") from None


def has_option(program: pathlib.Path, option: str) -> bool:
    """Whether the client knows it."""
    try:
        shown = subprocess.run([program, "run", "--help"], capture_output=True, text=True, check=False,
                               timeout=LIMIT)
    except (OSError, subprocess.TimeoutExpired):
        return False
    return option in shown.stdout


def server_command(case: Case, folder: pathlib.Path, port: int) -> Command:
    if case.client:
        return [folder / case.program, "--local", f"http://127.0.0.1:{port}"]
    return [folder / (case.server or case.program), "serve", f"127.0.0.1:{port}"]


def client_command(case: Case, folder: pathlib.Path, port: int, pids: list[int]) -> Command:
    if case.client:
        return [folder / case.client, "bench", "--remote", f"http://127.0.0.1:{port}", "--json"]
    server = ["--server-pid", str(pids[0])] if len(pids) == 1 else []
    return [folder / case.program, "run", f"127.0.0.1:{port}", *server]


def measure(case: Case, settings: Settings) -> Report:
    """One repetition: the report of the case's program."""
    if case.preload:
        preload = f"LD_PRELOAD={ctypes.util.find_library(case.preload)}"
        settings = dataclasses.replace(settings, wrapper=("env", preload, *settings.wrapper))
    with tempfile.TemporaryDirectory() as scratch:
        return measure_with(case, settings, ("--tls", os.path.join(scratch, "certificate.pem")) if case.tls else ())


def measure_with(case: Case, settings: Settings, tls: tuple[str, ...]) -> Report:
    folder = settings.folder_of(case)
    arguments, limit = [*case.run, *tls], float(LIMIT)
    if case.timed:
        warm_up, duration = case.timing or (settings.warm_up, settings.duration)
        arguments += ["--duration", duration, "--warm-up", warm_up]
        limit += 3 * (seconds(duration) + seconds(warm_up))
    port = free_ports(case.ports)
    if case.serve is None:
        if case.ports:
            arguments += ["--port", str(port)]
        return run_client([*settings.wrapper, folder / case.program, *arguments],
                          settings.cores[:case.own_cores], limit)
    server_cores, client_cores = settings.cores[0:1], settings.cores[1:2]
    if case.wide:
        server_cores, client_cores = settings.cores[0:4:2], settings.cores[1:4:2]
    if case.shared_cores:
        server_cores = client_cores = settings.cores[0:2]
    with contextlib.ExitStack() as stack:
        serve = (*case.serve, *tls)
        pids = [stack.enter_context(serving([*settings.wrapper, *server_command(case, folder, port + i), *serve],
                                            server_cores))
                for i in range(case.ports)]
        if case.distance:
            port = stack.enter_context(surroundings.distant(port, seconds(case.distance), server_cores))
        if case.busy_cores:
            stack.enter_context(surroundings.busy(settings.cores[0:2] or sorted(os.sched_getaffinity(0))))
        command = [*settings.wrapper, *client_command(case, folder, port, pids), *arguments]
        report = run_client(command, client_cores, limit)
    missing = {"rps", "p50_us", "requests", "errors", "client_cpu_s"} - report.keys()
    if missing:
        raise Failed(f"its report lacks {', '.join(sorted(missing))}")
    if report["errors"]:
        raise Failed(f"{report['errors']} errors")
    return report
