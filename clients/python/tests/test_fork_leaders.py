"""A child that keeps running with a copied leader logs one error."""

import os
import subprocess
import sys
import unittest

from .harness import SOURCE, TestCase, needs


@unittest.skipUnless(hasattr(os, "fork"), "this system cannot fork")
@needs("gevent")
@needs("eventlet")
class CopiedLeaderTest(TestCase):
    def messages(self, library, child):
        """Returns the lines that leaders.py logs."""
        result = subprocess.run(
            [sys.executable, "-W", "ignore", SOURCE / "tests/leaders.py"]
            + [library, child, self.server.url],
            env={**os.environ, "PYTHONPATH": SOURCE},
            capture_output=True,
            text=True,
            timeout=90,
        )
        lines = result.stdout.splitlines()
        self.assertIn("finished", lines, result.stderr)
        return [line for line in lines if line != "finished"]

    def test_running_child_logs_one_error_with_the_remedy(self):
        def check(_, library, child):
            messages = self.messages(library, child)
            self.assertEqual(len(messages), 1, messages)
            key = f"leaders/{library}/{child}"
            self.assertRegex(messages[0], f'^ERROR .*"{key}"')
            self.assertIn("post_worker_init", messages[0])

        self.do_at_once(check, cases("worker", "daemon"))

    def test_other_children_stay_quiet(self):
        def check(_, library, child):
            self.assertEqual(self.messages(library, child), [])

        quiet = cases("program", "computation", "of the leader")
        self.do_at_once(check, [*quiet, ("threads", "threads", "worker")])


def cases(*children):
    return [
        (f"{library}, {child}", library, child)
        for library in ("gevent", "eventlet")
        for child in children
    ]
