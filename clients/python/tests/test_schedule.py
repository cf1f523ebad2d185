"""What only Python's `schedule` does. clients/scenarios tests the guarantees
that all clients share."""

import asyncio
import functools
import os
import socket
import subprocess
import sys
import threading
import time

from holdfast_lock import AsyncClient, Client, Error

from .harness import SOURCE, TestCase, eventually, eventually_async, needs
from .schedules import OpenRun, count_checks

# Exits during a run. The arguments are the job and its schedule.
EXITING = """
import sys, threading, time
from holdfast_lock import Client, _schedule_thread
started = threading.Event()
def work(held, _):
    started.set()
    {work}
{setup}
Client().schedule(*sys.argv[1:], work)
started.wait()
"""


class ScheduleTest(TestCase):
    def setUp(self):
        self.run_ = OpenRun(self.locks, self._testMethodName)

    def hand_over_after(self, start):
        """Calls `start`, and gives the run to the schedule that it starts."""
        before = count_checks(self.server)
        result = start()
        eventually(lambda: count_checks(self.server) > before, 60)
        self.run_.hand_over()
        return result

    def schedule(self, work):
        run = self.run_
        job = self.hand_over_after(
            lambda: self.locks.schedule(run.job, run.cron, work)
        )
        self.addCleanup(job.wait)
        self.addCleanup(job.stop)
        return job

    def exit_during(self, work, setup="", prelude=""):
        """Returns the log of a program that exits during its run."""
        code = prelude + EXITING.format(work=work, setup=setup)
        program = self.hand_over_after(lambda: subprocess.Popen(
            [sys.executable, "-c", code, self.run_.job, self.run_.cron],
            cwd=SOURCE, env={**os.environ, "HOLDFAST_SERVER": self.server.url},
            stderr=subprocess.PIPE, text=True,
        ))
        self.addCleanup(program.kill)
        _, log = program.communicate(timeout=60)
        self.assertEqual(program.returncode, 0, log)
        return log

    def test_exit_interrupts_the_work_and_releases_the_job(self):
        self.exit_during("while True: held.check(); time.sleep(0.01)")
        self.assertTrue(self.run_.is_free())
        self.run_.await_failure("Lost")

    @needs("gevent")
    def test_exit_releases_the_job_under_gevent(self):
        patch = "from gevent import monkey; monkey.patch_all()"
        self.exit_during("held.lost.wait()", prelude=patch)
        self.assertTrue(self.run_.is_free())
        self.assertFalse(self.run_.is_done())

    def test_exit_waits_for_work_that_finishes(self):
        log = self.exit_during(
            "threading.main_thread().join(); time.sleep(1)"
        )
        self.assertRegex(log, r"^.* so it counts as done; .*\n$")
        self.assertTrue(self.run_.is_done())
        self.assertTrue(self.run_.is_free())

    def test_exit_leaves_the_lock_to_work_that_does_not_stop(self):
        log = self.exit_during(
            "time.sleep(600)", setup="_schedule_thread._EXIT_TIMEOUT = 0.2"
        )
        self.assertIn("call held.check()", log)
        self.assertTrue(self.locks.check(self.run_.running))

    def test_work_that_returns_because_of_a_stop_has_not_succeeded(self):
        started = threading.Event()

        def work(held, _):
            started.set()
            held.lost.wait()

        with self.assertLogs("holdfast_lock", "WARNING"):
            job = self.schedule(work)
            self.assertTrue(started.wait(60))
            self.assertFalse(job.wait(0))
            job.stop()
            self.assertTrue(job.wait(60))
        self.assertFalse(self.run_.is_done())
        self.assertTrue(self.run_.is_free())

    def test_sys_exit_fails_only_the_run(self):
        with self.assertLogs("holdfast_lock", "ERROR") as logs:
            job = self.schedule(lambda *_: sys.exit(3))
            eventually(lambda: logs.output)
        self.run_.await_failure("SystemExit")
        self.assertFalse(job.wait(0.1))

    def test_mistakes_are_raised_in_the_callers_thread(self):
        async def coroutine(held, time):
            pass

        with self.assertRaisesRegex(TypeError, "AsyncClient.schedule"):
            self.locks.schedule("report", "@daily UTC", coroutine)
        with self.assertRaisesRegex(ValueError, "exp"):
            self.locks.schedule("report", "@daily UTC", print, exp=0)
        with self.assertRaisesRegex(ValueError, "catch_up"):
            self.locks.schedule("report", "@daily UTC", print, catch_up=-1)
        with self.assertLogs("holdfast_lock", "ERROR"):
            with self.assertRaisesRegex(Error, "time zone"):
                self.locks.schedule("report", "@daily", print).wait(60)

    def test_work_that_cannot_take_two_arguments_is_logged_at_the_start(self):
        def in_thread(work):
            job = self.locks.schedule("report", "0 0 29 2 * UTC", work)
            job.stop()
            self.assertTrue(job.wait(60))

        async def in_task(work):
            locks = AsyncClient(self.server.url)
            job = locks.schedule("report", "0 0 29 2 * UTC", work)
            with self.assertRaises(TimeoutError):
                await asyncio.wait_for(job, 0.05)
            await locks.aclose()

        adapted = functools.wraps(lambda: None)(lambda held, time: None)
        for start in in_thread, lambda work: asyncio.run(in_task(work)):
            for work in lambda: 0, lambda held: 0, lambda held, at, db: 0:
                with self.assertLogs("holdfast_lock", "ERROR") as logs:
                    start(work)
                self.assertIn("must take two arguments", logs.output[0])
            for work in adapted, max, lambda *_: 0, lambda a, b, db=None: 0:
                with self.assertNoLogs("holdfast_lock", "ERROR"):
                    start(work)

    def test_silent_server_delays_only_the_first_of_many_jobs(self):
        self.enterContext(self.assertLogs("holdfast_lock", "WARNING"))
        with socket.create_server(("127.0.0.1", 0)) as silent:
            locks = Client("http://%s:%d" % silent.getsockname())
            began = time.monotonic()
            jobs = [
                locks.schedule(f"job-{n}", "@daily UTC", print)
                for n in range(20)
            ]
            self.assertLess(time.monotonic() - began, 30)
            for job in jobs:
                job.stop()
        for job in jobs:
            self.assertTrue(job.wait(60))

    def in_task(self, work, then):
        """Runs an AsyncClient's schedule, and passes its task to `then` once
        the work has started."""
        run, times = self.run_, []

        async def noting(held, time):
            times.append(time)
            await work()

        async def main():
            locks = AsyncClient(self.server.url)
            job = locks.schedule(run.job, run.cron, noting)
            task = asyncio.create_task(job)
            await self.await_waiters(run.running, 1)
            run.hand_over()
            await eventually_async(lambda: times)
            await then(task)
            task.cancel()
            await asyncio.wait([task], timeout=60)
            self.assertTrue(task.cancelled())
            await locks.aclose()

        with self.assertLogs("holdfast_lock", "ERROR"):
            asyncio.run(main())
        self.assertEqual(times, [run.time])
        self.assertFalse(run.is_done())
        self.assertTrue(run.is_free())

    def test_another_tasks_cancellation_fails_only_the_run(self):
        async def work():
            other = asyncio.create_task(asyncio.sleep(60))
            other.cancel()
            await other

        self.in_task(work, self.assert_continues)

    def test_failure_in_a_task_group_fails_only_the_run(self):
        async def fail():
            await asyncio.sleep(0.01)
            raise ValueError("no data")

        async def work():
            async with asyncio.TaskGroup() as group:
                group.create_task(fail())

        self.in_task(work, self.assert_continues)

    async def assert_continues(self, task):
        await eventually_async(self.run_.is_free)
        await asyncio.wait([task], timeout=0.3)
        self.assertFalse(task.done())

    def test_cancellation_stops_work_that_turns_it_into_an_error(self):
        async def work():
            try:
                await asyncio.sleep(60)
            except asyncio.CancelledError:
                raise RuntimeError("the query was interrupted") from None

        self.in_task(work, lambda _: asyncio.sleep(0))
