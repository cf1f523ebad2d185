"""Deadlock detection for the calls that wait inside a block."""

import contextlib
import inspect
import unittest
from concurrent.futures import ThreadPoolExecutor

from holdfast_lock import AsyncClient, Client, Deadlock, Locked

from .harness import Server, TestCase, eventually

SHARED = {"mode": "shared", "exp": 600}

# The wait of a request that must be queued, and so ends with Locked.
BRIEFLY = 0.05


async def result(value):
    return await value if inspect.isawaitable(value) else value


class Cases:
    """Tests for both clients. A subclass provides `client_type`, and `enter`,
    which enters a block that lasts until the end of `blocks`."""

    @contextlib.asynccontextmanager
    async def blocks(self):
        self.client = self.client_type(self.server.url)
        self.index, self.page = f"{self.id()}/index", f"{self.id()}/page"
        with ThreadPoolExecutor() as self.pool:
            async with contextlib.AsyncExitStack() as self.stack:
                yield

    def start_reader_that_waits_for_index(self):
        def read():
            with self.locks.hold(self.page, **SHARED):
                with self.locks.hold(self.index, exp=600):
                    pass

        self.pool.submit(read)
        eventually(lambda: self.locks.get(self.index).waiters)

    async def test_every_call_that_completes_a_cycle_is_rejected(self):
        async with self.blocks():
            locks, page = self.client, self.page
            await self.enter(locks.hold(self.index, exp=600))
            self.start_reader_that_waits_for_index()
            for name, call in {
                "lock": lambda: locks.lock(page, wait=20),
                "hold": lambda: self.enter(locks.hold(page, wait=20)),
                "once": lambda: self.enter(locks.once(page, done=1, wait=20)),
                "slot": lambda: self.enter(locks.slot(page, 1, wait=20)),
                "lead": lambda: locks.lead(page, self.fail),
            }.items():
                with self.subTest(name), self.assertRaises(Deadlock):
                    await result(call())

    async def test_upgrade_that_completes_a_cycle_is_rejected(self):
        async with self.blocks():
            held = await self.enter(self.client.hold(self.page, **SHARED))
            await self.enter(self.client.hold(self.index, exp=600))
            self.start_reader_that_waits_for_index()
            with self.assertRaises(Deadlock):
                await result(self.client.upgrade(held, wait=20))
            holders = self.locks.get(self.page).holders
            self.assertIn(held.uid, [holder.uid for holder in holders])

    async def test_upgrade_that_waits_for_its_caller_is_rejected(self):
        async with self.blocks():
            caller = self.client_type(self.server.url, patience=77)
            await self.enter(caller.hold(self.page, **SHARED))
            held = await self.enter(self.client.hold(self.page, **SHARED))
            with self.assertRaisesRegex(Deadlock, "already holds"):
                await result(self.client.upgrade(held, wait=20))
            with self.assertRaises(Locked):
                await result(self.client.upgrade(held, wait=0))

    async def test_upgrade_waits_for_a_reader_and_overtakes_a_writer(self):
        async with self.blocks():
            await self.enter(self.client.hold(self.index, exp=600))
            held = await self.enter(self.client.hold(self.page, **SHARED))
            reader = self.locks.lock(self.page, **SHARED)
            self.pool.submit(self.locks.lock, self.page, wait=60)
            eventually(lambda: self.locks.get(self.page).waiters)
            with self.assertRaises(Locked):
                await result(self.client.upgrade(held, wait=BRIEFLY))
            self.locks.unlock(reader)
            await result(self.client.upgrade(held))

    async def test_block_may_wait_for_a_grant_that_it_has_taken(self):
        """The grant is independent of the block: anyone may release it."""
        async with self.blocks():
            await self.enter(self.client.hold(self.index, exp=600))
            await result(self.client.lock(self.page, exp=600, wait=20))
            with self.assertRaises(Locked):
                await result(self.client.lock(self.page, wait=BRIEFLY))

    async def test_upgrade_is_not_nested_in_a_former_outer_lock(self):
        async with self.blocks():
            outer = self.locks.lock(self.index, exp=600)
            self.stack.callback(self.locks.unlock, outer)
            hold = self.client.hold(self.page, within=outer, **SHARED)
            held = await self.enter(hold)
            self.start_reader_that_waits_for_index()
            with self.assertRaises(Locked):
                await result(self.client.upgrade(held, wait=BRIEFLY))

    async def test_same_key_in_another_service_does_not_conflict(self):
        server = Server()
        self.addCleanup(server.remove)
        async with self.blocks():
            other = self.client_type(server.url)
            await self.enter(other.hold(self.page, **SHARED))
            held = await self.enter(self.client.hold(self.page, **SHARED))
            await result(self.client.upgrade(held))


class AsyncClientTest(Cases, TestCase, unittest.IsolatedAsyncioTestCase):
    client_type = AsyncClient

    async def enter(self, block):
        return await self.stack.enter_async_context(block)


class ClientTest(Cases, TestCase):
    client_type = Client

    def __init__(self, name):
        super().__init__(name)
        test = getattr(self, name)

        def run_without_event_loop():
            with self.assertRaises(StopIteration):
                test().send(None)

        setattr(self, name, run_without_event_loop)

    async def enter(self, block):
        return self.stack.enter_context(block)
