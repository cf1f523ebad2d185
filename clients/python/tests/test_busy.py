"""Servers that have too many connections or requests at the moment."""

import asyncio
import socket
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from holdfast_lock import Client, Error, Unavailable, _http_wait
from holdfast_lock._errors import Busy
from holdfast_lock._retries import Retries

from .harness import Proxy, Server, eventually, extend_soon
from .test_proxies import HTTPProxy


class BusyTest(unittest.TestCase):
    def setUp(self):
        self.server = Server("-N", "--max-connections", "2")
        self.addCleanup(self.server.remove)
        self.crowd = []

    def fill(self):
        """Takes all connections that the server has left."""
        while True:
            sock = socket.create_connection(("127.0.0.1", self.server.port))
            self.addCleanup(sock.close)
            sock.sendall(b"GET /ping HTTP/1.1\r\nHost: a\r\n\r\n")
            if b" 429 " in sock.recv(4096):
                return
            self.crowd.append(sock)

    def leave(self):
        # Empty the list first: the client gets in after the first close.
        crowd, self.crowd = self.crowd, []
        for sock in crowd:
            sock.close()

    def test_client_waits_for_a_free_connection(self):
        self.fill()
        timer = threading.Timer(1, self.leave)
        timer.start()
        self.addCleanup(timer.join)
        with Client(self.server.url).hold("a") as held:
            self.assertEqual(self.crowd, [])
            held.check()

    def test_busy_server_does_not_count_as_unavailable(self):
        self.fill()
        locks = Client(self.server.url, patience=1.5)
        for call in lambda: locks.lock("a"), lambda: locks.get("a"):
            began = time.monotonic()
            with self.assertRaisesRegex(Error, "connections") as refused:
                call()
            self.assertEqual(refused.exception.code, "limit")
            self.assertNotIsInstance(refused.exception, Unavailable)
            self.assertLess(time.monotonic() - began, 10)

    def test_next_server_is_asked(self):
        other = Server()
        self.addCleanup(other.remove)
        self.fill()
        locks = Client([self.server.url, other.url], patience=0)
        locks.unlock(locks.lock("a"))

    def test_hold_at_a_full_server_is_extended(self):
        proxy = Proxy(self.server.port)
        self.addCleanup(proxy.close)
        with Client(proxy.url).hold("a") as held:
            proxy.refuses = True
            proxy.cut()
            self.fill()
            proxy.refuses = False
            extended = held._lease.extended
            extend_soon(held.uid)
            eventually(lambda: held._lease.extended > extended)
            held.check()
        self.leave()
        self.assertFalse(Client(self.server.url).check("a"))


class BusyQueueTest(unittest.TestCase):
    """A request waits over plain HTTP at a server that admits three waiting
    requests, and so rejects its renewals."""

    def test_thread_keeps_its_queue_position(self):
        def wait(locks):
            with locks.hold("a") as held:
                return held.version

        self.check(wait)

    def test_coroutine_keeps_its_queue_position(self):
        async def wait(locks):
            async with locks.hold("a") as held:
                return held.version

        self.check(lambda locks: asyncio.run(wait(locks)))

    def check(self, wait):
        self.enterContext(mock.patch.object(_http_wait, "RESEND_INTERVAL", 3))
        pool = self.enterContext(ThreadPoolExecutor())
        server = Server("-N", "--max-under-way", "4")
        self.addCleanup(server.remove)
        proxy = HTTPProxy(server.port)
        self.addCleanup(proxy.close)
        locks = Client(server.url, patience=30)

        def wait_behind():
            grant = locks.lock("a", exp=600, wait=60)
            locks.unlock(grant)
            return grant.version

        blocker = locks.lock("a", exp=600)
        first = pool.submit(wait, Client(proxy.url, patience=0))
        eventually(lambda: locks.get("a").waiters)
        others = [pool.submit(wait_behind) for _ in range(2)]
        eventually(lambda: len(locks.get("a").waiters) == 3)
        # The second renewal shows that the client has handled the rejection of
        # the first.
        sent = proxy.locks
        eventually(lambda: first.done() or proxy.locks >= sent + 2)
        locks.unlock(blocker)
        version = first.result(60)
        for other in others:
            self.assertLess(version, other.result(60))


class RetriesTest(unittest.TestCase):
    def test_last_word_of_the_servers_counts(self):
        """Rounds over two servers, and whether these count as busy."""
        busy = "busy", "busy"
        for rounds, expected in (
            ([busy], True),
            ([("busy", "away")], True),
            ([("no leader", "busy")], True),
            ([busy, ("silent", "away")], True),
            ([busy, ("reset", "reset"), ("silent", "silent")], True),
            ([busy, ("away", "away")], False),
            ([busy, ("no leader", "away")], False),
            ([("silent", "silent")], False),
        ):
            with self.subTest(rounds):
                retries = Retries(3600)
                for number, names in enumerate(rounds, 1):
                    for name in names:
                        failure = self.failure(name)
                        retries.add(failure, time.monotonic())
                    if number == len(rounds):
                        retries._patience = 0
                        with self.assertRaises(Error) as raised:
                            retries.end_round(failure)
                    else:
                        retries.end_round(failure)
                found = isinstance(raised.exception, Busy)
                self.assertEqual(found, expected)

    def failure(self, name):
        return {
            "busy": Busy("connections", 1),
            "away": Unavailable("connection refused"),
            "no leader": Unavailable("no leader", retry_after=1),
            "silent": Unavailable("does not answer", silent=True),
            "reset": Unavailable("connection reset", outcome_unknown=True),
        }[name]

    def test_crowd_does_not_return_at_once(self):
        pauses = []
        for _ in range(100):
            retries = Retries(3600)
            failure = Busy("connections", 1)
            retries.add(failure, time.monotonic())
            pauses.append(retries.end_round(failure))
        self.assertGreaterEqual(min(pauses), 1)
        self.assertGreater(max(pauses) - min(pauses), 0.6)


if __name__ == "__main__":
    unittest.main()
