"""Runs workloads with earlier releases, and stores the results in build/soak-network."""

import dataclasses
import hashlib
import json
import os
import pathlib
import threading

import rule
import testbed
from neighbours import for_releases
from programs import ROOT, build_commit
from run_results import Result, Results, combine
from workloads import Workload

# Release 0.12.0.
RELEASES = ["c5254ebc"]
# A class near its timeout can succeed once by luck. A miss counts only against so many runs of a release.
CONFIRMING_RUNS = 3


def time_limit(workload: Workload) -> float:
    return max(11, workload.end() + 2)


class Store:
    """The program of a release is built in `work`, and only if a run is missing."""

    def __init__(self, work: pathlib.Path) -> None:
        self._work, self._building = work, threading.Lock()
        sources = [*sorted((ROOT / "bench/network").glob("*.[ch]*")),
                   *(pathlib.Path(__file__).with_name(name) for name in ("testbed.py", "run_results.py"))]
        self._sources = b"".join(source.read_bytes() for source in sources)

    def _file(self, release: str, workload: Workload) -> pathlib.Path:
        """The name changes with everything that the results depend on, except the machine."""
        inputs = time_limit(workload), workload, workload.jobs(), workload.network.disturbance()
        digest = hashlib.sha256(repr(inputs).encode() + self._sources)
        return ROOT / "build/soak-network" / f"{workload.seed}-{release}-{digest.hexdigest()[:12]}.jsonl"

    def run(self, release: str, workload: Workload, seconds: float) -> Results:
        """Makes a new run, and does not store it."""
        program = self._work / release
        with self._building:
            if not program.exists():
                build_commit(release, program)
        return testbed.run(program, workload, seconds)

    def runs(self, release: str, workload: Workload, at_least: int = 1) -> list[Results]:
        file = self._file(release, workload)
        stored = file.read_text().splitlines() if file.exists() else []
        while len(stored) < at_least:
            stored.append(json.dumps(self.run(release, workload, time_limit(workload)), default=dataclasses.asdict))
            file.parent.mkdir(parents=True, exist_ok=True)
            partial = file.with_suffix(f".{os.getpid()}")
            partial.write_text("\n".join(stored))
            partial.rename(file)
        return [[Result(**fields) for fields in json.loads(line)] for line in stored]

    def references(self, workload: Workload, tested: list[Results]) -> rule.References:
        """The results of all releases. Those against which the `tested` runs miss have CONFIRMING_RUNS."""
        workload = for_releases(workload)
        confirmed: set[str] = set()
        while True:
            references = {
                release: combine(self.runs(release, workload, CONFIRMING_RUNS if release in confirmed else 1))
                for release in RELEASES}
            needed = {miss.release for miss in rule.misses(references, tested).values()}
            if needed <= confirmed:
                return references
            confirmed |= needed
