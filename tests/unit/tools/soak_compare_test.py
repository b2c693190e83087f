#!/usr/bin/env python3
"""The plans of tools/soak --compare are repeatable and varied, and its rule finds a broken library."""

import contextlib
import dataclasses
import importlib
import io
import json
import pathlib
import sys
import unittest
from unittest import mock

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tools/dev/soak_compare"))
main = importlib.import_module("main")
placement = importlib.import_module("placement")
plans = importlib.import_module("plans")
rule = importlib.import_module("rule")

PLANS = [plans.draw(seed, patterns=True) for seed in range(1, main.SEEDS + 1)]
FLOWS = [flow for plan in PLANS for flow in plan.flows]
WORKLOADS = [placement.draw(plan.seed, number) for plan in PLANS for number in range(main.WORKLOADS_PER_SEED)]
MS = 1000


def run(total=1000, failed=0, lost=0, repeated=0, slow=0, latency=10 * MS, heap=100 << 20, premature=0):
    """`slow` operations take 10 s."""
    def latencies(count):
        return [latency] * (count - slow) + [10_000 * MS] * slow

    return rule.Run(heap, {"flow": rule.Tally(total, total, latencies(total - failed - premature),
                                              dict(enumerate(latencies(total - lost))), repeated, {}, premature)})


def outage(kept, end):
    """Message N is sent at N ms. Those in `kept` arrive at `end` ms, and the others are lost."""
    return rule.Run(0, {"flow": rule.Tally(1000, 1000, [], {number: (end - number) * MS for number in kept}, 0, {})})


def worse(tested, reference):
    return [finding.measure for finding in rule.findings([tested], [reference])]


class PlanTest(unittest.TestCase):
    def test_the_seed_determines_the_plan(self):
        self.assertEqual([plans.draw(plan.seed, patterns=True) for plan in PLANS], PLANS)

    def test_a_default_run_has_each_fault_at_the_leader_and_at_another_member(self):
        self.assertEqual({(fault.kind, fault.node == 0) for plan in PLANS for fault in plan.faults},
                         {(kind, leader) for kind in plans.FAULTS for leader in (True, False)})
        self.assertEqual({len(plan.faults) for plan in PLANS}, {1, 2})

    def test_a_default_run_has_each_kind_of_traffic_from_members_and_clients(self):
        self.assertEqual(len({(flow.kind, flow.sender < plan.members) for plan in PLANS for flow in plan.flows}), 7 * 2)
        self.assertEqual(len({(flow.kind, flow.rhythm) for flow in FLOWS if flow.kind != "upload"}), 6 * 3)
        topics = [flow for flow in FLOWS if flow.kind in plans.TOPIC_KINDS]
        self.assertGreater(max(flow.count for flow in topics), 2000)
        self.assertGreater(max(flow.size for flow in topics), 256 << 10)

    def test_only_the_subscriptions_change_without_patterns(self):
        for plan in PLANS:
            flows = tuple(dataclasses.replace(flow, kind="self-subscribed topic") if flow.kind == "pattern" else flow
                          for flow in plan.flows)
            self.assertEqual(plans.draw(plan.seed, patterns=False), dataclasses.replace(plan, flows=flows))

    def test_a_node_that_does_not_run_gets_no_step(self):
        for plan in PLANS:
            steps, halted = plan.steps(), set()
            self.assertEqual([time for time, _ in steps], sorted(time for time, _ in steps))
            for _, text in steps:
                verb, node = text.split(maxsplit=2)[:2]
                self.assertEqual(node in halted, verb in ("restart", "resume"), plan)
                if verb in ("crash", "stop", "suspend", "restart", "resume"):
                    halted ^= {node}

    def test_downloads_fill_the_other_direction_of_a_topic_for_most_of_its_messages(self):
        for plan in (plans.draw_crossing(plan.seed) for plan in PLANS):
            download, *topics = plan.flows
            self.assertIn(f"download {download.sender} flow0 ", dict(download.steps())[download.rounds[0]])
            end = download.rounds[0] + download.count * download.size / (plan.mbit * 125)
            for topic in topics:
                self.assertEqual((topic.sender, topic.receivers), (download.sender, download.receivers))
                self.assertGreater(sum(download.rounds[0] < time < end for time in topic.rounds), len(topic.rounds) / 2)


class PlacementTest(unittest.TestCase):
    def worse(self, tested, reference, **workload):
        """The arguments are the fields in which the runs and the workload differ from healthy downloads."""
        def streams(failed=0, seconds=1.0, counts=(9, 9, 9)):
            return placement.Run(1000, failed, seconds, placement.PERIODS * [counts])

        drawn = dataclasses.replace(WORKLOADS[0], **{"style": "download", "replicas": 3, "faults": ()} | workload)
        return [found.measure for found in placement.findings(drawn, [streams(**tested)], [streams(**reference)])]

    def test_the_seed_determines_the_jobs(self):
        for workload in WORKLOADS[:10]:
            self.assertEqual(list(placement.draw(workload.seed, workload.number).lines()), list(workload.lines()))

    def test_a_default_run_has_each_style_with_each_routing_and_fault(self):
        self.assertEqual(len({(one.style, one.routing, one.view > 0) for one in WORKLOADS}), 3 * 3 * 2)
        self.assertEqual(len({(one.style, fault.kind) for one in WORKLOADS for fault in one.faults}), 3 * 10)

    def test_each_measure_has_a_margin(self):
        self.assertEqual(self.worse({"failed": 149}, {"failed": 100}), [])
        self.assertEqual(self.worse({"failed": 151}, {"failed": 100}), ["failures"])
        self.assertEqual(self.worse({"seconds": 1.29, "counts": (11, 8, 8)}, {}), [])
        self.assertEqual(self.worse({"seconds": 1.31, "counts": (13, 7, 7)}, {}), ["mean time", "balance"])

    def test_fewer_failures_may_cost_time_and_balance(self):
        self.assertEqual(self.worse({"seconds": 2, "counts": (27, 0, 0)}, {"failed": 100}), [])

    def test_only_healthy_replicas_must_be_even(self):
        for kind, findings in ("hang", []), ("cut", ["balance"]):
            faults = (placement.Fault(kind, (0,), 0, 1, 0, 14),)
            self.assertEqual(self.worse({"counts": (0, 14, 13)}, {}, faults=faults), findings)


class RuleTest(unittest.TestCase):
    def test_equal_and_better_results_pass(self):
        bad = run(failed=500, lost=500, repeated=500, slow=100, latency=900 * MS, heap=1 << 30)
        self.assertEqual(worse(bad, bad), [])
        self.assertEqual(worse(run(), bad), [])

    def test_each_count_has_a_margin(self):
        for field, measure in ("failed", "failures"), ("lost", "lost messages"), ("repeated", "repeated messages"):
            self.assertEqual(worse(run(**{field: 10}), run()), [])
            self.assertEqual(worse(run(**{field: 11}), run()), [measure])
            self.assertEqual(worse(run(**{field: 260}), run(**{field: 200})), [])
            self.assertEqual(worse(run(**{field: 261}), run(**{field: 200})), [measure])

    def test_premature_oks_in_place_of_errors_are_worse_but_not_the_reverse(self):
        self.assertEqual(worse(run(premature=100), run(failed=100)), ["premature OKs"])
        self.assertEqual(worse(run(failed=100), run(premature=100)), [])

    def test_a_total_failure_counts_although_the_reference_mostly_fails(self):
        self.assertEqual(worse(run(failed=1000), run(failed=950)), ["failures"])

    def test_one_operation_counts_in_a_small_class(self):
        self.assertEqual(worse(run(total=4, failed=1), run(total=4)), ["failures"])
        self.assertEqual(len(worse(run(total=4, slow=1), run(total=4))), 2)

    def test_latency_may_be_half_as_high_again_plus_5_ms(self):
        self.assertEqual(worse(run(latency=20 * MS), run()), [])
        self.assertEqual(worse(run(latency=21 * MS), run()), ["latency of completion", "latency of arrival"])

    def test_a_few_more_slow_operations_pass(self):
        self.assertEqual(worse(run(slow=120), run(slow=100)), [])
        self.assertEqual(len(worse(run(slow=121), run(slow=100))), 2)

    def test_a_late_success_is_no_worse_than_a_failure(self):
        self.assertEqual(worse(run(slow=300), run(failed=300, lost=300)), [])

    def test_losing_other_messages_is_no_delay_but_delivering_the_same_ones_later_is(self):
        reference = outage(range(300, 1000), end=1000)
        self.assertEqual(worse(outage(range(700), end=1000), reference), [])
        self.assertEqual(worse(outage(range(700), end=1300), reference), ["latency of arrival"])
        self.assertEqual(worse(outage(range(300), end=1000), reference), ["lost messages"])

    def test_the_heap_may_be_half_as_large_again_plus_16_mib(self):
        self.assertEqual(worse(run(heap=166 << 20), run()), [])
        self.assertEqual(worse(run(heap=167 << 20), run()), ["peak heap"])

    def test_the_best_run_is_compared_with_the_worst_of_the_reference(self):
        bad = run(failed=100, lost=100, repeated=100, latency=900 * MS, heap=1 << 30)
        self.assertEqual(len(rule.findings([bad, bad], [run(), run()])), 6)
        self.assertEqual(rule.findings([bad, run()], [run(), run()]), [])
        self.assertEqual(rule.findings([bad, bad], [run(), bad]), [])


class CommandTest(unittest.TestCase):
    def setUp(self):
        self.build = self.enterContext(mock.patch("builds.build_commit"))
        self.enterContext(mock.patch("main.has_patterns", return_value=True))
        self.enterContext(mock.patch("placement.Workload.lines", lambda workload: [str(workload.number)]))
        self.enterContext(mock.patch("sys.argv", "soak --compare --library next --seed 7 --seeds 1".split()))
        self.out = self.enterContext(contextlib.redirect_stdout(io.StringIO()))

    def compare(self, tested, reference, worse_streams=0, streams_crash=False):
        """Returns the exit status. The arguments are the successes of each expected run, or None for a crash."""
        inputs = {"tested": [], "reference": []}

        def execute(program, arguments, steps):
            if arguments[0] == "streams":
                fails = program.name == "tested" and int(steps) < worse_streams
                if fails and streams_crash:
                    raise main.Crash("the run ended with status -6")
                return json.dumps({"jobs": 100, "failed": 100 * fails, "mean_seconds": 1, "open": 2 * [8 * [0]]})
            if " download " in steps:
                return json.dumps({"peak_heap": 1, "classes": {}})
            inputs[program.name].append((*arguments, steps))
            successes = (tested if program.name == "tested" else reference).pop(0)
            if successes is None:
                raise main.Crash("the run ended with status -6")
            return json.dumps({"peak_heap": 1, "classes": {"flow0": {
                "begun": 100, "completed": successes * [[1, 9]] + (100 - successes) * [[0, 0]],
                "arrived": dict.fromkeys(range(successes), 1),
                "repeated": 0, "errors": {}}}})

        with mock.patch("main.execute", execute):
            status = main.main()
        self.assertEqual(tested + reference, [])
        self.assertEqual(inputs["tested"][:len(inputs["reference"])], inputs["reference"])
        self.assertEqual(len(set(inputs["tested"])), len(inputs["tested"]))
        return status

    def test_an_equal_library_passes_after_one_run(self):
        self.assertEqual(self.compare([100], [100]), 0)
        self.assertEqual([call.args[1] for call in self.build.call_args_list], [main.release.COMMIT, "next"])

    def test_a_broken_library_fails_and_the_command_repeats_its_seed(self):
        self.assertEqual(self.compare(main.RUNS * [0], main.RUNS * [100]), 1)
        self.assertIn("WORSE failures: 100 of 100, against 0", self.out.getvalue())
        self.assertIn("WORSE premature OKs: 100 of 100, against 0", self.out.getvalue())
        self.assertIn(f"tools/soak --compare {main.release.COMMIT} --library next --seed 7 --seeds 1",
                      self.out.getvalue())

    def test_a_difference_must_repeat(self):
        self.assertEqual(self.compare([0, 0, 100], [100, 100, 100]), 0)

    def test_a_slightly_bad_run_of_the_reference_excuses_no_total_failure(self):
        self.assertEqual(self.compare(main.RUNS * [0], (main.RUNS - 1) * [100] + [70]), 1)

    def test_a_crash_fails_at_once(self):
        self.assertEqual(self.compare([None], []), 1)

    def test_one_in_a_hundred_workloads_of_streams_may_be_worse_but_none_may_crash(self):
        with mock.patch("main.WORKLOADS_PER_SEED", 100):
            self.assertEqual(self.compare([100], [100], worse_streams=1), 0)
            self.assertIn("1 of 100 workloads of a group's streams are clearly worse", self.out.getvalue())
            self.assertEqual(self.compare([100], [100], worse_streams=2), 1)
            self.assertEqual(self.compare([100], [100], worse_streams=1, streams_crash=True), 1)

    def test_a_comparison_without_a_working_reference_does_not_pass(self):
        with mock.patch("plans.draw_crossing", return_value=PLANS[0]):
            self.assertEqual(self.compare([100, 100], [None, None]), 2)


if __name__ == "__main__":
    unittest.main()
