"""tools/bench on programs made up here: what it runs, in which order, and what it makes of it."""

import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile
import unittest
import xml.etree.ElementTree

ROOT = pathlib.Path(__file__).resolve().parents[3]
BENCH = ROOT / "tools" / "bench"
PAGE = "grid/docs/reference/performance.md"
REPORT = {"requests": 1000, "seconds": 1, "size": 512, "rps": 1000, "p50_us": 10, "p99_us": 20, "p999_us": 30,
          "errors": 0, "bytes_per_s": 1e6, "client_cpu_s": 0.002, "server_cpu_s": None}
# Keeps a note of each run, and prints the next of the reports prepared for it.
PROGRAM = """#!/bin/sh
[ "$1" != --version ] || exec echo "{name} 0.0.1"
if [ "$1" = serve ] || [ "$1" = --local ]; then
  echo $$ >>{folder}/servers
  echo "ready $2"
  exec sleep 100
fi
[ "$2" != --help ] || exec echo "{options}"
echo "{name} $*" >>{folder}/runs
n=$(grep -c '^{name} ' {folder}/runs)
[ -e "{folder}/{name}.$n" ] || n=1
exec cat "{folder}/{name}.$n"
"""


class BenchTest(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.folder = pathlib.Path(scratch.name)
        (self.folder / "bin").mkdir()

    def program(self, name, *reports, text=None, options="--poll"):
        """A system that prints a report for each run in turn; beyond them the first again."""
        path = self.folder / "bin" / name
        path.write_text(text or PROGRAM.format(folder=self.folder, name=name, options=options))
        path.chmod(0o755)
        for i, report in enumerate(reports or ({},), 1):
            (self.folder / f"{name}.{i}").write_text(json.dumps({**REPORT, **report}))

    def bench(self, *arguments, status=0):
        command = [sys.executable, str(BENCH), "--no-build", "--build-dir", str(self.folder),
                   "--release-build-dir", str(self.folder / "release"), "--cores", "none", *arguments]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        return result

    def lines(self, name):
        return (self.folder / name).read_text().splitlines()

    # The cells of the first line that has `text`.
    def cells(self, output, text):
        line = next(line for line in output.splitlines() if text in line)
        return re.split(r"  +", line.strip())

    def test_table_has_medians_and_ratios(self):
        self.program("bench_tcp", {"rps": 4_000_000})
        self.program("bench_grid", {"rps": 1_000_000}, {"rps": 3_000_000, "p50_us": 50},
                     {"rps": 2_000_000, "p50_us": 12.34})
        out = self.bench("--only", "512 B P=64, (grid io|tcp)", "--repetitions", "3").stdout
        row = self.cells(out, "grid io")
        self.assertEqual(row[:2], ["echo 512 B P=64", "grid io"])
        self.assertEqual(row[2:6], ["2.00 M/s", "1,020", "12.3", "20.0"])
        self.assertIn("0.500 (0.25–0.75) × tcp", row)
        self.assertIn("2.00", row)  # microseconds of the client for each request
        self.assertNotIn("FAIL", out)  # nothing that a target looks at was measured

    def test_rounds_go_over_all_cases(self):
        for name in ("bench_tcp", "bench_zmq"):
            self.program(name)
        self.bench("--only", "echo 512 B P=64, (tcp|zmq)", "--repetitions", "2")
        runs = [line.split()[0] for line in self.lines("runs")]
        self.assertEqual(runs, ["bench_zmq", "bench_tcp"] * 2)

    def test_files_are_copied_after_the_open_loops(self) -> None:
        names = self.bench("--quick", "--list").stdout
        self.assertLess(names.rindex("open loop"), names.index("a file"))

    def test_servers_are_told_and_ended(self):
        self.program("bench_grid")
        self.bench("--only", "P=64 polling, grid io", "--repetitions", "1", "--duration", "2s")
        (run,) = self.lines("runs")
        (server,) = self.lines("servers")
        for part in ("run 127.0.0.1:", "--mode echo", "--inflight 64", "--size 512",
                     "--handler io", "--poll 50us", "--duration 2s", f"--server-pid {server}"):
            self.assertIn(part, run)
        self.assertFalse(pathlib.Path("/proc", server).exists())

    def test_what_does_not_poll_is_noted(self):
        self.program("bench_grid", options="--size")
        self.program("bench_tcp")
        out = self.bench("--only", "P=64 polling", "--repetitions", "1").stdout
        self.assertIn("note: can't poll: bench_grid", out)
        self.assertEqual([line.split()[0] for line in self.lines("runs")], ["bench_tcp"])

    @unittest.skipIf(len(os.sched_getaffinity(0)) < 4, "needs four cores")
    def test_several_servers_have_ports_that_follow(self):
        self.program("bench_grid")
        self.bench("--only", "2 threads, 4 peers", "--repetitions", "1", "--cores", "0,1,2,3")
        (run,) = self.lines("runs")
        self.assertIn("--peers 4", run)
        self.assertNotIn("--server-pid", run)
        self.assertEqual(len(self.lines("servers")), 4)

    def test_failures_are_told_and_the_rest_goes_on(self):
        self.program("bench_tcp", text='#!/bin/sh\n[ $1 = serve ] && echo ready x && exec sleep 9\n'
                     'echo first >&2; echo "tcp: broken" >&2; exit 1\n')
        self.program("bench_zmq", text="#!/bin/sh\necho no port >&2\n")
        self.program("bench_grpc", {"errors": 3})
        self.program("bench_grid")
        result = self.bench("--only", "echo 512 B P=64, (tcp|zmq|grpc|grid io)", "--repetitions",
                            "2", status=1)
        for said in ("P=64, tcp: exit status 1: tcp: broken", "server did not start: no port",
                     "P=64, grpc: 3 errors", "3 of 4 cases failed"):
            self.assertIn(said, result.stderr)
        self.assertEqual(self.cells(result.stdout, "grid io")[2], "1.00 k/s")

    def released(self, *reports):
        """bench_default of the last release."""
        programs = self.folder / "release/source/build/release/bin"
        programs.mkdir(parents=True)
        self.program("old_default", *reports)
        (self.folder / "bin" / "old_default").rename(programs / "bench_default")

    def test_ratio_is_the_median_of_the_rounds_ratios(self):
        self.program("bench_default", {"rps": 70}, {"rps": 160}, {"rps": 900})
        self.released({"rps": 100}, {"rps": 200}, {"rps": 150})
        result = self.bench("--quick", "--only", "from 16 threads", "--repetitions", "3", status=1)
        self.assertEqual(self.cells(result.stdout, "rate vs release")[3:],
                         ["0.800 (0.70–6.00)", ">= × 0.9", "FAIL"])
        self.assertEqual([line.split()[0] for line in self.lines("runs")][:6], ["bench_default", "old_default"] * 3)
        self.assertIn("1 targets are missed", result.stderr)

    def test_missing_release_is_noted_and_fails_nothing(self):
        self.program("bench_default")
        out = self.bench("--quick", "--only", "from 16 threads").stdout
        self.assertIn("medians of 7 repetitions", out)
        self.assertIn("note: not built: bench_default of the release", out)
        self.assertEqual(self.cells(out, "rate vs release")[-1], "not measured")

    def test_programs_run_without_pacing_where_a_namespace_is_allowed(self) -> None:
        setting = pathlib.Path("/proc/sys/net/ipv4/tcp_congestion_control")
        of_host = setting.read_text()
        self.program("bench_tcp")
        program = self.folder / "bin" / "bench_tcp"
        program.write_text(program.read_text().replace("\n", f"\ncat {setting} >>{self.folder}/seen\n", 1))
        output = self.bench("--only", "echo 512 B P=64, tcp", "--repetitions", "1").stdout
        allowed = subprocess.run(["unshare", "-n", "true"], capture_output=True, check=False).returncode == 0
        expected = "reno" if allowed else of_host.strip()
        self.assertEqual(set(self.lines("seen")), {expected})
        self.assertIn(f" {expected};", output)
        self.assertEqual("the host's congestion control" in output, not allowed)
        self.assertEqual(setting.read_text(), of_host)

    def test_system_calls_are_counted_outside_the_timed_rounds(self):
        self.program("bench_default", {"client_switches": 1000, "server_switches": 2000},
                     {"rps": 1, "client_system_calls": 4000, "server_system_calls": 5000})
        out = self.bench("--quick", "--only", "1 MiB P=4, grid$", "--repetitions", "1").stdout
        self.assertEqual(["--count-system-calls" in line for line in self.lines("runs")], [False, True])
        row = self.cells(out[out.index("system calls"):], "put 1 MiB")
        self.assertEqual((row[2], row[-2:]), ("1.00 k/s", ["9.00", "3.00"]))

    def test_peer_is_not_ahead_if_the_range_includes_1(self) -> None:
        self.program("bench_default")
        self.program("bench_zmq", {"rps": 2000}, {"rps": 500}, {"rps": 2000})
        page = self.page()
        self.bench("--quick", "--only", "64 KiB", "--repetitions", "3", "--markdown", str(page))
        self.assertIn("- ZeroMQ is ahead in no row.", page.read_text())

    def test_headline_page_says_where_a_peer_is_ahead(self):
        self.program("bench_default")
        self.program("bench_zmq", {"rps": 2000})
        self.program("bench_grpc", {"rps": 500})
        page = self.page()
        self.bench("--quick", "--only", "64 KiB|open loop 512 B 1k", "--repetitions", "1", "--markdown", str(page))
        text = page.read_text()
        self.assertRegex(text, r"begin -->\n\| load \| figure \| grid \| grid on I/O threads \| gRPC ")
        self.assertIn("- gRPC is ahead in no row.", text)
        self.assertIn("- ZeroMQ is ahead in these rows:\n  - 64 KiB string, 16 in flight: 2.00 times", text)
        for name in ("latency", "throughput"):
            self.assertTrue(xml.etree.ElementTree.parse(self.folder / f"page-{name}.svg").findall(".//{*}circle"))

    def test_publishing_judges_against_the_release_but_leaves_it_out_of_the_page(self) -> None:
        self.program("bench_default")
        self.released({})
        page = self.page()
        out = self.bench("--quick", "--only", "512 B P=1, .* TLS", "--repetitions", "1", "--markdown", str(page)).stdout
        self.assertEqual(["--duration 1s" in run for run in self.lines("runs")], [True, True])
        self.assertEqual(self.cells(out, "p50 vs release")[-1], "pass")
        self.assertIn("over TLS | p50", page.read_text())
        self.assertNotRegex(page.read_text(), "release|verdict|instructions")

    def test_short_rounds_are_published_with_a_warning(self) -> None:
        self.program("bench_tcp")
        for arguments, warns in ((["--duration", "999ms"], True), (["--smoke"], True), ([], False)):
            page = self.page()
            result = self.bench(*arguments, "--only", "512 B P=16, tcp", "--repetitions", "1", "--markdown", str(page))
            self.assertIn("| tcp |", page.read_text())
            self.assertEqual(["at least 1s" in text for text in (result.stderr, page.read_text())], [warns] * 2)
        self.assertNotIn("burst", self.bench("--list", "--markdown", str(page)).stdout)

    def test_server_cpu_is_judged_per_call(self) -> None:
        self.program("bench_default", {"server_cpu_s": 0.015, "requests": 2000})
        self.released({"server_cpu_s": 0.01})
        for load in ("1000 connections", "300/s"):
            out = self.bench("--quick", "--only", load, "--repetitions", "1", "--no-counts").stdout
            self.assertEqual(self.cells(out, "server CPU vs release")[3:], ["0.750", "<= × 1.1", "pass"])
        self.assertEqual(["--many-connections" in run for run in self.lines("runs")], [True, True, False, False])

    def test_tradeoffs_judge_the_costs_of_a_steady_rate(self) -> None:
        self.program("bench_default", {"server_cpu_s": 0.02, "p99_us": 110})
        self.released({"server_cpu_s": 0.01, "p99_us": 100})
        out = self.bench("--tradeoffs", "--only", "20k/s", "--repetitions", "1", status=1).stdout
        self.assertEqual(self.cells(out, "server CPU vs release")[-1], "FAIL")
        self.assertEqual(self.cells(out, "p99 vs release")[-1], "pass")

    def test_small_attachment_must_be_nearly_as_fast_as_a_string(self) -> None:
        self.program("bench_default", {"p50_us": 50}, {"p50_us": 65})
        out = self.bench("--quick", "--only", "4 KiB P=1,", "--repetitions", "1", "--no-counts", status=1).stdout
        self.assertEqual(self.cells(out, "vs a string")[3:], ["1.30", "<= × 1.2", "FAIL"])
        self.assertEqual(["--caller blocking" in run for run in self.lines("runs")], [True, True])

    def test_page_has_ranges_and_gains_and_readme_has_medians(self) -> None:
        self.program("bench_default", *({"rps": rps} for rps in (100, 150, 300, 750)))
        self.program("bench_grpc")
        readme, page = self.page().rename(self.folder / "README.md"), self.page()
        self.bench("--quick", "--only", "^list.*(grid|grid on I/O threads|grpc)$", "--repetitions", "2",
                   "--markdown", str(page), "--readme", str(readme))
        self.assertIn("| 200 (100–300) | 450 (150–750) | 1,000 | queue, Protobuf |", page.read_text())
        self.assertIn("I/O threads | 2.00 (1.50–2.50) |", page.read_text())
        self.assertIn("| 200 | 450 | 1,000 | queue, Protobuf |", readme.read_text())

    def test_readme_has_one_stream_and_the_page_has_all(self) -> None:
        self.program("bench_default")
        readme, page = self.page().rename(self.folder / "README.md"), self.page()
        self.bench("--quick", "--only", "items|reused", "--repetitions", "1",
                   "--markdown", str(page), "--readme", str(readme))
        rows = ("awaited stream of 200 B items from", "batched stream of 200 B items from", "items to", "reused values")
        self.assertEqual([row in readme.read_text() for row in rows], [True, False, False, False])
        self.assertEqual([row in page.read_text() for row in rows], [True] * 4)
        self.assertEqual(sum("--batched" in run for run in self.lines("runs")), 2)

    def test_python_is_held_against_grpcio_in_the_same_round(self) -> None:
        for server in ("bench_default", "bench_grpc"):
            self.program(server)
        self.program("bench_python", *({"client_cpu_s": cpu} for cpu in (0.02, 0.1, 0.06, 0.1)))
        page = self.page()
        out = self.bench("--python", "--only", "(blocking|awaited) call", "--repetitions", "1",
                         "--markdown", str(page), status=1).stdout
        verdicts = [line.split()[-1] for line in out.splitlines() if "CPU vs grpcio" in line]
        self.assertEqual(verdicts, ["pass", "FAIL"])
        self.assertIn("| a blocking call of 512 B | 20.0 | 100 | 0.200 |", page.read_text())

    def test_reused_listing_has_a_budget_for_the_clients_allocations(self) -> None:
        self.program("bench_default", {"client_allocations": 11_000, "server_allocations": 100_000})
        out = self.bench("--quick", "--only", "grid reused$", "--repetitions", "1", "--no-counts", status=1).stdout
        self.assertEqual(self.cells(out, "client's allocations")[3:], ["11.0", "<= 10", "FAIL"])
        self.assertIn("--reused", self.lines("runs")[0])

    def test_compilation_runs_once_with_the_command_of_the_build_tree(self) -> None:
        self.program("struct_bench")
        self.program("compiler")
        entry = {"file": "bench/micro/nested_structs.cc", "directory": str(self.folder),
                 "command": "bin/compiler -O2 -o nested.o"}
        (self.folder / "compile_commands.json").write_text(json.dumps([entry]))
        self.assertIn("compiler CPU s", self.bench("--quick", "--only", "nested").stdout)
        self.assertEqual(self.lines("runs"), ["compiler -O2 -o /dev/null -g0"])

    def test_p99_is_that_of_the_calls_of_all_rounds(self) -> None:
        self.program("bench_default", *({"small_tail_us": tail, "tail_us": tail}
                                        for tail in ("10:48 900:2", "10:48 800:2", "10:397 70:3")))
        self.released({"small_tail_us": "100:50"})
        out = self.bench("--quick", "--only", "beside", "--repetitions", "3", "--no-counts").stdout
        self.assertEqual(self.cells(out, "p99 vs release")[3:], ["0.700", "<= × 1.1", "pass"])
        self.assertEqual(self.cells(out, "grid beside")[5], "70.0")

    def test_small_calls_beside_puts_must_be_no_slower_than_with_the_release(self) -> None:
        self.program("bench_default", {"small_p99_us": 1500})
        self.released({"small_p99_us": 1000})
        out = self.bench("--quick", "--only", "beside", "--repetitions", "1", status=1).stdout
        self.assertEqual(self.cells(out, "p99 vs release")[3:], ["1.50", "<= × 1.1", "FAIL"])

    @unittest.skipIf(len(os.sched_getaffinity(0)) < 2, "needs two cores")
    def test_dispatch_by_two_threads_is_held_against_one(self) -> None:
        self.program("dispatch_bench", *({"benchmarks": [{"items_per_second": rate}]} for rate in (3e6, 4.2e6)))
        out = self.bench("--further", "--only", "dispatch", "--repetitions", "1", status=1).stdout
        self.assertEqual(self.cells(out, "threads: 2")[2], "4.20 M/s")
        self.assertEqual(self.cells(out, "vs one thread")[3:], ["1.40", ">= × 1.5", "FAIL"])

    def copy_of_the_manuals_page(self) -> pathlib.Path:
        page = self.folder / "performance.md"
        page.write_bytes((ROOT / PAGE).read_bytes())
        for name in ("latency", "throughput", "overload"):
            (self.folder / f"performance-{name}.svg").touch()
        return page

    def test_upload_beside_a_hung_server_is_held_against_a_difference(self) -> None:
        self.program("bench_grid_uploads", {"p50_us": 1e6}, {"p50_us": 4.5e6})
        only = "upload 256 MiB.*(streams|hangs)$"
        out = self.bench("--further", "--only", only, "--repetitions", "1", status=1).stdout
        self.assertEqual(self.cells(out, "seconds more")[3:], ["3.50", "<= 3", "FAIL"])

    def test_headline_run_keeps_the_further_results(self) -> None:
        self.program("bench_default")
        page = self.copy_of_the_manuals_page()
        before = page.read_text().split("<!-- bench: end -->")
        self.bench("--quick", "--only", "512 B P=1, grid TLS$", "--repetitions", "1", "--markdown", str(page))
        after = page.read_text().split("<!-- bench: end -->")
        self.assertNotEqual(after[0], before[0])
        self.assertEqual(after[1], before[1])
        self.assertTrue((self.folder / "performance-overload.svg").exists())

    def test_further_run_replaces_its_tables_and_keeps_the_headline_and_the_plots(self) -> None:
        for name in ("grid", "caf", "grid_topics_sends", "nats_topics_sends", "grid_hedges_sends"):
            self.program(f"bench_{name}")
        page = self.copy_of_the_manuals_page()
        headline = page.read_text().partition("<!-- further bench: begin -->")[0]
        self.bench("--further", "--only", "actor ask|publish|replicas", "--repetitions", "1", "--markdown", str(page))
        for row in ("256 | CAF | 1,000 | 10.0", "100 | NATS | 1,000", "hedged, one stalls | grid | 1,000 | 10.0"):
            self.assertIn(f"| {row} |", page.read_text())
        self.assertNotIn("## Results", page.read_text())
        self.assertTrue(page.read_text().startswith(headline))
        self.assertEqual(page.read_text().count("## The run"), 1)
        self.assertEqual(len(list(self.folder.glob("performance-*.svg"))), 3)

    def test_tls_is_held_against_plain_and_cipher_together(self):
        self.program("bench_grid", {"bytes_per_s": 3e9}, {"bytes_per_s": 1.5e9})
        self.program("connection_bench", {"bytes_per_second": 6e9})
        out = self.bench("--only", "echo 512 B P=256, grid io( TLS)?$|AES", "--repetitions", "1").stdout
        self.assertEqual(self.cells(out, "plus cipher")[3], "0.750")

    def test_target_of_latency_is_met_below_it(self):
        self.program("bench_default", {"p50_us": 50})
        self.released({"p50_us": 80})
        out = self.bench("--quick", "--only", "512 B P=1, .* TLS", "--repetitions", "1").stdout
        self.assertEqual(self.cells(out, "p50 vs release")[3:], ["0.625", "<= × 1.1", "pass"])

    def test_files(self):
        self.program("bench_tcp", {"rps": 5}, {"rps": 7})
        page = self.folder / "page.md"
        page.write_text("before\n<!-- bench: begin -->\nold\n<!-- bench: end -->\nbehind\n")
        self.bench("--only", "512 B P=64, tcp", "--repetitions", "2", "--markdown", str(page),
                   "--json", str(self.folder / "out.json"))
        text = page.read_text()
        self.assertRegex(text, r"^before\n<!-- bench: begin -->\n")
        self.assertRegex(text, r"\n<!-- bench: end -->\nbehind\n$")
        self.assertIn("| echo 512 B P=64 | tcp | 6.00 /s |", text)
        self.assertNotIn("old", text)
        self.assertNotIn(str(self.folder), text)
        out = json.loads((self.folder / "out.json").read_text())
        self.assertLessEqual({"cpu", "cores", "kernel", "compiler", "congestion_control", "date",
                              "load_average", "busy_cores"}, out["machine"].keys())
        (case,) = out["cases"]
        self.assertEqual([report["rps"] for report in case["repetitions"]], [5, 7])
        self.assertEqual(case["median"]["rps"], 6)
        self.assertGreater(len(out["targets"]), 10)

    def page(self):
        page = self.folder / "page.md"
        page.write_text("<!-- bench: begin -->\n<!-- bench: end -->\n")
        return page

    def overloaded(self, name, goodputs, after_burst=6000):
        """Reports for 0.5, 1, 2, 5 and 10 times the capacity, and for the time after the burst."""
        self.program(name, *({"rps": rps, "p99_us": 5000 if rps else None, "p99_all_us": 5000}
                             for rps in goodputs), {"p99_all_us": after_burst})

    def test_overload_is_plotted_and_judged(self):
        self.overloaded("bench_grid_overload", [800, 1600, 1520, 1500, 1400])
        self.overloaded("bench_grpc_overload", [800, 1600, 10, 0, 0])
        out = self.bench("--only", "overload", "--repetitions", "1", status=1).stdout
        judged = [re.split(r"  +", line)[3:] for line in out.splitlines() if "= × " in line]
        self.assertEqual(judged, [["0.950", ">= × 0.9", "pass"], ["0.875", ">= × 0.9", "FAIL"],
                                  ["1.20", "<= × 2", "pass"]])
        self.assertRegex(out, r"0.5 ×  grid \|#{25} {25}\| 800\n +grpc \|#{25} ")
        self.assertIn("no call succeeded", out)
        self.assertRegex(self.lines("runs")[-1], "--rate 800 .*--burst-rate 16000 .*--warm-up 3500ms")
        (self.folder / "runs").unlink()
        page = self.page()
        self.bench("--only", "overload", "--repetitions", "1", "--markdown", str(page), status=1)
        picture = xml.etree.ElementTree.parse(self.folder / "page-overload.svg")
        self.assertEqual(len(picture.findall(".//{*}circle")), 10 + 8)
        self.assertIn("](page-overload.svg)", page.read_text())
        self.assertNotIn("verdict", page.read_text())

    def test_calls_that_fail_after_the_burst_miss_the_target(self):
        self.overloaded("bench_grid_overload", [800, *[1600] * 4], after_burst=200_000)
        out = self.bench("--only", "overload", "--repetitions", "1", status=1).stdout
        self.assertEqual(self.cells(out, "vs no burst")[3:], ["40.0", "<= × 2", "FAIL"])

    def test_peak_needs_every_load(self):
        self.program("bench_grid_overload")
        out = self.bench("--only", "overload 10", "--repetitions", "1").stdout
        self.assertEqual(self.cells(out, "vs peak")[-1], "not measured")

    def test_another_bottleneck_than_the_disk_is_noted(self):
        self.program("bench_grpc_overload", {"on_schedule": 0.5, "server_cpu_s": 0.99})
        out = self.bench("--only", "overload 10", "--repetitions", "1").stdout
        self.assertIn("grpc: the client sent only 50% of its calls on time", out)
        self.assertIn("grpc: the server used all of its core", out)

    def test_release_alternates_with_this_tree(self):
        release = self.folder / "v1"
        release.mkdir()
        for name, rps in (("gridnode", 0), ("gridctl", 940)):
            self.program(f"old_{name}", {"rps": 1000})
            (self.folder / "bin" / f"old_{name}").rename(release / name)
            self.program(name, {"rps": rps})
        self.assertNotIn("gridnode", self.bench("--list").stdout)
        out = self.bench("--only", "gridnode worker", "--repetitions", "5", "--release", str(release)).stdout
        self.assertIn("0.940 × release", out)
        self.assertEqual([line.split()[0] for line in self.lines("runs")], ["gridctl", "old_gridctl"] * 5)
        self.assertIn("--handler 2 --subroute sub/route", self.lines("runs")[0])
        self.assertIn("0.0.1 (v1)", out)
        self.bench("--release", str(release), "--markdown", str(self.page()), status=2)

    def test_page_has_one_table_of_one_run(self):
        for name in ("bench_grid_overload", "bench_grid", "bench_zmq"):
            self.program(name)
        self.program("bench_grpc", text="not a program")
        page = self.page()
        self.bench("--only", "overload 1 ", "--repetitions", "1", "--markdown", str(page))
        self.assertIn("| overload 1 × capacity | grid |", page.read_text())
        self.bench("--only", "echo 512 B P=256, (grid io|zmq|grpc)$", "--repetitions", "1", "--markdown",
                   str(page), status=1)
        text = page.read_text()
        self.assertNotIn("overload", text)
        self.assertFalse((self.folder / "page-overload.svg").exists())
        self.assertEqual(text.count("\n| ---"), 1)
        for part in ("Command: `tools/bench --only 'echo", "| embedded, raw bytes, run_on=kIoThread |",
                     "| 1.00 × zmq |", "- failed: echo 512 B P=256, grpc"):
            self.assertIn(part, text)

    def test_time_limit_ends_the_run_after_a_whole_round(self):
        self.program("bench_tcp")
        out = self.bench("--only", "echo 512 B P=(1|64), tcp", "--time-limit", "1us").stdout
        self.assertEqual(len(self.lines("runs")), 2)
        self.assertIn("medians of 1 repetitions", out)

    def test_programs_that_are_not_there_are_noted(self):
        self.program("bench_tcp")
        out = self.bench("--only", "B P=64, (tcp|zmq)", "--repetitions", "1").stdout
        self.assertIn("note: not built: bench_zmq", out)
        (self.folder / "bin" / "bench_tcp").unlink()
        self.assertIn("nothing to run", self.bench("--only", "P=64, tcp", status=1).stderr)

    def test_smoke_is_short_and_judges_nothing(self):
        self.program("bench_grid", {"rps": 1})
        self.program("bench_tcp", {"rps": 1000})
        out = self.bench("--smoke", "--only", "oneway").stdout
        self.assertNotIn("FAIL", out)
        self.assertIn("--duration 100ms", self.lines("runs")[0])

    def test_bad_arguments(self):
        (self.folder / "plain.md").write_text("no marks")
        for arguments in (["--nonsense"], ["--repetitions", "0"], ["--duration", "soon"],
                          ["--only", "("], ["--cores", "0"], ["--cores", "0,0"],
                          ["--cores", "0,9999"], ["--quick", "--full"],
                          ["--release", str(self.folder)], ["--time-limit", "soon"],
                          ["--markdown", str(self.folder / "plain.md")],
                          ["--json", str(self.folder / "none" / "out.json")]):
            self.bench(*arguments, status=2)

    def test_picture(self):
        self.program("bench_tcp")
        picture = self.folder / "picture.png"
        out = self.bench("--only", "512 B P=(1|64), tcp", "--repetitions", "1", "--picture",
                         str(picture)).stdout
        if "no gnuplot" not in out:
            self.assertEqual(picture.read_bytes()[1:4], b"PNG")


class Documents(unittest.TestCase):
    """Command lines and options that the documents show are those of the program."""

    def help(self):
        return subprocess.run([sys.executable, str(BENCH), "--help"], capture_output=True,
                              text=True, check=True).stdout

    def commands(self):
        for name in ("README.md", "bench/README.md"):
            text = (ROOT / name).read_text(encoding="utf-8")
            for block in re.findall(r"```sh\n(.*?)```", text, re.DOTALL):
                for line in block.splitlines():
                    if line.startswith("tools/bench"):
                        yield name, shlex.split(line, comments=True)

    def test_command_lines_are_understood(self):
        shown = list(self.commands())
        self.assertEqual({name for name, _ in shown}, {"README.md", "bench/README.md"})
        for _, command in shown:
            result = subprocess.run([sys.executable, str(BENCH), *command[1:], "--list"], cwd=ROOT,
                                    capture_output=True, text=True, check=False)
            self.assertEqual(result.returncode, 0, f"{command}: {result.stderr}")
            self.assertNotEqual(result.stdout, "", command)

    def test_options(self):
        text = (ROOT / "bench/README.md").read_text(encoding="utf-8")
        shown = {option for _, command in self.commands() for option in command[1:]
                 if option.startswith("--")}
        section = text[text.index("## Options"):text.index("## The further rows")]
        named = shown | set(re.findall(r"`(--[a-z-]+)", section))
        self.assertEqual(named, set(re.findall(r"--[a-z][a-z-]+", self.help())) - {"--help"})


if __name__ == "__main__":
    os.environ["PYTHONDONTWRITEBYTECODE"] = "1"
    unittest.main()
