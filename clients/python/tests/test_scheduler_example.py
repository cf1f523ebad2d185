"""Runs the APScheduler example of jobs-in-applications.md on two replicas."""

import signal
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

from holdfast_lock import Client

from .harness import BINARY, SOURCE, Server, eventually, needs
from .test_frameworks import example


@needs("apscheduler")
class SchedulerExampleTest(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.log = self.directory / "log"
        self.server = Server("--expect-jobs", "report/=3s")  # stores on disk
        self.addCleanup(self.server.remove)
        self.locks = Client(self.server.url)

    def start_replica(self, work, grace):
        """Runs the example every second instead of every hour. `work` is the
        duration of a run, and `grace` is its time to finish at shutdown."""
        code = example("apscheduler")
        for shown, used in (
            ('"cron", minute=0', '"cron", second="*"'),
            ("replace(minute=0, second=0, ", "replace("),
            ("sleep(2)", f"sleep({work})"),
            ("busy.acquire(), 5", f"busy.acquire(), {grace}"),
        ):
            self.assertIn(shown, code)
            code = code.replace(shown, used)
        # Line buffering keeps the replicas' lines from mixing.
        setup = "import sys; sys.stdout.reconfigure(line_buffering=True)\n"
        with self.log.open("a") as log:
            replica = subprocess.Popen(
                [sys.executable, "-c", setup + code],
                cwd=self.directory,
                env={
                    "HOLDFAST_SERVER": self.server.url,
                    "PYTHONPATH": str(SOURCE),
                    "PYTHONDONTWRITEBYTECODE": "1",
                },
                stdout=log,
                stderr=subprocess.DEVNULL,
            )
        self.addCleanup(replica.wait)
        self.addCleanup(replica.kill)
        return replica

    def stop(self, replica, number):
        replica.send_signal(number)
        self.assertEqual(replica.wait(60), 0)

    def lines(self):
        return self.log.read_text().splitlines()

    def await_start(self):
        """Waits until another run has started."""
        before = self.log.read_text().count("started")
        eventually(lambda: self.log.read_text().count("started") > before, 60)

    def await_waiter(self):
        eventually(lambda: self.locks.get("report/running").waiters, 60)

    def check_jobs(self):
        return subprocess.run(
            [BINARY, "jobs", "--check", "--server", self.server.url],
            cwd=self.directory,
            capture_output=True,
            text=True,
        ).stdout

    def test_each_time_runs_once_through_restarts(self):
        first = self.start_replica(work=0.4, grace=60)
        self.await_start()
        second = self.start_replica(work=0.4, grace=60)
        self.await_waiter()
        self.stop(first, signal.SIGTERM)
        first = self.start_replica(work=0.4, grace=60)
        self.await_waiter()
        self.server.kill()
        self.server.start()
        self.await_start()
        self.await_waiter()
        self.stop(first, signal.SIGTERM)
        self.await_start()
        self.stop(second, signal.SIGINT)

        times = dict.fromkeys(line.split()[1] for line in self.lines())
        self.assertEqual(
            self.lines(),
            [f"{step} {t}" for t in times for step in ("started", "finished")],
        )
        self.assertFalse(self.locks.check("report/running"))
        eventually(lambda: "late" in self.check_jobs(), 60)

    def test_long_run_holds_back_others_until_it_is_cancelled(self):
        first = self.start_replica(work=3600, grace=0.1)
        self.await_start()
        second = self.start_replica(work=3600, grace=0.1)
        self.await_waiter()
        time.sleep(2)  # lets further scheduled times pass
        self.assertEqual(len(self.locks.get("report/running").waiters), 1)
        self.assertEqual(len(self.lines()), 1, self.lines())

        self.stop(first, signal.SIGINT)
        eventually(lambda: len(self.lines()) == 2, 60)
        self.stop(second, signal.SIGTERM)
        keys = [f"report/{line.split()[1]}" for line in self.lines()]
        for key in "report/running", *keys, *(f"{k}/done" for k in keys):
            self.assertFalse(self.locks.check(key), key)
