"""Blocks that outlive the event loop in which they were entered."""

import asyncio
from contextlib import AsyncExitStack
from unittest import mock

from holdfast_lock import AsyncClient, Lost, _hold

from .harness import TestCase


class ClosedLoopTest(TestCase):
    def setUp(self):
        self.client = AsyncClient(self.server.url)
        self.stack = AsyncExitStack()

    def enter(self, block):
        """Enters `block` in an event loop that then closes, as an async hook
        of Flask does. Returns the lock once another owner has its key."""

        async def hook():
            held = await self.stack.enter_async_context(block)
            return held, held.lost

        held, self.lost = asyncio.run(hook())
        self.enterContext(self.locks.hold(self.id(), exp=600, wait=60))
        return held

    def test_lock_is_lost_before_the_next_owner_starts(self):
        held = self.enter(self.client.hold(self.id(), exp=600))
        self.assertTrue(self.lost.is_set(), "held.lost is not set")
        self.assertEqual(held.left(), 0)
        with self.assertRaisesRegex(Lost, "event loop"):
            held.check()

    def test_end_of_the_block_raises_lost_and_spares_the_next_owner(self):
        self.enter(self.client.hold(self.id(), exp=600))
        with self.assertRaisesRegex(Lost, "event loop"):
            asyncio.run(self.stack.aclose())
        self.assertEqual(len(self.locks.get(self.id()).holders), 1)

    def test_job_is_not_recorded_as_done(self):
        self.enter(self.client.once(self.id(), done=600, exp=600))
        with self.assertRaisesRegex(Lost, "event loop"):
            asyncio.run(self.stack.aclose())
        self.assertFalse(self.locks.get(f"{self.id()}/done").holders)

    def test_on_lost_is_not_called(self):
        """It could end a program that is already shutting down."""
        with mock.patch.object(_hold, "start_callback_thread") as start:
            self.enter(self.client.hold(self.id(), exp=600, on_lost=print))
        start.assert_not_called()
