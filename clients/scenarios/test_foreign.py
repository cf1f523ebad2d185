"""Tests how foreign.py judges the time at which a client reports a loss."""

import contextlib
import os
import sys
import unittest
from unittest import mock

import foreign_trial
from foreign_gateway import Upstream
from foreign_rows import ROWS
from sweep_owners import Program
from sweep_servers import Deployment

# This driver never renews its lock. With a TTL of a minute, it reports the
# loss immediately. With a shorter TTL, it waits until the lock has expired.
DRIVER = """
import sys, time
from holdfast_lock import Client

locks = Client()
for line in sys.stdin:
    name, verb, *words = line.split()
    if verb == "hold":
        key, ttl = words[0], int(words[1].removeprefix("exp=")) / 1000
        version = locks.lock(key, exp=ttl).version
        print(f"{name}/tokens {key}@{version}\\n{name} held", flush=True)
        while ttl < 60 and locks.check(key):
            time.sleep(0.1)
        time.sleep(0.1)
        print(f"{name}/work interrupted\\n{name} lost", flush=True)
"""


class LateLossTest(unittest.TestCase):
    def check_renewal(self, ttls, lag):
        """Returns the violation, if any, while every period has this lag."""
        stack = self.enterContext(contextlib.ExitStack())
        deployment = stack.enter_context(Deployment("memory", redis_port=0))
        (server,) = deployment.servers
        command = [sys.executable, "-c", DRIVER]
        program = Program(command, server.url, {}, sys.stderr)
        stack.callback(program.process.stdout.close)
        stack.callback(program.end)
        upstream = Upstream(server.port, "", ("", ""), ("", ""))
        meter = mock.Mock(lag=lambda began, ended: lag)
        setup = foreign_trial.Setup({}, {}, deployment, upstream, meter)
        trial = foreign_trial.Trial(ROWS[0], setup, program, os.devnull, stack)
        with mock.patch.object(foreign_trial, "_TTLS", ttls):
            return trial.attempt(trial.renewal)

    def test_late_report_fails(self):
        violation = self.check_renewal(ttls=(1, 60), lag=0)
        self.assertIn("told late: renewal-1 ", violation)

    def test_late_report_during_a_stall_is_checked_with_a_longer_ttl(self):
        self.assertEqual(self.check_renewal(ttls=(1, 60), lag=0.5), "")

    def test_late_report_with_the_longest_ttl_fails_despite_a_stall(self):
        violation = self.check_renewal(ttls=(1, 2), lag=0.5)
        self.assertIn("told late: renewal-2 ", violation)
