"""A client whose only address is a load balancer that leaves connections
open."""

import asyncio
import unittest
from unittest import mock

from holdfast_lock import AsyncClient, Client, Error, _loops, _sockets
from holdfast_lock._reconnect import ReconnectLimit

from .harness import Proxy, TestCase, eventually, extend_soon
from .test_logs import record_logs

NO_LEADER = {"status": 503, "error": "unavailable", "message": "no leader"}
BUSY = {"status": 429, "error": "limit", "message": "busy", "busy": True}


class OneAddressTest(TestCase):
    def setUp(self):
        self.proxy = Proxy(self.server.port)
        self.addCleanup(self.proxy.close)

    def isolate(self, kind, method, reject):
        """Makes the next connection that calls `method` reject all calls."""
        original, isolated = getattr(kind, method), []

        def call(connection, *arguments):
            isolated.append(connection)
            if connection is isolated[0]:
                return reject()
            return original(connection, *arguments)

        return mock.patch.object(kind, method, call)

    def test_keeper_leaves_a_node_that_cannot_serve(self):
        with (
            self.isolate(_sockets.Link, "ask_all", lambda: [NO_LEADER]),
            Client(self.proxy.url).hold("renewed", exp=15) as held,
        ):
            granted = held._lease.extended
            extend_soon(held.uid)
            eventually(lambda: held._lease.extended > granted)

    def test_retired_renewal_stream_is_logged(self):
        log = record_logs(self)
        with (
            self.isolate(_sockets.Link, "ask_all", lambda: [NO_LEADER]),
            Client(self.proxy.url).hold("logged", exp=15) as held,
        ):
            extend_soon(held.uid)
            record = log.wait_for("renewal stream to")
        self.assertRegex(record.getMessage(), r":\d+ retired: no leader$")

    def drain(self, kind, method, reject):
        """Rejects the next call of `method`, and all later connections."""
        original = getattr(kind, method)

        def call(connection, *arguments):
            if self.proxy.refuses:
                return original(connection, *arguments)
            self.proxy.refuses = True
            return reject()

        return mock.patch.object(kind, method, call)

    def test_keeper_uses_its_old_stream_if_it_gets_no_new_one(self):
        with (
            self.drain(_sockets.Link, "ask_all", lambda: [NO_LEADER]),
            Client(self.proxy.url).hold("draining", exp=15) as held,
        ):
            granted = held._lease.extended
            extend_soon(held.uid)
            eventually(lambda: held._lease.extended > granted)
            self.proxy.refuses = False

    def test_event_loop_uses_its_old_stream_if_it_gets_no_new_one(self):
        reject = mock.AsyncMock(return_value=NO_LEADER)
        with self.drain(_loops.Channel, "ask", reject):
            locks = AsyncClient(self.proxy.url)
            self.assertFalse(asyncio.run(locks.check("free")))
        self.assertEqual(self.proxy.accepted, 2)

    def test_event_loop_uses_its_old_stream_if_a_handshake_hangs(self):
        async def hang(*arguments):
            await asyncio.sleep(3600)

        async def run():
            locks = AsyncClient(self.proxy.url)
            await locks.check("free")
            reject = mock.AsyncMock(return_value=NO_LEADER)
            with (
                self.drain(_loops.Channel, "ask", reject),
                mock.patch.object(_loops.Loop, "_connect", hang),
            ):
                return await asyncio.wait_for(locks.check("free"), 20)

        self.assertFalse(asyncio.run(run()))

    def test_thread_leaves_a_node_that_cannot_serve(self):
        with self.isolate(_sockets.Link, "ask", lambda: NO_LEADER):
            self.assertFalse(Client(self.proxy.url).check("free"))
        self.assertEqual(self.proxy.accepted, 2)

    def test_thread_does_not_reconnect_for_every_failure(self):
        locks = Client(self.proxy.url, patience=0)

        def reject(link, *arguments):
            return {**ask(link, *arguments), **NO_LEADER}

        ask = _sockets.Link.ask
        with mock.patch.object(_sockets.Link, "ask", reject):
            for _ in range(30):
                self.assertRaises(Error, locks.check, "free")
        self.assertLess(self.proxy.accepted, 10)

    def test_event_loop_reconnects_without_interrupting_its_waiter(self):
        async def run():
            locks = AsyncClient(self.proxy.url, patience=0)
            grant = self.locks.lock("queue", exp=60)
            waiter = asyncio.create_task(locks.lock("queue", wait=60))
            await self.await_waiters("queue", 1)
            reject = mock.AsyncMock(side_effect=[BUSY, NO_LEADER])
            with self.isolate(_loops.Channel, "ask", reject):
                for message in "busy", "no leader":
                    with self.assertRaisesRegex(Error, message):
                        await locks.check("queue")
                self.assertTrue(await locks.check("queue"))
            self.locks.unlock(grant)
            await waiter

        asyncio.run(run())


class LimitTest(unittest.TestCase):
    def test_reconnects_become_less_frequent_during_an_outage(self):
        limit, allowed = ReconnectLimit(), []
        for now in [*range(30), *range(60, 64)]:
            with mock.patch("holdfast_lock._reconnect._clock") as clock:
                clock.now.return_value = now
                if limit.allow(now):
                    allowed.append(now)
        self.assertEqual(allowed, [0, 1, 3, 7, 15, 23, 60, 61, 63])
