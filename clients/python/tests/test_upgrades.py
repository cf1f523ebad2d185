"""Locks that end while the outcome of an abandoned upgrade is still open."""

import asyncio
import threading
import unittest
from unittest import mock

from holdfast_lock import AsyncClient, Error, Lost, _locking

from .harness import TestCase, eventually_async
from .test_proxies import HTTPProxy


class AbandonedUpgradeTest(TestCase, unittest.IsolatedAsyncioTestCase):
    """The proxy delays the client's unlocks and withdrawals, so that each test
    can change the lock's version while an unlock is in flight."""

    async def asyncSetUp(self):
        self.key = self.id()
        # A delayed unlock must not time out on a busy machine. The keeper
        # would take over, and its renewal would defeat the withdrawal.
        self.enterContext(mock.patch.multiple(
            _locking, UNLOCK_TIMEOUT=60.0, _UNLOCK_PATIENCE=120.0
        ))
        self.proxy = HTTPProxy(self.server.port)
        self.addCleanup(self.proxy.close)
        self.unlocks = self.proxy.delayed = threading.Event()
        self.withdrawals = self.proxy.delayed_withdrawals = threading.Event()
        self.addCleanup(self.unlocks.set)
        self.addCleanup(self.withdrawals.set)
        self.reader = self.locks.lock(self.key, mode="shared", exp=600)
        self.end_block = asyncio.Event()
        self.block = asyncio.create_task(self.hold())
        await self.await_waiters(self.key, 1)

    async def hold(self):
        locks = AsyncClient(self.proxy.url)
        async with locks.hold(self.key, mode="shared", exp=600) as self.held:
            self.upgrade = asyncio.create_task(locks.upgrade(self.held))
            await self.end_block.wait()

    async def cancel_upgrade(self):
        """Cancels the upgrade. It stays queued until it is withdrawn."""
        self.upgrade.cancel()
        await asyncio.wait([self.upgrade])

    async def grant_upgrade(self):
        self.locks.unlock(self.reader)
        (holder,) = self.locks.get(self.key).holders
        self.assertEqual(holder.mode, "exclusive")
        return holder.version

    async def await_unlock(self):
        await eventually_async(lambda: self.proxy.waiting)

    async def test_upgrade_is_granted_during_the_unlock(self):
        await self.cancel_upgrade()
        self.end_block.set()
        await self.await_unlock()
        await self.grant_upgrade()
        self.unlocks.set()
        await self.block
        self.withdrawals.set()
        self.assert_free(self.key)

    async def test_upgrade_that_outlives_the_block_is_granted(self):
        self.end_block.set()
        await self.await_unlock()
        await self.grant_upgrade()
        await eventually_async(lambda: not self.held._lease.upgrading)
        self.unlocks.set()
        await self.block
        with self.assertRaisesRegex(Error, "the lock was released"):
            await self.upgrade
        self.assertFalse(self.locks.check(self.key))

    async def test_upgrade_that_outlives_the_block_is_revoked(self):
        self.end_block.set()
        await self.await_unlock()
        first_unlock, second_unlock = self.proxy.waiting, threading.Event()
        self.addCleanup(second_unlock.set)
        version = await self.grant_upgrade()
        # Delay only the upgrade's unlock, not a retry of the first one.
        self.proxy.delayed_request = str(version).encode()
        self.proxy.delayed = second_unlock
        await eventually_async(lambda: self.proxy.waiting is not first_unlock)
        self.unlocks.set()
        await self.block
        self.withdrawals.set()
        self.assert_free(self.key)
        second_unlock.set()
        with self.assertRaisesRegex(Error, "the lock was released"):
            await self.upgrade

    async def test_forced_release_is_still_reported(self):
        await self.cancel_upgrade()
        self.withdrawals.set()
        await self.await_waiters(self.key, 0)
        self.locks.force(self.key)
        self.unlocks.set()
        self.end_block.set()
        with self.assertRaisesRegex(Lost, "by force"):
            await self.block
