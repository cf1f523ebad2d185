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
    library = "gevent"

    def run_program(self, shape, watch, fork):
        """Returns the lines that copies.py prints."""
        result = subprocess.run(
            # The shell reaps the program while a daemon keeps the pipes open.
            ["sh", "-c", '"$@"; true', "sh"]
            + [sys.executable, "-W", "ignore", SOURCE / "tests/copies.py"]
            + [self.library, shape, watch, fork, self.server.url],
            env={**os.environ, "PYTHONPATH": SOURCE},
            capture_output=True,
            text=True,
            timeout=90,
        )
        lines = (result.stdout + result.stderr).splitlines()
        # On Python 3.14, eventlet logs this before the client is imported.
        return [line for line in lines if "were not greened" not in line]

    def test_copy_pauses_and_child_exits(self):
        for case in [
            ("watcher", "wait", "fork"),
            ("watcher", "is_set", "multiprocessing"),
            ("unstarted", "poll", "multiprocessing"),
            ("holder", "poll", "fork"),
            ("leader", "poll", "fork"),
            ("delegate", "is_set", "fork"),
            ("main", "poll", "multiprocessing"),
        ]:
            with self.subTest(case):
                self.assertEqual(self.run_program(*case), ["0"])

    def test_copied_request_fails_and_frees_its_mutex(self):
        for case in ("hold", "fork"), ("lock", "multiprocessing"):
            with self.subTest(case):
                lines = self.run_program("waiter", *case)
                self.assertEqual(lines, ["lost", "0"])

    def test_copy_unwinds_when_the_parent_leaves_the_block(self):
        lines = self.run_program("finishing", "poll", "fork")
        self.assertEqual(lines, ["cleaned up", "lost", "0"])

    def test_copy_continues_in_a_daemon(self):
        lines = self.run_program("daemon", "poll", "fork")
        self.assertEqual(lines, ["saw a loss", "cleaned up", "lost"])

    def test_block_that_forks_can_join_its_watcher(self):
        lines = self.run_program("joined", "poll", "fork")
        self.assertIn(lines, (["0"], ["worked", "0"]))

    def test_copy_releases_a_lock_of_its_own(self):
        self.assertEqual(self.run_program("nested", "is_set", "fork"), ["0"])


@needs("eventlet")
class CopiedEventletTest(CopiedGreenletTest):
    library = "eventlet"

    def test_fork_without_a_lock_does_not_scan_the_heap(self):
        program = """
import eventlet, os, sys
from holdfast_lock import Client
with Client(sys.argv[1]).hold("before-the-fork", exp=600):
    pass
events = set()
sys.addaudithook(lambda event, _: events.add(event))
if os.fork() == 0:
    print("gc.get_objects" in events, flush=True)
    os._exit(0)
os.wait()
"""
        output = subprocess.check_output(
            [sys.executable, "-W", "ignore", "-c", program, self.server.url],
            env={**os.environ, "PYTHONPATH": SOURCE},
            text=True,
            timeout=90,
        )
        self.assertEqual(output, "False\n")
