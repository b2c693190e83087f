#!/usr/bin/env python3
"""The checker of tools/soak --real finds each kind of violation, and accepts what is allowed."""

import importlib
import pathlib
import sys
import unittest

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tools/dev/soak_real"))
history = importlib.import_module("history")


def lost(final, *increments):
    return history.lost_writes([history.Increment("c", *one) for one in increments], {"c": final})


class HistoryTest(unittest.TestCase):
    def test_concurrent_increments_may_return_in_any_order(self):
        self.assertEqual(lost(5, (1, 4, 1), (2, 3, 2), (5, 6, 4)), [])

    def test_lost_writes(self):
        self.assertEqual(lost(1, (1, 2, 1), (3, 4, 1)), ["c: two increments returned 1"])
        self.assertEqual(lost(2, (1, 2, 2), (3, 4, 1)), ["c: a smaller value was returned after 2"])
        self.assertEqual(lost(1, (1, 2, 2)), ["c: ends at 1, after 2 was acknowledged"])

    def test_double_holders(self):
        self.assertEqual(history.double_holders([(1, "c", 7), (2, "c", 8), (3, "d", 7)]), [])
        self.assertEqual(history.double_holders([(3, "c", 7), (2, "c", 8)]),
                         ["c: epoch 7 was valid at 3.000, after epoch 8"])

    def test_innocent_kills(self):
        cut = [history.Disturbance(frozenset({1}), 10, 20)]
        self.assertEqual(history.innocent_kills([(1, 15), (2, 15), (1, 21)], cut),
                         ["host 2 lost an actor at 15.000", "host 1 lost an actor at 21.000"])


if __name__ == "__main__":
    unittest.main()
