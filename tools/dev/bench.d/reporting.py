"""What came out: medians, the table, the targets, the picture."""

import datetime
import os
import pathlib
import platform
import re
import statistics
import subprocess
import textwrap
import time

import cases
import overload_plot

BEGIN, END = "<!-- bench: begin -->", "<!-- bench: end -->"


def medians(repetitions):
    """Of each number that most repetitions have; of anything else, the first that is no number."""
    out = {}
    for key in repetitions[0]:
        values = [report.get(key) for report in repetitions]
        numbers = [v for v in values if isinstance(v, (int, float)) and not isinstance(v, bool)]
        others = [v for v in values if v not in numbers]
        out[key] = statistics.median(numbers) if len(numbers) > len(others) else others[0]
    return out


def add_cpu(report):
    """Processor seconds for a million requests, by side and together."""
    for side in ("client", "server"):
        used, requests = report.get(f"{side}_cpu_s"), report.get("requests")
        if used is not None and requests:
            report[f"{side}_cpu_us"] = used / requests * 1e6
    if "client_cpu_us" in report and "server_cpu_us" in report:
        report["cpu_us"] = report["client_cpu_us"] + report["server_cpu_us"]
    return report


def ratio(value, base):
    return value / base if value is not None and base else None


# --- Tables: a list of rows, the first is the header ---


def number(value, unit=1.0):
    """Three figures."""
    if value is None:
        return ""
    value /= unit
    if value == 0:
        return "0"
    digits = max(0, 2 - len(str(int(abs(value)))) + 1) if abs(value) >= 1 else 3
    return f"{value:.{digits}f}"


def rate(value):
    if value is None:
        return ""
    for unit, name in ((1e6, "M/s"), (1e3, "k/s")):
        if value >= unit:
            return f"{number(value, unit)} {name}"
    return f"{number(value)} /s"


def payload_rate(report):
    """Of all that was sent, in bytes per second."""
    rates = [report[key] for key in ("bytes_per_s", "bulk_bytes_per_s") if report.get(key)]
    return sum(rates) if rates else None


def options_text(case):
    return ", ".join(case.options) or "defaults"


def main_table(results):
    """`results`: {case: medians}, in the order of the table."""
    systems = {case.system for case in results}
    baselines = [base for base in (*cases.BASELINES, cases.DEFAULT) if base.name in systems]
    rows = [["load", "system", "rate", "MB/s", "p50 µs", "p99 µs", "p99.9 µs", "client CPU",
             "server CPU", *(f"× {base.name}" for base in baselines), "options"]]
    rates = {(case.load, case.system): report.get("rps") for case, report in results.items()}
    load = None
    for case, report in results.items():
        if "rps" not in report:  # those stand among the targets only
            continue
        against = (rates.get((case.load, base.name)) for base in baselines)
        rows.append([
            case.load if case.load != load else "", case.system, rate(report["rps"]),
            number(payload_rate(report), 1e6), number(report.get("p50_us")),
            number(report.get("p99_us")), number(report.get("p999_us")),
            number(report.get("client_cpu_us")), number(report.get("server_cpu_us")),
            *(number(ratio(report["rps"], base)) for base in against), options_text(case)])
        load = case.load
    return rows


PASS, FAIL, UNKNOWN, UNSOUND = "pass", "FAIL", "not measured", "baseline UNSOUND"


def judge(target, results):
    """What was measured (None: nothing) and the verdict."""
    def of(case):
        return results.get(case, {}).get(target.key)

    value = of(target.case)
    if target.against:
        base = of(target.against)
        if target.cipher:
            cipher = results.get(target.cipher, {}).get("bytes_per_second")
            base = 1 / (1 / base + 1 / cipher) if base and cipher else None
        value = ratio(value, base)
    elif target.peak:
        values = [of(case) for case in target.peak]
        value = None if None in values else ratio(value, max(values)) or 0
    if value is None:
        return None, UNKNOWN
    if target.plain:
        above = ratio(of(target.against), of(target.plain))
        if above is None:
            return value, UNKNOWN
        if above < cases.BEYOND:
            return value, UNSOUND
    met = value >= target.bound if target.at_least else value <= target.bound
    return value, PASS if met else FAIL


def target_results(results):
    return [(target, *judge(target, results)) for target in cases.targets()]


def unsound_notes(judged):
    """A line for each baseline that is none."""
    return list(dict.fromkeys(
        f"{target.against.name} is not {cases.BEYOND} times as fast as {target.plain.system}: "
        "ratios to it are not valid" for target, _, verdict in judged if verdict == UNSOUND))


def bound_text(target):
    return f"{'>=' if target.at_least else '<='} {'× ' if target.is_ratio else ''}{target.bound:g}"


def target_table(judged):
    rows = [["load", "system", "target", "measured", "wanted", ""]]
    for target, value, verdict in judged:
        rows.append([target.case.load, target.case.system, target.what, number(value),
                     bound_text(target), verdict])
    return rows


def page_table(results, judged):
    """The one table of the page: a row for each case, with its ratios and targets."""
    rates = {(case.load, case.system): report.get("rps") for case, report in results.items()}
    rows = [["load", "system", "options", "rate", "MB/s", "p50 µs", "p99 µs", "client CPU µs",
             "server CPU µs", "rate vs baselines", "targets"]]
    load = None
    for case, report in results.items():
        ratios = []
        if case.system.startswith("grid"):
            for base in (*cases.BASELINES, cases.CAPNP):
                times = ratio(report.get("rps"), rates.get((case.load, base.name)))
                if times is not None:
                    ratios.append(f"{number(times)} × {base.name}")
        targets = [target_text(*each) for each in judged if each[0].case == case]
        payload = payload_rate(report) or report.get("bytes_per_second")
        rows.append([
            case.load if case.load != load else "", case.system, options_text(case),
            rate(report.get("rps")), number(payload, 1e6),
            *(number(report.get(key)) for key in ("p50_us", "p99_us", "client_cpu_us", "server_cpu_us")),
            ", ".join(ratios), "; ".join(targets)])
        load = case.load
    return rows


def target_text(target, value, verdict):
    if value is None:
        return f"{target.what}: {verdict}"
    kind = "target" if target.is_ratio else "budget"
    sign = "≥" if target.at_least else "≤"
    return f"{target.what}: {number(value)} ({kind} {sign} {target.bound:g}, {verdict})"


def figures(rows):
    """Of each column: whether there are figures in it, which are set to the right."""
    columns = [list(filter(None, column)) for column in zip(*rows[1:])]
    return [bool(column) and all(cell[0].isdigit() for cell in column) for column in columns]


def as_text(rows):
    widths = [max(map(len, column)) for column in zip(*rows)]
    right = figures(rows)
    lines = []
    for row in rows:
        cells = (cell.rjust(w) if r else cell.ljust(w) for cell, w, r in zip(row, widths, right))
        lines.append("  ".join(cells).rstrip())
    return "\n".join(lines) + "\n"


def as_markdown(rows):
    rule = ["---:" if right else "---" for right in figures(rows)]
    return "".join(f"| {' | '.join(row)} |\n" for row in [rows[0], rule, *rows[1:]])


# --- Overload ---


def overload_curves(results):
    """{system: points}, of what was measured."""
    curves = {}
    for system in cases.OVERLOADED:
        for times in cases.OFFERED:
            report = results.get(cases.overload(system, times))
            if report:
                p99 = ratio(report.get("p99_us"), 1000)
                curves.setdefault(system.name, []).append(overload_plot.Point(times, report["rps"], p99))
    return curves


def overload_notes(results):
    """Where something other than the disk was the bottleneck."""
    notes = []
    for case in cases.overload_cases():
        report = results.get(case, {})
        if report.get("on_schedule", 1) < 0.9:
            notes.append(f"{case.name}: the client sent only {report['on_schedule']:.0%} of its calls "
                         "on time")
        if (ratio(report.get("server_cpu_s"), report.get("seconds")) or 0) > 0.9:
            notes.append(f"{case.name}: the server used all of its core")
    return notes


# --- The machine ---


def command_output(*command):
    try:
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout
    except OSError:
        return ""


def read(path):
    try:
        return pathlib.Path(path).read_text(encoding="utf-8")
    except OSError:
        return ""


def busy_cores(seconds=0.25):
    """How many processors work now. The load average would tell of the build that has just ended."""
    def worked():
        user, nice, system = map(int, read("/proc/stat").split()[1:4])
        return (user + nice + system) / os.sysconf("SC_CLK_TCK")

    before = worked()
    time.sleep(seconds)
    return (worked() - before) / seconds


def machine(build):
    model = re.search(r"^model name\s*:\s*(.*)$", read("/proc/cpuinfo"), re.MULTILINE)
    compiler = re.search(r"^CMAKE_CXX_COMPILER:\w+=(.*)$", read(build / "CMakeCache.txt"),
                         re.MULTILINE)
    version = command_output(compiler[1], "--version").splitlines() if compiler else []
    return {
        "cpu": model[1] if model else platform.machine(),
        "cores": os.cpu_count(),
        "kernel": platform.release(),
        "compiler": version[0] if version else "unknown",
        "congestion_control":
            read("/proc/sys/net/ipv4/tcp_congestion_control").strip() or "unknown",
        "load_average": os.getloadavg()[0],
        "busy_cores": busy_cores(),
        "date": datetime.datetime.now().astimezone().isoformat(timespec="minutes"),
    }


def describe(run):
    machine_ = run["machine"]
    return (f"{machine_['cpu']}, {machine_['cores']} cores, Linux {machine_['kernel']}, "
            f"{machine_['compiler']}, {machine_['congestion_control']}; "
            f"medians of {run['repetitions']} repetitions of {run['duration']}, "
            f"{machine_['date'][:10]}")


# --- Files ---


def as_json(run, judged):
    cases_ = [{"load": case.load, "system": case.system, "median": run["results"].get(case),
               "repetitions": reports, "failure": run["failures"].get(case)}
              for case, reports in run["reports"].items()]
    targets = [{"target": f"{target.case.name}: {target.what}", "measured": value,
                "bound": target.bound, "at_least": target.at_least, "verdict": verdict}
               for target, value, verdict in judged]
    plain = {key: run[key] for key in ("machine", "command", "repetitions", "duration", "notes")}
    return {**plain, "cases": cases_, "targets": targets}


def split_at_marks(path):
    """What stands before and behind the tables of an earlier run."""
    old = path.read_text(encoding="utf-8")
    if old.count(BEGIN) != 1 or old.count(END) != 1 or old.index(BEGIN) > old.index(END):
        raise ValueError(f"{path} does not hold once each: {BEGIN} {END}")
    return old.split(BEGIN)[0], old.split(END)[1]


def write_page(path, run, judged):
    """Replaces all between the marks, and the plot beside the page: nothing of an earlier run stays."""
    def paragraph(text):
        return textwrap.fill(text, 100, break_long_words=False, break_on_hyphens=False) + "\n"

    parts = [paragraph(f"{describe(run)}."), paragraph(f"Command: `{run['command']}`"),
             as_markdown(page_table(run["results"], judged))]
    if run["notes"]:
        parts += ["Notes:\n", "".join(paragraph(f"- {note}") for note in run["notes"])]
    picture = path.with_name(f"{path.stem}-overload.svg")
    picture.unlink(missing_ok=True)
    if curves := overload_curves(run["results"]):
        svg = overload_plot.as_svg(curves, cases.CAPACITY, cases.DEADLINE_MS)
        picture.write_text(svg, encoding="utf-8")
        parts.append(f"![Goodput and p99 against offered load]({picture.name})\n")
    text = "\n".join(parts)
    head, tail = split_at_marks(path)
    path.write_text(f"{head}{BEGIN}\n{text}{END}{tail}", encoding="utf-8")


def plot_script(results, picture):
    """Gnuplot: rate over messages in flight at 512 bytes, a line for each system."""
    lines = {}
    for case, report in results.items():
        found = re.fullmatch(r"echo 512 B P=(\d+)( polling)?", case.load)
        if found:
            name = case.system + (found[2] or "")
            lines.setdefault(name, []).append((int(found[1]), report["rps"]))
    lines = {name: sorted(points) for name, points in lines.items() if len(points) > 1}
    if not lines:
        return None
    script = [
        "set terminal png size 1000,700", f"set output '{picture}'", "set logscale xy",
        f"set xrange [1:{cases.INFLIGHT[-1]}]", "set xlabel 'messages in flight'",
        "set ylabel 'echoes of 512 bytes per second'",
        "set format y '%.0s%c'", "set key outside right", "set grid",
        "set xtics (" + ", ".join(map(str, cases.INFLIGHT)) + ")"]
    plots = []
    for i, (name, points) in enumerate(lines.items()):
        script += [f"$data{i} << end", *(f"{x} {y}" for x, y in points), "end"]
        plots.append(f"$data{i} title '{name}' with linespoints linewidth 2")
    return "\n".join([*script, "plot " + ", ".join(plots), ""])
