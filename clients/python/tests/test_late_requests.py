"""An owner's second lock request arrives after its first lock is released."""

import asyncio
import threading
import unittest

from holdfast_lock import AsyncClient

from .harness import TestCase, eventually, eventually_async
from .test_proxies import HTTPProxy


class LateRequestTest(TestCase, unittest.IsolatedAsyncioTestCase):
    def setUp(self):
        self.proxy = HTTPProxy(self.server.port)
        self.addCleanup(self.proxy.close)
        self.proxy.delayed_request = b'"exclusive"'
        self.proxy.delayed = threading.Event()
        self.addCleanup(self.proxy.delayed.set)
        self.client = AsyncClient(self.proxy.url)

    async def cancel_in_flight(self, work):
        """Cancels a coroutine once the proxy delays its request."""
        task = asyncio.create_task(work)
        await eventually_async(lambda: self.proxy.waiting)
        task.cancel()
        with self.assertRaises(asyncio.CancelledError):
            await task

    def deliver(self):
        """Forwards the delayed request, and waits for the response."""
        self.proxy.delayed.set()
        eventually(lambda: not self.proxy.waiting)

    async def test_cancelled_slot_is_released_without_a_withdrawal(self):
        self.proxy.delayed_withdrawals = threading.Event()
        self.addCleanup(self.proxy.delayed_withdrawals.set)

        async def work():
            async with self.client.slot("gpu", 1, exp=600):
                self.fail("the request was not delayed")

        await self.cancel_in_flight(work())
        self.assert_free("gpu")
        self.deliver()
        eventually(lambda: not self.locks.check(["gpu", "gpu/0"]))

    async def test_cancelled_upgrade_without_a_wait_is_withdrawn(self):
        async with self.client.hold("doc", mode="shared", exp=600) as held:
            await self.cancel_in_flight(self.client.upgrade(held, wait=0))
        self.deliver()
        self.assert_free("doc")
