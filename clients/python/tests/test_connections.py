"""Connections that a program no longer needs, or that no longer work."""

import asyncio
import gc
import socket
import subprocess
import sys
import threading
import time
import unittest
import weakref
from unittest import mock

from holdfast_lock import (
    AsyncClient, Client, _clock, _keeper, _loops, _sockets,
)
from holdfast_lock._registry import service_of

from .harness import SOURCE, Proxy, TestCase, eventually, eventually_async


class ConnectionsTest(TestCase, unittest.IsolatedAsyncioTestCase):
    def setUp(self):
        self.proxy = Proxy(self.server.port)
        self.addCleanup(self.proxy.close)

    def open_connections(self):
        """Counts the connections that the client has not closed."""
        return sum(thread.is_alive() for thread in self.proxy.threads[1:])

    def set_idle(self, seconds):
        """Sets how long a connection may be unused."""
        for module in _sockets, _keeper:
            self.enterContext(mock.patch.object(module, "IDLE", seconds))

    async def test_unused_connections_close(self):
        self.set_idle(0.5)
        self.enterContext(mock.patch.object(_loops, "HEARTBEAT", 0.5))
        for number in range(5):  # as a program with a client for each request
            locks = Client(self.proxy.url, uid_prefix=f"{number}/")
            with locks.hold("a"):
                pass
            async with AsyncClient(self.proxy.url, uid_prefix="x") as locks:
                await locks.check("a")
        await AsyncClient(self.proxy.url).check("a")
        self.assertGreater(self.proxy.accepted, 5)
        await eventually_async(lambda: not self.open_connections())

    def test_event_loops_leave_nothing(self):
        """A program may have an event loop for each of its jobs."""
        locks = AsyncClient(self.proxy.url, uid_prefix="loops/")
        loops = []
        for _ in range(5):
            loop = asyncio.new_event_loop()
            loops.append(weakref.ref(loop))
            loop.run_until_complete(locks.check("a"))
            loop.run_until_complete(loop.shutdown_asyncgens())
            loop.close()
        del loop
        gc.collect()
        self.assertEqual([bool(loop()) for loop in loops[:-1]], [False] * 4)
        for _ in range(5):
            Client(self.proxy.url).get("a")
        sockets = service_of(Client(self.proxy.url)._settings).sockets
        self.assertFalse([sock for sock in sockets if not sock()])

    def test_event_loops_that_are_not_closed_leave_no_open_files(self):
        program = """
import asyncio, gc, os, sys
from holdfast_lock import AsyncClient
locks = AsyncClient(sys.argv[1])
before = len(os.listdir("/dev/fd"))
for _ in range(5):
    asyncio.new_event_loop().run_until_complete(locks.check("a"))
gc.collect()
print(len(os.listdir("/dev/fd")) - before)
"""
        result = subprocess.run(
            [sys.executable, "-c", program, self.server.url],
            cwd=SOURCE,
            capture_output=True,
            text=True,
            timeout=60,
        )
        self.assertEqual((result.stdout, result.stderr), ("0\n", ""))

    async def test_open_connection_survives_garbage_collection(self):
        locks = AsyncClient(self.proxy.url)
        for _ in range(2):
            await locks.check("a")
            gc.collect()
        self.assertEqual(self.proxy.accepted, 1)

    async def test_connection_that_opened_slowly_is_reused(self):
        dial, now, late = _loops.Loop._dial, _clock.now, [0]

        def dial_slowly(*arguments):
            late[0] += 4.5
            return dial(*arguments)

        locks = AsyncClient(self.proxy.url)
        with (
            mock.patch.object(_loops.Loop, "_dial", dial_slowly),
            mock.patch.object(_clock, "now", lambda: now() + late[0]),
        ):
            for _ in range(2):
                await locks.check("a")
        self.assertEqual(self.proxy.accepted, 1)

    async def test_thread_keeps_its_connection_after_a_long_wait(self):
        """A new one could reach a failed node until the grant has expired."""
        def wait():
            with Client(self.proxy.url, patience=0).hold("queued", exp=9):
                pass

        async with AsyncClient(self.server.url).hold("queued"):
            waiter = asyncio.create_task(asyncio.to_thread(wait))
            await self.await_waiters("queued", 1)
            await asyncio.sleep(_sockets.IDLE + 0.5)
            self.proxy.ignores = 1
        await waiter

    def test_client_that_was_closed_leaves_its_holds(self):
        with Client(self.proxy.url) as locks:
            block = locks.hold("kept", exp=3)
            held = block.__enter__()
        extended = held._lease.extended
        eventually(lambda: held._lease.extended > extended)
        block.__exit__(None, None, None)
        self.assertFalse(locks.check("kept"))

    def test_long_message_has_the_time_of_its_answer(self):
        """A far server takes it in several round trips."""
        small = socket.SOL_SOCKET, socket.SO_SNDBUF, 4096
        self.proxy.listener.setsockopt(small[0], socket.SO_RCVBUF, small[2])
        connect = _sockets.connect

        def connect_far(*arguments):
            sock = connect(*arguments)
            sock.setsockopt(*small)
            return sock

        self.enterContext(mock.patch.object(_sockets, "connect", connect_far))
        locks = Client(self.proxy.url, patience=0, uid_prefix="far/")
        locks.check("a")
        self.proxy.freeze()
        timer = threading.Timer(1, self.proxy.running.set)
        timer.start()
        grant = locks.lock([f"{number}/{'k' * 400}" for number in range(250)])
        timer.join()
        self.assertEqual(len(locks.unlock(grant)), 250)

    async def test_call_after_a_standstill_uses_a_new_connection(self):
        """A router has forgotten the connections of a process that stood
        still. No timer of the client ran in the meantime."""
        self.set_idle(0)
        threads = Client(self.proxy.url)
        coroutines = AsyncClient(self.proxy.url)
        threads.check("a")
        with (
            mock.patch.object(_loops.Channel, "_beat"),
            mock.patch.object(_loops, "HEARTBEAT", -1),
        ):
            await coroutines.check("a")
        self.proxy.forget()
        async with asyncio.timeout(4):  # less than it takes to notice
            await coroutines.check("a")
            await asyncio.to_thread(threads.check, "a")

    def test_call_that_stands_still_before_it_is_sent(self):
        """Programs are frozen at any moment."""
        locks = Client(self.proxy.url, patience=0)
        locks.check("a")
        encode = _sockets.encode

        def stand_still(message):
            self.set_idle(0)
            self.proxy.forget()
            _sockets.encode = encode
            return encode(message)

        self.enterContext(mock.patch.object(_sockets, "encode", stand_still))
        locks.check("a")
        self.assertEqual(self.proxy.accepted, 2)

    async def test_answer_from_before_a_standstill_shows_nothing(self):
        """It has arrived, but the program reads it only afterwards. By then,
        a router has forgotten the connection."""
        threads = Client(self.proxy.url, patience=0)
        threads.check("a")
        receive, now, late = _sockets.receive, _clock.now, [0]

        def read_late(*arguments):
            data = receive(*arguments)
            late[0] = 60
            return data

        with (
            mock.patch.object(_sockets, "receive", read_late),
            mock.patch.object(_clock, "now", lambda: now() + late[0]),
        ):
            threads.check("a")
            self.proxy.forget()
            threads.check("a")
        coroutines = AsyncClient(self.proxy.url, patience=0)
        with mock.patch.object(_loops, "HEARTBEAT", 1):
            await coroutines.check("a")
            service = service_of(coroutines._settings)
            channel = _loops.loop_of(service)._channels[-1]
            call = asyncio.create_task(coroutines.check("a"))
            while not channel.calls or channel._outbox:
                await asyncio.sleep(0)
            time.sleep(3.5)  # the whole event loop
            await call
            self.proxy.forget()
            await coroutines.check("a")


if __name__ == "__main__":
    unittest.main()
