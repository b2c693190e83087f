"""Runs the same simulated clusters with two libraries, and prints the seeds at which the tested one is clearly worse.

A seed draws two clusters with their traffic, network and faults, and some workloads of a group's streams. The exit
status is 1 if a cluster or more than one in a hundred of those workloads is worse, and 2 if the comparison could
not run.
"""

import argparse
import concurrent.futures
import json
import os
import pathlib
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple, TypeVar

import placement
import plans
import rule

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "bench.d"))
import builds  # noqa: E402
import release  # noqa: E402

PROGRAM = "soak_cluster"
SEEDS = 70
WORKLOADS_PER_SEED = 10
# A finding must hold for so many runs of each library, which differ in the network's jitter and the library's random
# choices. If chance decides an outcome with both libraries, that happens in at most 1 of 4^RUNS cases.
RUNS = 4
# Real time, after which a run counts as hung. A run takes about a second.
RUN_SECONDS = 300
FIRST_RELEASE_WITH_PATTERNS = [0, 9]
CRASH = "crash"
Result = TypeVar("Result")


class Crash(Exception):
    pass


class Verdict(NamedTuple):
    description: list[str]
    findings: list[rule.Finding]
    reference_crash: str = ""


def has_patterns(program: pathlib.Path) -> bool:
    version = subprocess.check_output([program, "version"], text=True)
    return [int(part) for part in version.split(".")[:2]] >= FIRST_RELEASE_WITH_PATTERNS


def execute(program: pathlib.Path, arguments: list[str], steps: str) -> str:
    try:
        done = subprocess.run([program, *arguments], input=steps, stdout=subprocess.PIPE, text=True, check=False,
                              timeout=RUN_SECONDS)
    except subprocess.TimeoutExpired:
        raise Crash(f"the run did not end within {RUN_SECONDS} s") from None
    if done.returncode != 0:
        raise Crash(f"the run ended with status {done.returncode}")
    return done.stdout


def run(program: pathlib.Path, plan: plans.Plan, number: int) -> rule.Run:
    steps = "".join(f"{time} {text}\n" for time, text in plan.steps())
    printed = json.loads(execute(program, [str(plan.seed * RUNS + number), *plan.arguments()], steps))
    receivers = {flow.name: len(flow.receivers) for flow in plan.flows if flow.kind != "download"}

    def tally(fields: dict[str, Any], wanted: int) -> rule.Tally:
        succeeded = sorted(latency for latency, reached in fields["completed"] if reached >= wanted)
        return rule.Tally(fields["begun"], fields["begun"] * wanted, succeeded, fields["arrived"], fields["repeated"],
                          fields["errors"], premature=len(fields["completed"]) - len(succeeded))

    return rule.Run(printed["peak_heap"],
                    {name: tally(fields, receivers.get(name, 0)) for name, fields in printed["classes"].items()})


def run_streams(program: pathlib.Path, lines: str, number: int) -> placement.Run:
    return placement.Run(**json.loads(execute(program, ["streams", str(number + 1)], lines)))


def judge(tested: pathlib.Path, reference: pathlib.Path, run_once: Callable[[pathlib.Path, int], Result],
          find: Callable[[list[Result], list[Result]], list[rule.Finding]]) -> tuple[list[rule.Finding], str]:
    """Adds runs while the tested library looks worse. Its crash need not repeat. Also returns the reference's crash."""
    ours, theirs, findings = [], [], []
    for number in range(RUNS):
        try:
            ours.append(run_once(tested, number))
        except Crash as crash:
            return [rule.Finding("", CRASH, str(crash))], ""
        try:
            theirs.append(run_once(reference, number))
        except Crash as crash:
            return [], str(crash)
        if not (findings := find(ours, theirs)):
            break
    return findings, ""


def describe(findings: list[rule.Finding], traffic_class: str) -> list[str]:
    return [f"    WORSE {found.measure}: {found.text}" for found in findings if found.traffic_class == traffic_class]


def judge_cluster(tested: pathlib.Path, reference: pathlib.Path, plan: plans.Plan) -> Verdict:
    findings, crash = judge(tested, reference, lambda program, number: run(program, plan, number), rule.findings)
    classes = {flow.name: str(flow) for flow in plan.flows}
    classes |= {plans.STARTS: "starts of actors and subscribers", "": "the whole run"}
    lines = [str(plan)]
    for name, description in classes.items():
        if (worse := describe(findings, name)) or name not in (plans.STARTS, ""):
            lines += [f"  {description}", *worse]
    return Verdict(lines, findings, crash)


def judge_streams(tested: pathlib.Path, reference: pathlib.Path, workload: placement.Workload) -> Verdict:
    lines = "\n".join(workload.lines())
    findings, crash = judge(tested, reference, lambda program, number: run_streams(program, lines, number),
                            lambda ours, theirs: placement.findings(workload, ours, theirs))
    return Verdict([str(workload), *describe(findings, "")], findings, crash)


def report(verdicts: Iterable[tuple[int, Verdict]], subject: str, tolerated: float, command: list[str]) -> int:
    """Returns the exit status for these verdicts of seeds. The share `tolerated` may be worse, but none may crash."""
    worse, compared, crashed = [], 0, False
    for seed, verdict in verdicts:
        if verdict.reference_crash:
            print(verdict.description[0], f"  is not compared: with the reference, {verdict.reference_crash}",
                  sep="\n", flush=True)
            continue
        compared += 1
        if verdict.findings:
            worse.append(seed)
            crashed = crashed or verdict.findings[0].measure == CRASH
            print(*verdict.description, sep="\n")
            print("  to repeat it:", shlex.join([*command, "--seed", str(seed), "--seeds", "1"]), flush=True)
    allowed = int(tolerated * compared)
    print(f"soak: {len(worse)} of {compared} {subject} are clearly worse"
          + (f", and {allowed} may be" if tolerated else "")
          + (f"; seeds: {' '.join(map(str, sorted(set(worse))))}" if worse else ""), flush=True)
    return 1 if crashed or len(worse) > allowed else 0 if compared else 2


def compare(arguments: argparse.Namespace, work: pathlib.Path) -> int:
    # The programs are copies, so that a build during the run does not replace them.
    tested, reference = work / "tested", work / "reference"
    builds.build_commit(PROGRAM, arguments.compare, reference)
    command = ["tools/soak", "--compare", arguments.compare]
    if arguments.library:
        builds.build_commit(PROGRAM, arguments.library, tested)
        command += ["--library", arguments.library]
    else:
        shutil.copy(builds.build_checkout(PROGRAM), tested)
    patterns = has_patterns(tested) and has_patterns(reference)

    seeds = range(arguments.seed, arguments.seed + arguments.seeds)
    print(f"soak: comparing {len(seeds)} seeds with {arguments.compare}, {'with' if patterns else 'without'} patterns",
          flush=True)
    clusters = [plan for seed in seeds for plan in (plans.draw(seed, patterns), plans.draw_crossing(seed))]
    workloads = [placement.draw(seed, number) for seed in seeds for number in range(WORKLOADS_PER_SEED)]
    with concurrent.futures.ThreadPoolExecutor(arguments.jobs) as pool:
        of_clusters = pool.map(lambda plan: (plan.seed, judge_cluster(tested, reference, plan)), clusters)
        of_streams = pool.map(lambda one: (one.seed, judge_streams(tested, reference, one)), workloads)
        statuses = (report(of_clusters, "clusters", 0, command),
                    report(of_streams, "workloads of a group's streams", placement.TOLERATED_SHARE, command))
    return 1 if 1 in statuses else max(statuses)


def main() -> int:
    parser = argparse.ArgumentParser(prog="tools/soak", description=__doc__)
    parser.add_argument("--compare", metavar="COMMIT", nargs="?", const=release.COMMIT, default=release.COMMIT,
                        help="the reference; default: the last release, %(default)s")
    parser.add_argument("--library", metavar="COMMIT", help="tests this commit instead of the checkout")
    parser.add_argument("--seed", metavar="FIRST", type=int, default=1, help="default: %(default)s")
    parser.add_argument("--seeds", metavar="N", type=int, default=SEEDS, help="default: %(default)s")
    parser.add_argument("--jobs", metavar="N", type=int, default=len(os.sched_getaffinity(0)),
                        help="seeds side by side; default: one for each CPU")
    arguments = parser.parse_args()
    if min(arguments.seed, arguments.seeds, arguments.jobs) < 1:
        parser.error("--seed, --seeds and --jobs must be at least 1")
    try:
        with tempfile.TemporaryDirectory(prefix="grid-soak-") as work:
            return compare(arguments, pathlib.Path(work))
    except (OSError, subprocess.CalledProcessError) as failure:
        print(f"soak: {failure}", file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
