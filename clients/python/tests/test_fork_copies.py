"""A greenlet that a fork has copied must neither continue its parent's work
nor run its parent's cleanup."""

import os
import subprocess
import sys
import unittest

from .harness import SOURCE, TestCase, needs


@unittest.skipUnless(hasattr(os, "fork"), "this system cannot fork")
@needs("gevent")
class CopiedGreenletTest(TestCase):
    def run_program(self, shape, watch, fork):
        """Returns the lines that copies.py prints."""
        result = subprocess.run(
            [sys.executable, "-W", "ignore", SOURCE / "tests/copies.py"]
            + ["gevent", shape, watch, fork, self.server.url],
            env={**os.environ, "PYTHONPATH": SOURCE},
            capture_output=True,
            text=True,
            timeout=90,
        )
        return (result.stdout + result.stderr).splitlines()

    def test_copy_pauses_and_child_exits(self):
        for case in [
            ("watcher", "wait", "fork"),
            ("watcher", "is_set", "multiprocessing"),
            ("unstarted", "poll", "multiprocessing"),
            ("holder", "poll", "fork"),
            ("leader", "poll", "fork"),
            ("delegate", "is_set", "fork"),
            ("waiter", "hold", "fork"),
            ("waiter", "lock", "multiprocessing"),
            ("main", "poll", "multiprocessing"),
        ]:
            with self.subTest(case):
                self.assertEqual(self.run_program(*case), ["0"])

    def test_block_that_forks_can_join_its_watcher(self):
        lines = self.run_program("joined", "poll", "fork")
        self.assertIn(lines, (["0"], ["worked", "0"]))

    def test_copy_releases_a_lock_of_its_own(self):
        self.assertEqual(self.run_program("nested", "is_set", "fork"), ["0"])
