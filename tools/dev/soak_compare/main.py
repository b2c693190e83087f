"""Runs the same simulated clusters with two libraries, and prints the seeds at which the tested one is clearly worse.

A seed draws the traffic, the network and the faults. The exit status is 1 if a seed is worse, and 2 if the comparison
could not run.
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
from typing import NamedTuple

import plans
import rule

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "bench.d"))
import builds  # noqa: E402
import release  # noqa: E402

PROGRAM = "soak_cluster"
SEEDS = 70
# A finding must hold for so many runs of each library, which differ in the network's jitter and the library's random
# choices. If chance decides an outcome with both libraries, that happens in at most 1 of 4^RUNS cases.
RUNS = 4
# Real time, after which a run counts as hung. A run takes about a second.
RUN_SECONDS = 300
FIRST_RELEASE_WITH_PATTERNS = [0, 9]


class Crash(Exception):
    pass


class Verdict(NamedTuple):
    plan: plans.Plan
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
    receivers = {plans.STARTS: 0} | {flow.name: len(flow.receivers) for flow in plan.flows}
    return rule.Run(printed["peak_heap"], {
        name: rule.Tally(fields["begun"], fields["begun"] * receivers[name], sorted(fields["completed"]),
                         fields["arrived"], fields["repeated"], fields["errors"])
        for name, fields in printed["classes"].items()})


def judge(tested: pathlib.Path, reference: pathlib.Path, plan: plans.Plan) -> Verdict:
    """Adds runs while the tested library looks worse. Its crash need not repeat."""
    ours, theirs, findings = [], [], []
    for number in range(RUNS):
        try:
            ours.append(run(tested, plan, number))
        except Crash as crash:
            return Verdict(plan, [rule.Finding("", "crash", str(crash))])
        try:
            theirs.append(run(reference, plan, number))
        except Crash as crash:
            return Verdict(plan, [], str(crash))
        if not (findings := rule.findings(ours, theirs)):
            break
    return Verdict(plan, findings)


def describe(verdict: Verdict) -> list[str]:
    classes = {flow.name: str(flow) for flow in verdict.plan.flows}
    classes |= {plans.STARTS: "starts of actors and subscribers", "": "the whole run"}
    lines = [str(verdict.plan)]
    for name, description in classes.items():
        worse = [f"    WORSE {found.measure}: {found.text}"
                 for found in verdict.findings if found.traffic_class == name]
        if worse or name not in (plans.STARTS, ""):
            lines += [f"  {description}", *worse]
    return lines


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
    print(f"soak: comparing {len(seeds)} seeds, {'with' if patterns else 'without'} patterns", flush=True)
    worse, skipped = [], 0
    with concurrent.futures.ThreadPoolExecutor(arguments.jobs) as pool:
        for verdict in pool.map(lambda seed: judge(tested, reference, plans.draw(seed, patterns)), seeds):
            seed = str(verdict.plan.seed)
            if verdict.reference_crash:
                skipped += 1
                print(f"seed {seed} is not compared: with {arguments.compare}, {verdict.reference_crash}", flush=True)
            elif verdict.findings:
                worse.append(seed)
                print(*describe(verdict), sep="\n")
                print("  to repeat it:", shlex.join([*command, "--seed", seed, "--seeds", "1"]), flush=True)
    print(f"soak: {len(worse)} of {len(seeds) - skipped} seeds are clearly worse than with {arguments.compare}"
          + (f": {' '.join(worse)}" if worse else ""))
    return 1 if worse else 2 if skipped == len(seeds) else 0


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
