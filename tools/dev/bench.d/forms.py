"""Every operation in every form of caller and handler, and the forms that cost far more than the best one."""

import itertools

import tables
from loads import Case
from results import Run

OPERATIONS = ("call", "download", "upload", "group", "quorum", "actor", "publication")
CALLERS = ("blocking", "coroutine", "callback", "embedded")
HANDLERS = ("function", "coroutine")
# The variants of a call that are compared with each other.
VARIANTS = {
    "call with options": ("plain", "idempotent", "retry", "wait-for-ready", "ordered", "subroute", "metadata",
                          "parent"),
    "call to one of two": ("any", "hedged"),
    "read of 4 KiB": ("attached", "into", "into-idempotent"),
}
IN_FLIGHT = 64
CLIFF = 3  # times the CPU time of the best form


def operation_cases() -> list[Case]:
    return [Case(operation + " over TLS" * tls, f"{caller} caller, {handler} handler", "bench_grid_forms_sends",
                 ("--operation", operation, "--caller", caller, "--handler", handler, "--inflight", str(IN_FLIGHT)),
                 ports=2, own_cores=2, tls=tls)
            for operation, tls, caller, handler in itertools.product(OPERATIONS, (False, True), CALLERS, HANDLERS)]


def variant_cases() -> list[Case]:
    return [Case(f"{load}, {caller} caller", variant, "bench_grid_forms_sends",
                 ("--variant", variant, "--caller", caller, "--inflight", str(in_flight)), ports=2, own_cores=2)
            for load, variants in VARIANTS.items()
            for caller, in_flight in (("blocking", 8), ("callback", 16))
            for variant in variants]


def cases() -> list[Case]:
    return operation_cases() + variant_cases()


def table(run: Run) -> tables.Table:
    """Both members are in one process, so the client's figures are those of both ends."""
    rows = [["operation", "form", "rate", "CPU µs", "thread switches", "CPU ÷ best", ""]]
    for load, forms in itertools.groupby(run.measured(), lambda case: case.load):
        reports = {case.system: run.median(case) for case in forms}
        best = min(report["client_cpu_us"] for report in reports.values())
        for form, report in reports.items():
            times = report["client_cpu_us"] / best
            figures = report["client_cpu_us"], report["client_switches"] / report["requests"], times
            rows.append([load, form, tables.rate(report["rps"]), *map(tables.number, figures),
                         "COSTLY" if times > CLIFF else ""])
    return rows
