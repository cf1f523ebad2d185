"""The time that scheduled work receives, and the pauses between retries."""

import asyncio
import contextlib
import uuid
from datetime import datetime, timedelta, timezone
from unittest import mock
from zoneinfo import ZoneInfo

from holdfast_lock import AsyncClient, Unavailable
from holdfast_lock._schedule import Run, Schedule

from .harness import TestCase, eventually, eventually_async

TOKYO = ZoneInfo("Asia/Tokyo")


class ScheduleTimesTest(TestCase):
    def in_thread(self, cron, work, until):
        job = self.locks.schedule(uuid.uuid4().hex, cron, work, catch_up=3600)
        try:
            eventually(until, 60)
        finally:
            job.stop()
            job.wait()

    def in_task(self, cron, work, until):
        async def main():
            locks = AsyncClient(self.server.url)
            job = locks.schedule(uuid.uuid4().hex, cron, work, catch_up=3600)
            task = asyncio.create_task(job)
            await eventually_async(until)
            task.cancel()
            await asyncio.wait([task])
            await locks.aclose()

        asyncio.run(main())

    @contextlib.contextmanager
    def editing_responses(self, edit):
        read = Run.read

        def edited(reply, requested):
            edit(reply)
            return read(reply, requested)

        with mock.patch.object(Run, "read", edited):
            yield

    def assert_work_receives(self, zone):
        self.enterContext(mock.patch("holdfast_lock._schedule._log.warning"))
        now = datetime.now(TOKYO).replace(second=0, microsecond=0)
        due = now - timedelta(minutes=5)
        cron = f"{due.minute} {due.hour} * * * Asia/Tokyo"
        for run in self.in_thread, self.in_task:
            times = []
            run(cron, lambda held, time: times.append(time), lambda: times)
            self.assertEqual((times, times[0].tzinfo), ([due], zone))

    def test_time_has_the_zone_of_the_schedule(self):
        self.assert_work_receives(TOKYO)

    def test_time_keeps_its_offset_if_the_zone_is_unusable(self):
        for name, edit in {
            "unknown": lambda reply: reply.update(zone="Mars/Olympus"),
            "other rules": lambda reply: reply.update(zone="Asia/Kolkata"),
        }.items():
            with self.subTest(name), self.editing_responses(edit):
                self.assert_work_receives(timezone(timedelta(hours=9)))

    def test_retries_back_off_with_jitter_until_a_request_succeeds(self):
        retry_delay, limits = Schedule.retry_delay, [2, 4, 8, 10, 10, 2]

        def record(schedule, error):
            delays.append(retry_delay(schedule, error))
            return 0.01

        def fail_except_sixth(reply):
            replies.append(reply)
            if len(replies) != 6:
                raise Unavailable("no leader")
            reply.update(left=0, next=1)

        self.enterContext(mock.patch.object(Schedule, "retry_delay", record))
        self.enterContext(self.editing_responses(fail_except_sixth))
        for run in self.in_thread, self.in_task:
            delays, replies = [], []
            with self.assertLogs("holdfast_lock", "WARNING"):
                run("@daily UTC", print, lambda: len(delays) >= len(limits))
            for delay, limit in zip(delays, limits):
                self.assertTrue(limit / 2 <= delay <= limit, delays)
            self.assertNotEqual(delays[3], delays[4])
