"""The `time_limit` argument of `schedule`."""

import asyncio
import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

from holdfast_lock import AsyncClient, TimeLimit

from .harness import TestCase, eventually
from .schedules import OpenRun, count_checks
from .time_limits import (
    LIMIT, await_expiry, ignore_cancellation, outlast_limit,
)


class SharedTests:
    """The tests for both threads and asyncio. `start(work, **options)`
    schedules the blocking function `work`. It returns a function that stops
    the schedule, and one that returns whether the schedule has ended."""

    def setUp(self):
        self.run_ = OpenRun(self.locks, self._testMethodName)

    def schedule(self, work, start=None, **options):
        """Starts a schedule, and gives the run to it."""
        before = count_checks(self.server)
        options = {"time_limit": LIMIT, **options}
        stop, has_ended = (start or self.start)(work, **options)
        self.addCleanup(eventually, has_ended, 60)
        self.addCleanup(stop)
        eventually(lambda: count_checks(self.server) > before, 60)
        self.run_.hand_over()
        return stop, has_ended

    def assert_fails(self, work, start=None):
        with self.assertLogs("holdfast_lock") as logs:
            _, has_ended = self.schedule(work, start)
            eventually(lambda: logs.records)
        (record,) = logs.records
        self.assertIsInstance(record.exc_info[1], TimeLimit)
        self.run_.await_failure("TimeLimit")
        self.assertTrue(self.run_.is_free())
        self.assertFalse(self.run_.is_done())
        self.assertFalse(has_ended())

    def assert_succeeds(self, work, **options):
        with self.assertNoLogs("holdfast_lock", "WARNING"):
            self.schedule(work, **options)
            eventually(lambda: self.run_.is_done() and self.run_.is_free())

    def test_run_within_the_limit_succeeds(self):
        self.assert_succeeds(lambda held, _: held.check(), time_limit=600)

    def test_check_fails_the_run(self):
        self.assert_fails(lambda held, _: eventually(held.check))

    def test_return_after_the_event_fails_the_run(self):
        self.assert_fails(lambda held, _: held.lost.wait())

    def test_return_after_left_fails_the_run(self):
        self.assert_fails(lambda held, _: (outlast_limit(), held.left()))

    def test_standby_takes_over_a_hung_run(self):
        run, resume, calls = self.run_, threading.Event(), []

        def hang(held, _):
            calls.append(held)
            resume.wait(120)

        with self.assertLogs("holdfast_lock", "WARNING") as logs:
            stop, has_ended = self.schedule(hang, exp=1)
            eventually(lambda: calls)
            standby = self.locks.schedule(
                run.job, run.cron, lambda *_: None, catch_up=3600
            )
            self.addCleanup(standby.wait)
            self.addCleanup(standby.stop)
            eventually(lambda: run.is_done() and logs.output)
            stop()
            self.assertFalse(has_ended())
            resume.set()
            eventually(has_ended)
        self.assertEqual(len(calls), 1)
        warning, end = logs.output
        self.assertIn("time limit", warning)
        self.assertRegex(end, "has failed|was stopped before")

    def test_run_that_ends_after_the_grace_period_is_not_done(self):
        with self.assertLogs("holdfast_lock", "ERROR") as logs:
            self.schedule(lambda held, _: await_expiry(held), exp=1)
            eventually(lambda: logs.records and self.run_.is_free())
        self.assertIsInstance(logs.records[0].exc_info[1], TimeLimit)
        self.assertIn("has expired", logs.output[0])
        self.assertFalse(self.run_.is_done())


class ThreadsTest(SharedTests, TestCase):
    def start(self, work, **options):
        run = self.run_
        job = self.locks.schedule(run.job, run.cron, work, **options)
        return job.stop, lambda: job.wait(0)

    def test_run_succeeds_if_it_cannot_have_been_notified(self):
        self.assert_succeeds(outlast_limit)

    def test_invalid_limit_is_rejected(self):
        with self.assertRaisesRegex(ValueError, "time_limit"):
            self.start(print, time_limit=0)


class AsyncioTest(SharedTests, TestCase):
    def start(self, work, **options):
        return self.start_coroutine(
            lambda *arguments: ignore_cancellation(work, *arguments), **options
        )

    def start_coroutine(self, work, **options):
        run, tasks = self.run_, []

        async def main():
            tasks.append(asyncio.current_task())
            async with AsyncClient(self.server.url) as locks:
                await locks.schedule(run.job, run.cron, work, **options)

        def stop():
            with contextlib.suppress(RuntimeError):  # the loop is closed
                tasks[0].get_loop().call_soon_threadsafe(tasks[0].cancel)

        pool = self.enterContext(ThreadPoolExecutor(1))
        future = pool.submit(asyncio.run, main())
        eventually(lambda: tasks)
        return stop, future.done

    def test_cancelled_run_is_recorded_as_over_its_limit(self):
        self.assert_fails(lambda *_: asyncio.sleep(60), self.start_coroutine)

    def test_run_that_blocks_the_event_loop_fails(self):
        async def work(held, time):
            outlast_limit()

        self.assert_fails(work, self.start_coroutine)

    def test_invalid_limit_is_rejected(self):
        locks, run = AsyncClient(self.server.url), self.run_
        with self.assertLogs("holdfast_lock", "ERROR"):
            with self.assertRaisesRegex(ValueError, "time_limit"):
                asyncio.run(
                    locks.schedule(run.job, run.cron, print, time_limit=0)
                )
