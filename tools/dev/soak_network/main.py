"""Runs generated workloads on real TCP, and compares the library with a reference that never drops calls early.

Each class of calls that succeeds to 99 % with the reference must succeed to 98 % with the library.
"""

import argparse
import collections
import concurrent.futures
import fcntl
import hashlib
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import threading
from typing import NamedTuple

import rule
import testbed
from workloads import Workload, draw

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "bench.d"))
import release  # noqa: E402

ROOT = pathlib.Path(__file__).resolve().parents[3]
PROGRAM = "soak_network"
# Release 0.2.0. Unlike the release of tools/bench, it does not move on.
REFERENCE = "9fc1985"
# The reference has less time, so that a class which only just finishes is not judged.
REFERENCE_SECONDS, TESTED_SECONDS = 11, 14
# A class near its timeout can succeed once by luck. A miss counts only against so many runs of the reference.
CONFIRMING_RUNS = 4


class Verdict(NamedTuple):
    judged: int
    misses: int
    lines: list[str]


def run_quietly(*command: str) -> bool:
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if done.returncode != 0:
        print(done.stdout, file=sys.stderr)
    return done.returncode == 0


def build_checkout() -> pathlib.Path:
    script = f". tools/dev/jobs.sh; grid_build release {PROGRAM}"
    if subprocess.run(["sh", "-c", script], cwd=ROOT, check=False).returncode != 0:
        raise testbed.Failure(f"can't build {PROGRAM}")
    return ROOT / "build/release/bin" / PROGRAM


def build_commit(name: str, copy: pathlib.Path) -> None:
    commit = subprocess.run(["git", "rev-parse", "--verify", f"{name}^{{commit}}"], cwd=ROOT, capture_output=True,
                            text=True, check=False).stdout.strip()
    if not commit:
        raise testbed.Failure(f"this clone lacks the commit {name}")
    folder = ROOT / "build/releases" / commit[:7]
    folder.mkdir(parents=True, exist_ok=True)
    print(f"soak: building {PROGRAM} in {folder.relative_to(ROOT)}", flush=True)
    jobs = subprocess.check_output(["sh", "-c", ". tools/dev/jobs.sh; grid_jobs release"], cwd=ROOT, text=True).strip()
    with open(folder / "lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not release.build(ROOT, folder, [PROGRAM], jobs, run_quietly, [], commit):
            raise testbed.Failure(f"can't build {PROGRAM} with the library of {name}")
        shutil.copy(release.programs_folder(folder) / PROGRAM, copy)


def reference_file(workload: Workload) -> pathlib.Path:
    """The name changes with everything that the results depend on, except the machine."""
    digest = hashlib.sha256(repr((REFERENCE, REFERENCE_SECONDS, workload, workload.jobs())).encode())
    for source in [*sorted((ROOT / "bench/network").glob("*.cc")), pathlib.Path(testbed.__file__)]:
        digest.update(source.read_bytes())
    return ROOT / "build/soak-network" / f"{workload.seed}-{digest.hexdigest()[:12]}.jsonl"


class Reference:
    """The stored runs of the reference. Its program is built only if a run is missing."""

    def __init__(self, program: pathlib.Path) -> None:
        self._program, self._building = program, threading.Lock()

    def results(self, workload: Workload, runs: int = 1) -> rule.Results:
        """The sum of at least so many runs."""
        file = reference_file(workload)
        stored = file.read_text().splitlines() if file.exists() else []
        while len(stored) < runs:
            with self._building:
                if not self._program.exists():
                    build_commit(REFERENCE, self._program)
            stored.append(json.dumps(testbed.run(self._program, workload, REFERENCE_SECONDS)))
            file.parent.mkdir(parents=True, exist_ok=True)
            partial = file.with_suffix(f".{os.getpid()}")
            partial.write_text("\n".join(stored))
            partial.rename(file)
        return rule.total([json.loads(line) for line in stored])


def describe(outcomes: dict[str, int]) -> str:
    """Errors that differ only in their numbers are counted together."""
    similar = collections.defaultdict(list)
    for error in sorted(outcomes.keys() - {rule.OK}):
        similar[re.sub(r"\d+", "", error)].append(error)
    return "; ".join([f"{outcomes.get(rule.OK, 0)} of {sum(outcomes.values())} succeeded",
                      *(f"{sum(outcomes[error] for error in errors)} x {errors[0]}" for errors in similar.values())])


def judge(program: pathlib.Path, workload: Workload, baseline: Reference) -> Verdict:
    reference = baseline.results(workload)
    try:
        runs = [testbed.run(program, workload, TESTED_SECONDS)]
        if rule.misses(reference, runs):
            runs.append(testbed.run(program, workload, TESTED_SECONDS))
    except testbed.Failure as failure:
        return Verdict(len(rule.judged(reference)), 1, [str(workload), f"  MISS {failure}"])
    if rule.misses(reference, runs):
        reference = baseline.results(workload, CONFIRMING_RUNS)
    judged, misses = len(rule.judged(reference)), rule.misses(reference, runs)
    head = f"{workload}; {judged} of {len(reference)} classes judged"
    if not misses:
        return Verdict(judged, 0, [head + ("; a miss was not confirmed" if len(runs) > 1 else "")])
    lines = [head]
    for number, calls in enumerate(workload.classes):
        lines.append(f"  {'MISS' if number in misses else 'with'} {calls}")
        if number in misses:
            lines.append(f"       reference: {describe(reference[number])}")
            lines += [f"       tested: {describe(run[number])}" for run in runs]
    return Verdict(judged, len(misses), lines)


def soak(arguments: argparse.Namespace, work: pathlib.Path) -> int:
    workloads = [draw(arguments.seed + number) for number in range(arguments.network)]
    # The programs are copies, so that a build during the run does not replace them.
    reference, tested, selection = Reference(work / "reference"), work / "tested", []
    if arguments.library:
        build_commit(arguments.library, tested)
        selection = ["--library", arguments.library]
    elif arguments.program:
        shutil.copy(arguments.program, tested)
        selection = ["--program", arguments.program]
    elif not arguments.reference_only:
        shutil.copy(build_checkout(), tested)

    def run(workload: Workload) -> Verdict:
        if arguments.reference_only:
            return Verdict(len(rule.judged(reference.results(workload))), 0, [str(workload)])
        return judge(tested, workload, reference)

    verdicts = []
    with concurrent.futures.ThreadPoolExecutor(arguments.jobs) as pool:
        for workload, verdict in zip(workloads, pool.map(run, workloads)):
            verdicts.append(verdict)
            print(*verdict.lines, sep="\n", flush=True)
            if verdict.misses:
                print("  to repeat it: tools/soak --network 1 --seed", shlex.join([str(workload.seed), *selection]))
    misses = [verdict.misses for verdict in verdicts if verdict.misses]
    print(f"soak: {len(workloads)} workloads, {sum(verdict.judged for verdict in verdicts)} of "
          f"{sum(len(workload.classes) for workload in workloads)} classes judged,",
          "only the reference ran" if arguments.reference_only else f"{sum(misses)} misses in {len(misses)} workloads")
    return 1 if misses else 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="tools/soak", description=__doc__)
    parser.add_argument("--network", metavar="WORKLOADS", type=int, nargs="?", const=60, default=60, help="default: 60")
    parser.add_argument("--seed", metavar="FIRST", type=int, default=1, help="default: 1")
    parser.add_argument("--jobs", metavar="N", type=int, default=3, help="workloads side by side; default: 3")
    tested = parser.add_mutually_exclusive_group()
    tested.add_argument("--library", metavar="COMMIT", help="tests this commit instead of the checkout")
    tested.add_argument("--program", metavar="PATH", help=f"tests a {PROGRAM} that is already built")
    tested.add_argument("--reference-only", action="store_true", help="only stores the results of the reference")
    arguments = parser.parse_args()
    if arguments.network < 1 or arguments.jobs < 1:
        parser.error("WORKLOADS and --jobs must be at least 1")
    try:
        with tempfile.TemporaryDirectory(prefix="grid-soak-") as work:
            return soak(arguments, pathlib.Path(work))
    except (testbed.Failure, OSError) as failure:
        print(f"soak: {failure}", file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
