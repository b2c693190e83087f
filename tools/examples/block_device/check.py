#!/usr/bin/env python3
"""Runs fio on the block device, while one replica at a time is killed, restarted, frozen or slowed.

    check.py --bin build/release/bin SEED...

A seed chooses the order, the victims and the lengths of the faults. Odd seeds use TLS. A seed passes if fio sees
no error, no wrong byte and no slow operation, and if the three files end identical.
"""

import argparse
import contextlib
import json
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable

REPLICAS = range(3)
DISK_BYTES = 12 << 20
CALL_TIMEOUT = 1.0  # kTimeout of device.h
PATIENCE = 30.0  # seconds, for anything that must happen

# An outdated block has a valid checksum. fio finds it by the number of its write, which it compares only in jobs
# that have one block size and are not time_based.
VERIFIED_JOBS = """
--rw=randwrite --verify=crc32c --verify_fatal=1 --verify_state_save=0 --loops=1000000 --randrepeat=0
--name=small --offset=0 --size=1m --bs=4k --iodepth=8 --rate_iops=200 --fsync=64 --verify_backlog=16
--name=medium --offset=1m --size=2m --bs=64k --iodepth=4 --rate_iops=40
--name=large --offset=3m --size=6m --bs=1536k --iodepth=2 --rate_iops=4
""".split()
# Each 64 KiB gets 16 overlapping writes at once, so its content depends on their order. These jobs have a range
# of their own, where they cannot overwrite a difference that a fault has left.
OVERLAPPING_JOBS = """
--iodepth=16 --refill_buffers --offset=9m --size=3m
--name=writes --rw=randwrite --bs=32k --blockalign=4k --norandommap --io_size=24m
    --zonemode=strided --zonerange=64k --zonesize=512k
--name=small --rw=randwrite --bs=4k --io_size=1m
--name=trims --rw=randtrim --bs=8k --io_size=1m
""".split()


class Failure(Exception):
    pass


class Trial:
    """The processes and files of one seed. `cleanup` ends the processes."""

    def __init__(self, options: argparse.Namespace, seed: int, folder: pathlib.Path,
                 cleanup: contextlib.ExitStack) -> None:
        self.options = options
        self.folder = folder
        self.cleanup = cleanup
        self.random = random.Random(seed)
        self.tls = seed % 2 == 1
        self.running: dict[str, subprocess.Popen[bytes]] = {}
        self.urls = [f"{'https' if self.tls else 'http'}://127.0.0.1:{self.reserve_port()}" for _ in REPLICAS]
        self.operations = 0
        self.slowest = 0.0

    def reserve_port(self) -> int:
        """A socket that does not listen keeps other programs from being given the port while its server is down."""
        holder = self.cleanup.enter_context(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        return int(holder.getsockname()[1])

    def start(self, name: str, *command: str | pathlib.Path) -> None:
        with open(self.folder / f"{name}.log", "ab") as log:
            process = subprocess.Popen(command, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        self.running[name] = process

    def end(self, name: str, by: int = 0, expected: tuple[int, ...] = (0,)) -> None:
        """Sends the signal `by`, if it is not 0, and awaits the process."""
        process = self.running.pop(name)
        process.send_signal(by)
        if process.wait(PATIENCE) not in expected:
            raise Failure(f"{name} ended with status {process.returncode}")

    def wait_for(self, what: str, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + PATIENCE
        while True:
            for name, process in self.running.items():
                if process.poll() is not None:
                    raise Failure(f"{name} ended early with status {process.returncode}")
            if condition():
                return
            if time.monotonic() > deadline:
                raise Failure(f"waited {PATIENCE:.0f} s for {what}")
            time.sleep(0.05)

    def start_server(self, replica: int) -> None:
        files = ["member-127.0.0.1.pem", "member-127.0.0.1.key", "ca.pem"] if self.tls else []
        self.start(f"server{replica}", self.options.bin / "disk_server", self.urls[replica], f"disk{replica}",
                   *(f"certs/{name}" for name in files))

    def check_start_error(self) -> None:
        """Without -f, nbdkit must fail before it becomes a daemon."""
        self.start("daemon", "nbdkit", "--unix", "daemon.sock", self.options.bin / "block_device_plugin.so")
        self.end("daemon", expected=(1,))
        if "server=URL" not in (self.folder / "daemon.log").read_text():
            raise Failure("nbdkit did not say why it failed to start")

    def start_device(self) -> None:
        parameters = [f"server={url}" for url in self.urls] + (["rebuild=off"] if self.options.no_rebuild else [])
        if self.tls:
            self.start("gridctl", self.options.bin / "gridctl", "certificates", "certs", "--member", "127.0.0.1",
                       "--client", "nbd")
            self.end("gridctl")
            parameters += ["certificate=certs/client-nbd.pem", "key=certs/client-nbd.key", "ca=certs/ca.pem"]
        for replica in REPLICAS:
            (self.folder / f"disk{replica}").write_bytes(bytes(DISK_BYTES))
            self.start_server(replica)
        self.check_start_error()
        self.start("nbdkit", "nbdkit", "--exit-with-parent", "--unix", "nbd.sock", "--pidfile", "nbd.pid",
                   self.options.bin / "block_device_plugin.so", *parameters)
        self.wait_for("nbdkit's socket", (self.folder / "nbd.pid").exists)

    def start_fio(self, jobs: list[str]) -> None:
        self.start("fio", "fio", "--output-format=json", "--output=fio.json", "--thread", "--ioengine=nbd",
                   "--uri=nbd+unix:///?socket=nbd.sock", "--clocksource=clock_gettime", "--exitall_on_error",
                   f"--randseed={self.random.getrandbits(31)}", *jobs)

    def check_fio_report(self) -> None:
        text = (self.folder / "fio.json").read_text()
        for job in json.loads(text[text.index("{"):])["jobs"]:
            if job["error"] != 0:
                raise Failure(f"fio's job {job['jobname']} has the error {job['error']}")
            for kind in ("read", "write", "trim", "sync"):
                self.operations += job[kind]["total_ios"]
                self.slowest = max(self.slowest, job[kind]["lat_ns"]["max"] / 1e9)
            if job["write"]["total_ios"] + job["trim"]["total_ios"] == 0:
                raise Failure(f"fio's job {job['jobname']} has changed nothing")
        if self.slowest > self.options.slowest:
            raise Failure(f"an operation took {self.slowest:.2f} s; the limit is {self.options.slowest} s")

    def count(self, state: str) -> int:
        return len(re.findall(rf"replica \d is {state}", (self.folder / "nbdkit.log").read_text()))

    def await_rebuild(self) -> None:
        time.sleep(CALL_TIMEOUT)  # until then, an earlier write can still make a replica stale
        self.wait_for("the end of the rebuild", lambda: self.count("rebuilt") == self.count("stale"))

    def inject(self, fault: str, replica: int) -> None:
        name = f"server{replica}"
        if fault in ("kill", "restart"):
            before = self.count("rebuilt")
            self.end(name, signal.SIGKILL if fault == "kill" else signal.SIGTERM,
                     (-signal.SIGKILL if fault == "kill" else 0,))
            self.wait_for("a missed write", lambda: self.count("stale") > before)
            time.sleep(self.random.uniform(0, 1) if fault == "kill" else 0)
            self.start_server(replica)
            return
        # A freeze may last longer than an operation is allowed to. A slow replica runs a twentieth of the time.
        pauses = [self.random.uniform(1.2, 4)] if fault == "freeze" else [self.random.uniform(0.05, 0.2)] * 10
        for pause in pauses:
            time.sleep(pause / 20)
            self.running[name].send_signal(signal.SIGSTOP)
            time.sleep(pause)
            self.running[name].send_signal(signal.SIGCONT)

    def run(self) -> str:
        self.start_device()
        self.start_fio(VERIFIED_JOBS)
        self.wait_for("the first write", lambda: (self.folder / "disk0").read_bytes() != bytes(DISK_BYTES))
        for fault in self.random.sample(["kill", "restart", "freeze", "slow"], 4):
            replica = self.random.choice(REPLICAS)
            with open(self.folder / "nbdkit.log", "a") as log:
                print(f"fault: {fault} replica {replica}", file=log)
            self.inject(fault, replica)
            self.await_rebuild()
        self.end("fio", signal.SIGTERM, (0, 128))
        self.check_fio_report()

        self.start_fio(OVERLAPPING_JOBS)
        self.end("fio")
        self.check_fio_report()
        self.await_rebuild()
        for name in ["nbdkit", *(f"server{replica}" for replica in REPLICAS)]:
            self.end(name, signal.SIGTERM)
        if len({(self.folder / f"disk{replica}").read_bytes() for replica in REPLICAS}) != 1:
            raise Failure("the three files differ")
        return (f"{'TLS' if self.tls else 'plaintext'}, {self.operations} operations, "
                f"{self.count('rebuilt')} rebuilds, slowest operation {self.slowest:.2f} s")


def passes(options: argparse.Namespace, seed: int) -> bool:
    # A flush to a busy disk would stall all three replicas at once.
    memory = pathlib.Path("/dev/shm")
    parent = memory if memory.is_dir() and shutil.disk_usage(memory).free > 4 * DISK_BYTES else None
    with contextlib.ExitStack() as cleanup:
        folder = pathlib.Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="block_device", dir=parent)))
        try:
            print(f"seed {seed}: passed: {Trial(options, seed, folder, cleanup).run()}", flush=True)
            return True
        except (Failure, subprocess.TimeoutExpired, OSError) as failure:
            for log in sorted(folder.glob("*.log")):
                print(f"--- {log.name}", *log.read_text(errors="replace").splitlines()[-30:], sep="\n")
            print(f"seed {seed}: FAILED: {failure}", flush=True)
    return False


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", required=True, type=lambda path: pathlib.Path(path).resolve(),
                        help="the folder of disk_server, block_device_plugin.so and gridctl")
    parser.add_argument("--slowest", type=float, default=3, metavar="SECONDS", help="the limit for one operation")
    parser.add_argument("--no-rebuild", action="store_true", help="turn the rebuild off, which must fail")
    parser.add_argument("seeds", type=int, nargs="+", metavar="SEED")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that no frozen server stays behind
    results = [passes(options, seed) for seed in options.seeds]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
