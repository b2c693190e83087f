"""tools/soak --upgrade: replaces the members of a released cluster one by one, and back again, under calls."""

import itertools
import json
import pathlib
import subprocess
import threading
import time

from cluster import Failure, spawn, wait_for

NAMES_PER_MEMBER = 200


class Upgrade:
    def __init__(self, release: pathlib.Path, programs: pathlib.Path, work: pathlib.Path, size: int) -> None:
        self.release, self.programs, self.work = release, programs, work
        self.members = [f"http://127.0.0.1:{7420 + member}" for member in range(size)]
        self.processes: dict[str, "subprocess.Popen[bytes]"] = {}
        self.calls = self.failed = 0
        self.done = threading.Event()

    def start(self, member: str, folder: pathlib.Path) -> None:
        names = [f"--register=up/own/{member[-4:]}-{number}" for number in range(NAMES_PER_MEMBER)]
        peers = [f"--peer={peer}" for peer in self.members]
        self.processes[member] = spawn([str(folder / "gridnode"), "--local", member, "--kinds", "demo", *peers, *names],
                                       self.work / f"{len(self.members)}-{member[-4:]}.log")

    def gridctl(self, member: str, *arguments: str) -> str | None:
        command = [str(self.programs / "gridctl"), *arguments, "--remote", member, "--timeout", "20s"]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        return result.stdout if result.returncode == 0 else None

    def epochs(self) -> dict[str, tuple[str, str]]:
        """The holder and the epoch of each name, once all are held."""
        found: dict[str, tuple[str, str]] = {}

        def all_held() -> bool:
            names = json.loads(self.gridctl(self.members[0], "names", "up", "--json") or "{}").get("names", [])
            found.update({name["name"]: (name["member"], name["epoch"]) for name in names})
            return len(names) == NAMES_PER_MEMBER * len(self.members)

        wait_for("all names are held", all_held)
        return found

    def load(self) -> None:
        while not self.done.is_set():
            self.calls += 1
            member = self.members[self.calls % len(self.members)]
            actor = f"demo/echo/{self.calls % 50}"
            self.gridctl(member, "start", actor)
            self.failed += self.gridctl(member, "ask", actor, "1") is None

    def run(self, order: list[int]) -> None:
        for member in self.members:
            self.start(member, self.release)
        before = self.epochs()
        caller = threading.Thread(target=self.load, daemon=True)
        caller.start()
        for folder, index in itertools.product((self.programs, self.release), order):
            member = self.members[index]
            # A voter of the release does not count for this long after its start.
            time.sleep(6)
            self.processes[member].terminate()
            self.processes[member].wait()
            self.start(member, folder)
            self.epochs()
            # A name that was not re-registered has lost its lease token by then.
            time.sleep(11)
            after = self.epochs()
            lost = [name for name, held in before.items() if held[0] != member and after[name] != held]
            if lost:
                step = "rollback" if folder == self.release else "upgrade"
                raise Failure(f"the {step} of {member} has cost other members {len(lost)} names")
            before = after
        self.done.set()
        caller.join()
        for process in self.processes.values():
            process.kill()
            process.wait()
        # Calls through a member that is restarting fail, and so do those to its actors.
        if self.failed > self.calls / 2:
            raise Failure(f"{self.failed} of {self.calls} calls have failed")
        print(f"upgraded and rolled back in the order {order}: no name lost; {self.calls} calls, {self.failed} failed",
              flush=True)


def run(release: pathlib.Path, programs: pathlib.Path, work: pathlib.Path) -> None:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for order in ([0, 1, 2], [2, 1, 0], [0, 1], [1, 0]):
        Upgrade(release, programs, work, len(order)).run(order)
