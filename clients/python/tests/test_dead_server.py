"""A server that stops responding without closing its connections."""

import asyncio
import contextlib
import errno
import socket
import unittest
from unittest import mock

from holdfast_lock import AsyncClient, Client, Unavailable, _health, _wire
from holdfast_lock._registry import service_of

from .harness import Proxy, Server, TestCase, answer_in, eventually_async
from .test_proxies import HTTPProxy


def was_reset(proxy):
    """Returns whether a connection to the proxy has received a reset."""
    for sock in proxy.connections:
        with contextlib.suppress(OSError):  # the proxy has closed it
            error = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
            if error == errno.ECONNRESET:
                return True
    # A socket reports its error only once, and a thread may have been reading.
    return isinstance(proxy, Proxy) and bool(proxy.resets)


class ThreadsTest(TestCase, unittest.IsolatedAsyncioTestCase):
    client = Client

    def call(self, method, *args, **kwargs):
        return asyncio.create_task(asyncio.to_thread(method, *args, **kwargs))

    def next_event(self, events):
        return self.call(next, events)

    def setUp(self):
        self.key = self.id().rpartition(".")[2]
        # The ordinary timeouts must not be what ends a wait.
        self.patch("_sockets.HEARTBEAT", 60)
        self.patch("_loops.HEARTBEAT", 60)
        self.patch("_calls.ask.__defaults__", (60,))
        self.patch("_watchdog.QUIET", 0.2)
        for name in "HTTP_WAIT", "EVENTS":
            self.patch(f"_health.{name}", _health.Schedule(0.2, 1))

    def patch(self, name, value):
        self.enterContext(mock.patch(f"holdfast_lock.{name}", value))

    def proxy(self, kind=Proxy):
        proxy = kind(self.server.port)
        self.addCleanup(proxy.close)
        return proxy

    def current(self, locks):
        return f"http://{service_of(locks._settings).server}"

    async def assert_moves(self, locks, old, new):
        """Waits until the client has reset its connection to `old` and has
        switched to `new`. It may do these in either order."""
        await eventually_async(lambda: was_reset(old))
        await eventually_async(lambda: self.current(locks) != old.url)
        self.assertEqual(self.current(locks), new.url)

    @contextlib.asynccontextmanager
    async def waiting(self, locks):
        """Has a request wait during the block, and be granted afterwards."""
        busy = self.locks.lock(self.key, exp=600)
        waiter = self.call(locks.lock, self.key, wait=60)
        try:
            await self.await_waiters(self.key, 1)
            yield
        finally:
            self.locks.unlock(busy)
        self.locks.unlock(await asyncio.wait_for(waiter, 30))

    async def test_new_client_sends_no_call_to_a_dead_first_server(self):
        self.patch("_health._CONNECTED_HEAD_START", 0.1)
        dead = self.proxy(HTTPProxy)
        dead.freeze()
        locks = self.client([dead.url, self.server.url])
        await self.call(locks.check, self.key)
        dead.running.set()
        await asyncio.to_thread(dead.threads[1].join)
        self.assertEqual(dead.upgrades, 0)

    async def test_new_client_prefers_a_slow_first_server(self):
        self.patch("_health._CONNECTED_HEAD_START", 60)
        slow, other = self.proxy(), self.proxy()
        slow.freeze()
        asyncio.get_running_loop().call_later(0.7, slow.running.set)
        await self.call(self.client([slow.url, other.url]).check, self.key)
        self.assertEqual(other.accepted, 0)

    async def test_waiter_moves_to_a_server_that_responds(self):
        for kind in Proxy, HTTPProxy:
            first, second = self.proxy(kind), self.proxy(kind)
            locks = self.client([first.url, second.url, self.server.url])
            async with self.waiting(locks):
                first.freeze()
                second.freeze()
                await self.assert_moves(locks, first, self.server)

    async def test_waiter_moves_while_races_are_paused(self):
        first = self.proxy()
        locks = self.client([first.url, self.server.url])
        async with self.waiting(locks):
            service_of(locks._settings).no_race_until = float("inf")
            first.freeze()
            await self.assert_moves(locks, first, self.server)

    async def test_waiter_moves_to_a_server_without_websockets(self):
        first, second = self.proxy(), self.proxy(HTTPProxy)
        locks = self.client([first.url, second.url])
        async with self.waiting(locks):
            first.freeze()
            await self.assert_moves(locks, first, second)

    async def test_call_without_a_wait_moves_too(self):
        first = self.proxy()
        locks = self.client([first.url, self.server.url])
        await self.call(locks.check, self.key)
        first.freeze()
        await asyncio.wait_for(self.call(locks.lock, self.key), 30)

    async def test_waiter_stays_with_a_server_that_responds_to_pings(self):
        self.patch("_watchdog.PING_INTERVAL", 0.1)
        self.patch("_watchdog.PONG_TIMEOUT", 3)
        first, second = self.proxy(), self.proxy()
        async with self.waiting(self.client([first.url, second.url])):
            accepted = first.accepted, second.accepted
            await asyncio.sleep(3.5)
            self.assertEqual((first.accepted, second.accepted), accepted)

    async def test_waiter_stays_if_no_server_of_its_service_responds(self):
        stranger = Server()
        self.addCleanup(stranger.remove)
        first, second = self.proxy(), self.proxy()
        locks = self.client([first.url, second.url, stranger.url])
        async with self.waiting(locks):
            first.freeze()
            second.freeze()
            await eventually_async(lambda: second.accepted)
            await asyncio.sleep(0.5)
            first.running.set()
        self.assertEqual(self.current(locks), first.url)

    async def test_only_server_gets_no_http_pings(self):
        self.patch("_watchdog.PONG_TIMEOUT", 60)
        only = self.proxy()
        async with self.waiting(self.client(only.url)):
            only.freeze()
            await asyncio.sleep(0.7)
            self.assertEqual(only.accepted, 1)
            only.running.set()

    async def test_waiter_outlasts_silent_handshakes_at_a_load_balancer(self):
        self.patch("_race.AFTER_SILENCE", (0.1,) * 7)
        proxy = self.proxy()
        async with self.waiting(self.client(proxy.url)):
            proxy.ignores = 3
            proxy.forget()
            await eventually_async(lambda: was_reset(proxy))
        self.assertEqual(len(proxy.ignored), 3)
        for sock in proxy.ignored:  # the client has cancelled the handshakes
            sock.settimeout(30)
            while await asyncio.to_thread(sock.recv, 4096):
                pass

    async def test_waiter_that_moves_sends_no_cancellation(self):
        """It would give up the request's queue position."""
        encode = mock.Mock(wraps=_wire.encode)
        self.patch("_sockets.encode", encode)
        self.patch("_loops.encode", encode)
        proxy = self.proxy()
        async with self.waiting(self.client(proxy.url)):
            proxy.forget()
        ops = [call.args[0]["op"] for call in encode.call_args_list]
        self.assertNotIn("cancel", ops)

    async def test_waiter_races_after_a_rejected_handshake(self):
        self.patch("_race.AFTER_REJECTION", (0.1,) * 7)
        proxy = self.proxy()
        proxy.rejects = 4  # each asks for a retry after 40 s
        locks = self.client(proxy.url, patience=600)
        call = self.call(locks.lock, self.key, wait=600)
        await asyncio.wait_for(call, 30)

    async def test_call_moves_to_the_winner_even_without_patience(self):
        proxy = self.proxy()
        locks = self.client(proxy.url, patience=0)
        await self.call(locks.check, self.key)
        proxy.forget()
        await asyncio.wait_for(self.call(locks.lock, self.key), 30)

    async def test_request_that_times_out_is_reset(self):
        self.patch("_calls.ask.__defaults__", (0.5,))
        # The keeper's attempt to release the key would be reset too.
        self.patch("_keeper.Keeper._ask", mock.Mock())
        answer_in(self, 2)
        for kind in Proxy, HTTPProxy:
            only = self.proxy(kind)
            locks = self.client(only.url, patience=0)
            await self.call(locks.check, self.key)
            self.assertFalse(was_reset(only))
            only.freeze()
            with self.assertRaises(Unavailable):
                await self.call(locks.lock, self.key)
            await eventually_async(lambda: was_reset(only))
            # The keeper would keep trying this port during later tests.
            service = service_of(locks._settings)
            await eventually_async(lambda: not service.leases)
            service.keeper._sweeps.clear()
            service.keeper._withdrawn.clear()

    async def test_watcher_moves_only_when_its_server_is_dead(self):
        first = self.proxy()
        locks = self.client([first.url, self.server.url])
        events = locks.events(self.key)
        event = self.next_event(events)
        await eventually_async(lambda: first.accepted > 4)  # several pings
        self.locks.lock(f"{self.key}/before", exp=600)
        self.assertEqual((await event).key, f"{self.key}/before")
        self.assertEqual(self.current(locks), first.url)
        first.freeze()
        self.locks.lock(f"{self.key}/after", exp=600)
        event = await asyncio.wait_for(self.next_event(events), 30)
        self.assertEqual(event.key, f"{self.key}/after")


class CoroutinesTest(ThreadsTest):
    client = AsyncClient

    def call(self, method, *args, **kwargs):
        return asyncio.ensure_future(method(*args, **kwargs))

    def next_event(self, events):
        return self.call(anext, events)
