"""Tests how sweep.py counts the cells during which the checker stalls."""

import contextlib
import io
import unittest
from collections import Counter
from unittest import mock

import sweep
from sweep_cells import FIXED
from sweep_trial import Outcome

CALM, STALLED = 0, 1  # the start times of two attempts


class StallTest(unittest.TestCase):
    def setUp(self):
        self.output = io.StringIO()
        self.enterContext(contextlib.redirect_stdout(self.output))

    def columns(self, *attempts):
        setup = mock.Mock()
        setup.meter.lag = lambda began, _: 0.5 if began == STALLED else 0
        with mock.patch.object(sweep, "run_cell", side_effect=attempts):
            return sweep.Sweep(setup, rate=1000, verbose=False).run(FIXED[0])

    def test_cell_is_stalled_only_if_both_attempts_stall(self):
        calm, stalled = Outcome(began=CALM), Outcome(began=STALLED)
        self.assertEqual(self.columns(calm), {"cells"})
        self.assertEqual(self.columns(stalled, calm), {"cells", "void"})
        self.assertEqual(
            self.columns(stalled, stalled), {"cells", "void", "stalled"}
        )

    def test_stalled_cell_that_breaks_a_rule_fails(self):
        broken = Outcome(["told late"], began=STALLED)
        self.assertEqual(
            self.columns(broken, broken), {"cells", "void", "failed"}
        )

    def passes(self, allow_stalls=False, **columns):
        counts = {"go": Counter(cells=50, **columns), "run": Counter(cells=50)}
        return sweep.summarize(counts, allow_stalls)

    def test_stalled_cells_do_not_count_as_passed(self):
        self.passes(failed=1, stalled=2)
        self.assertIn("97 passed, 1 failed, 2 stalled", self.output.getvalue())

    def test_sweep_fails_if_over_5_percent_of_all_cells_are_stalled(self):
        self.assertTrue(self.passes(stalled=5))
        self.assertFalse(self.passes(stalled=6))

    def test_allowing_stalls_allows_no_failure(self):
        self.assertTrue(self.passes(allow_stalls=True, stalled=50))
        self.assertFalse(self.passes(allow_stalls=True, stalled=49, failed=1))
