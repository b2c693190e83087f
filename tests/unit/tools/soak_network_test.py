#!/usr/bin/env python3
"""The workloads of tools/soak --network are repeatable and bounded, and its rule finds harm."""

import importlib
import pathlib
import sys
import unittest

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tools/dev/soak_network"))
rule = importlib.import_module("rule")
workloads = importlib.import_module("workloads")

DRAWN = [workloads.draw(seed) for seed in range(1, 301)]
CLASSES = [calls for workload in DRAWN for calls in workload.classes]


def span(items, field):
    values = [getattr(item, field) for item in items]
    return min(values), max(values)


def results(*successes):
    return [{"OK": count, "UNAVAILABLE": 1000 - count} for count in successes]


class GeneratorTest(unittest.TestCase):
    def test_the_seed_determines_the_workload(self):
        self.assertEqual([workloads.draw(workload.seed) for workload in DRAWN], DRAWN)
        self.assertGreater(len({(workload.network, workload.classes) for workload in DRAWN}), 0.95 * len(DRAWN))

    def test_values_span_their_ranges(self):
        links = [workload.network for workload in DRAWN if workload.network.kind == "link"]
        self.assertEqual(span(links, "mbit"), (20, 400))
        self.assertEqual(span(links, "round_trip"), (0.001, 0.2))
        self.assertEqual(span(DRAWN, "peers"), (1, 32))
        self.assertEqual(span(CLASSES, "size"), (100, 32 << 20))
        self.assertEqual(span(CLASSES, "timeout"), (0.5, 60))

    def test_every_kind_of_call_has_every_direction_and_pattern(self):
        self.assertEqual(len({(calls.kind, calls.direction, calls.pattern) for calls in CLASSES}), 3 * 2 * 4)

    def test_load_is_bounded(self):
        for workload in DRAWN:
            for calls in workload.classes:
                self.assertLessEqual(calls.end, 6)
                self.assertLessEqual(calls.peers, workload.peers)
                self.assertLessEqual(calls.bytes_at_once() / calls.period, 2 * workload.network.rate(calls.peers))

    def test_peers_make_the_calls_in_turn(self):
        calls = workloads.CallClass("call", "get", 100, "steady", peers=2, width=1, start=1, end=2, period=0.5)
        self.assertEqual(list(calls.jobs()),
                         ["0 call 0 100 1 0 0 60000 1000 0 500", "1 call 0 100 1 0 0 60000 1500 0 500"])


class RuleTest(unittest.TestCase):
    def test_a_class_is_judged_from_99_percent(self):
        self.assertEqual(rule.misses(results(990, 989), [results(0, 0)]), {0})

    def test_a_class_misses_below_98_percent(self):
        self.assertEqual(rule.misses(results(1000, 1000), [results(980, 979)]), {1})

    def test_a_miss_must_repeat_in_the_same_class(self):
        self.assertEqual(rule.misses(results(1000, 1000, 1000), [results(0, 1000, 0), results(1000, 0, 0)]), {2})

    def test_one_lucky_run_of_the_reference_is_outweighed(self):
        self.assertEqual(rule.judged(rule.total([results(1000, 1000), results(900, 985)])), {1})

    def test_a_class_without_calls_does_not_succeed(self):
        self.assertEqual(rule.misses([{}, {"OK": 1}], [[{}, {}]]), {1})


if __name__ == "__main__":
    unittest.main()
