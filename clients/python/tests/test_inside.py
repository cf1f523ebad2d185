"""Work inside a hold that needs a lock itself."""

import asyncio
import contextlib
import contextvars
import subprocess
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from holdfast_lock import AsyncClient, Deadlock, Locked, Lost, _keeper

from .harness import SOURCE, TestCase, eventually


class InsideTest(TestCase):
    def hold(self, **options):
        with self.locks.hold("order/7", **options):
            return "held"

    def test_thread_that_names_the_outer_hold_is_refused(self):
        with self.locks.hold("order/7") as held, ThreadPoolExecutor() as pool:
            for within in held, held.uid, [held.uid, "another"]:
                with self.assertRaises(Deadlock) as refused:
                    pool.submit(self.hold, within=within).result()
                (link,) = refused.exception.cycle
                self.assertEqual((link.uid, link.key), (held.uid, "order/7"))
        self.assertEqual(self.hold(within=held), "held")

    def test_process_that_names_the_outer_hold_is_refused(self):
        program = """
import sys
from holdfast_lock import Client, Deadlock
try:
    with Client(sys.argv[1]).hold("order/7", within=sys.argv[2]):
        print("held")
except Deadlock as refusal:
    print(refusal.cycle[0].key)
"""
        with self.locks.hold("order/7") as held:
            command = [sys.executable, "-c", program, self.server.url]
            output = subprocess.check_output(
                [*command, held.uid], cwd=SOURCE, timeout=60, text=True
            )
        self.assertEqual(output, "order/7\n")

    def test_pool_thread_waits_for_the_hold_of_another_context(self):
        """Web frameworks run each request in its own context, on whichever
        thread of their pool is free."""
        first, second = contextvars.copy_context(), contextvars.copy_context()
        with ThreadPoolExecutor(1) as pool, contextlib.ExitStack() as stack:
            hold = self.locks.hold("order/7")
            pool.submit(first.run, stack.enter_context, hold).result()
            with self.assertRaises(Deadlock):
                pool.submit(first.run, self.hold, wait=20).result()
            work = pool.submit(second.run, self.hold)
            eventually(
                lambda: work.done() or self.locks.get("order/7").waiters
            )
            stack.close()
            self.assertEqual(work.result(30), "held")

    def test_other_owners_may_make_room(self):
        with (
            self.locks.hold("gpu", mode="shared", limit=2) as held,
            ThreadPoolExecutor() as pool,
        ):
            other = self.locks.lock("gpu", mode="shared", limit=2, exp=600)
            work = pool.submit(self.slot, held)
            eventually(lambda: self.locks.get("gpu").waiters)
            self.locks.unlock(other)
            self.assertEqual(work.result(30), "held")

    def slot(self, outer):
        with self.locks.hold("gpu", mode="shared", limit=2, within=outer):
            return "held"

    def test_wait_for_this_process_is_explained(self):
        with (
            mock.patch.object(_keeper, "EXPLAIN_AFTER", 0.1),
            self.assertLogs("holdfast_lock") as logs,
            ThreadPoolExecutor() as pool,
        ):
            with self.locks.hold("order/7"):
                work = pool.submit(self.hold)
                eventually(lambda: logs.output)
            self.assertEqual(work.result(30), "held")
        self.assertIn('"order/7", which this process has held', logs.output[0])
        self.assertIn("within=", logs.output[0])

    def test_refusal_after_half_of_the_work_is_marked(self):
        with self.locks.hold("order/8"):
            for work in self.work_in_a_thread, self.work_in_a_coroutine:
                with ThreadPoolExecutor() as pool:
                    for key, began in ("order/8", False), ("order/9", True):
                        with self.assertRaises(Locked) as refused:
                            pool.submit(work, key).result()
                        self.assertEqual(refused.exception.work_began, began)

    def work_in_a_thread(self, key):
        with self.locks.hold(key, wait=0):
            self.locks.lock("order/8")

    def work_in_a_coroutine(self, key):
        async def work():
            async with self.locks.hold(key, wait=0):
                self.locks.lock("order/8")

        asyncio.run(work())

    def test_refusal_without_a_wait_is_that_of_the_server(self):
        with self.locks.hold("order/7") as held:
            with self.assertRaises(Locked):
                self.hold(wait=0, within=held)


class EntranceTest(TestCase, unittest.IsolatedAsyncioTestCase):
    async def test_lost_hold_that_cannot_cancel_its_block_is_reported(self):
        locks = AsyncClient(self.server.url)
        with self.assertLogs("holdfast_lock") as logs:
            with self.assertRaises(Lost):
                async with contextlib.AsyncExitStack() as stack:
                    hold = locks.hold("leader", exp=0.5)
                    entering = asyncio.create_task(
                        stack.enter_async_context(hold)
                    )
                    held = await entering
                    await locks.force("leader")
                    await asyncio.to_thread(held.lost.wait, 30)
                    while not logs.output:
                        await asyncio.sleep(0.01)
        self.assertIn("wait=", logs.output[0])


if __name__ == "__main__":
    unittest.main()
