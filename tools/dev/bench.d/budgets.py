#!/usr/bin/env python3
"""Checks the counts that do not depend on the speed of the machine against their budgets. ctest runs it.

    budgets.py allocations|instructions FOLDER     FOLDER holds the benchmark programs
"""

import argparse
import dataclasses
import math
import pathlib
import sys
from collections.abc import Iterator

sys.dont_write_bytecode = True

import counting  # noqa: E402
import loads  # noqa: E402
import machine  # noqa: E402
import results  # noqa: E402
import running  # noqa: E402

SKIPPED = 77  # the exit status, as bench/CMakeLists.txt expects it

# Allocations per call, of both ends together. Where threads are involved, a cache of free memory may still be
# filling up, and the budget leaves room for that. One more allocation in each call exceeds every budget.
ALLOCATIONS = {
    loads.micro("two sessions without I/O", "session_bench", "Requests/512/batch:256"): 0,
    # These have real timers. In a slow run, one that fires allocates a few times in 200,000 calls.
    loads.micro("two managers on one thread", "connection_bench", "Loopback/tls:0"): 0.001,
    loads.micro("two managers on one thread, TLS", "connection_bench", "Loopback/tls:1"): 0.001,
    loads.micro("typed calls to a worker", "connection_bench", "FromAnotherThread/in_flight:64"): 0.05,
    # The README's form, where the handler's string and the caller's are two of the allocations.
    loads.echo(loads.GRID, 1): 2.5,
    loads.echo(loads.GRID, 16): 2.9,
}

# Of a call between two sessions without I/O. GCC 16 needs about 4,300, and the rest is room for other versions.
# A checksum that does not use AVX2 needs 5,650.
INSTRUCTIONS = 5200
BATCH = 256  # calls in each iteration of that benchmark

# Of a call by reflection, over those of the same call with a macro and a definition.
REFLECTION = 1.05
# The loads of remote_bench in their order, each with its iterations.
REFLECTED_LOADS = {"a listing": 220, "a small call": 5020, "an argument of 1 MiB": 220, "an attachment of 1 MiB": 220,
                   "a stream's item": 5020, "an actor's call": 5020}

Count = tuple[str, float, float]  # what was counted, the count per call, and the budget


def allocations_of(case: loads.Case, budget: float, settings: running.Settings) -> float:
    if case.serve is None:
        return float(running.measure(case, settings)["allocations"])
    # On a busy machine a short warm-up may have too few calls to fill the caches.
    for timing in (("500ms", "500ms"), ("10s", "2s")):
        report = results.add_derived(running.measure(dataclasses.replace(case, timing=timing), settings))
        count = float(report.get("allocations_per_call", math.inf))
        if count <= budget:
            break
    return count


def allocations(settings: running.Settings) -> Iterator[Count]:
    for case, budget in ALLOCATIONS.items():
        yield f"allocations, {case.load}", allocations_of(case, budget, settings), budget


def remote_instructions(load: int, iterations: int, reflected: bool, settings: running.Settings) -> int:
    name = f"Counted/load:{load}/reflected:{int(reflected)}/bytes:0"
    few, many = (counting.instructions_of(loads.micro("", "remote_bench", f"{name}/iterations:{count}"), settings)[0]
                 for count in (20, iterations))
    return many - few


def instructions(settings: running.Settings) -> Iterator[Count]:
    few, many = (counting.instructions_of(loads.micro("", "session_bench", f"Counted/.*/iterations:{count}"),
                                          settings)[0] for count in (100, 200))
    yield "instructions, two sessions without I/O", (many - few) / (100 * BATCH), INSTRUCTIONS
    for load, (name, iterations) in enumerate(REFLECTED_LOADS.items()):
        reflected, plain = (remote_instructions(load, iterations, form, settings) for form in (True, False))
        yield f"instructions with reflection over those without, {name}", reflected / plain, REFLECTION


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("count", choices=["allocations", "instructions"])
    parser.add_argument("folder", type=pathlib.Path)
    options = parser.parse_args()
    if options.count == "instructions" and not counting.can_count_instructions():
        print("skipped: valgrind is missing; tools/setup installs it")
        return SKIPPED
    if options.count == "instructions" and "avx2" not in machine.read("/proc/cpuinfo").split():
        print("skipped: the budget is for a CPU with AVX2")
        return SKIPPED
    settings = running.Settings(options.folder, duration="500ms", warm_up="500ms", cores=[])
    exceeded = False
    for what, count, budget in (allocations if options.count == "allocations" else instructions)(settings):
        print(f"{what}: {count:.6g} per call, {'ABOVE' if count > budget else 'within'} the budget of {budget:g}")
        exceeded |= count > budget
    return int(exceeded)


if __name__ == "__main__":
    sys.exit(main())
