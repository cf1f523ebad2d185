"""A process with 1,000 locks and the default TTL keeps them through a short
restart, although the server is not ready for its first connections."""

import contextlib
import contextvars
import socket
import ssl
import subprocess
import tempfile
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from holdfast_lock import Client

from .harness import BINARY, Proxy, Server, eventually, reserve

LOCKS = 1000
OUTAGE = 1.0

# Each connection takes this long, like a TLS handshake between two zones.
# Renewing the locks over one connection each would then outlast their TTL.
CONNECT_TIME = 0.01


class Route(Proxy):
    """A slow proxy that sends its next connections to the ports in `detours`,
    and all later ones to the server."""

    def __init__(self, port):
        self.detours = []
        super().__init__(port)
        self.url = self.url.replace("http:", "https:")

    @property
    def target(self):
        time.sleep(CONNECT_TIME)
        return self.detours.pop() if self.detours else self._port

    @target.setter
    def target(self, port):
        self._port = port


def for_each(function, items):
    """Makes the calls concurrently, so that they share the server's syncs."""
    with ThreadPoolExecutor(16) as pool:
        return list(pool.map(function, items))


def unused_port():
    return reserve(("127.0.0.1", 0)).getsockname()[1]


def is_listening(port):
    with socket.socket() as sock:
        return sock.connect_ex(("127.0.0.1", port)) == 0


class ManyLocksTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        certs = cls.enterClassContext(tempfile.TemporaryDirectory())
        for arguments in ["ca"], ["server", "server", "127.0.0.1"]:
            command = [BINARY, "cert", *arguments, "--dir", certs]
            subprocess.run(command, check=True, capture_output=True)
        cls.tls = ssl.create_default_context(cafile=f"{certs}/ca.pem")
        cls.tls_flags = [
            *("--tls-cert", f"{certs}/server.pem"),
            *("--tls-key", f"{certs}/server-key.pem"),
        ]
        # A node that cannot reach its cluster never finishes starting.
        cls.starting_port = unused_port()
        starting = Server(
            *("--node-id", "a", "--peer-addr", f"127.0.0.1:{unused_port()}"),
            *("--join", f"https://127.0.0.1:{unused_port()}"),
            *cls.tls_flags,
            port=cls.starting_port,
        )
        cls.addClassCleanup(starting.remove)
        eventually(lambda: is_listening(cls.starting_port))

    def test_one_url(self):
        self.assert_locks_survive(urls=1, rejections=1)

    def test_several_urls_that_reject_only_the_handshake(self):
        self.assert_locks_survive(urls=2, rejections=1)

    def test_several_urls_that_also_reject_a_renewal(self):
        self.assert_locks_survive(urls=2, rejections=2)

    def assert_locks_survive(self, urls, rejections):
        """Restarts the server, and then lets a starting server respond to the
        first `rejections` connections to each URL."""
        server = Server("--data-dir", "data", *self.tls_flags)
        self.addCleanup(server.remove)
        routes = [Route(server.port) for _ in range(urls)]
        for route in routes:
            self.addCleanup(route.close)
        locks = Client(",".join(route.url for route in routes), tls=self.tls)
        lost = []
        stacks = [contextlib.ExitStack() for _ in range(LOCKS)]

        def acquire(i):
            block = locks.hold(f"part/{i}", on_lost=lambda: lost.append(i))
            # In a context of its own, a lock is not nested in the others.
            return contextvars.Context().run(stacks[i].enter_context, block)

        self.addCleanup(for_each, contextlib.ExitStack.close, stacks)
        holds = for_each(acquire, range(LOCKS))
        # The keeper now has a stream, and the outage starts with a fresh TTL.
        self.await_renewals(holds, lost)

        for route in routes:
            route.refuses = True
        back_at = time.monotonic() + OUTAGE
        server.kill()
        server.start()
        time.sleep(max(0, back_at - time.monotonic()))
        for route in routes:
            route.detours = [self.starting_port] * rejections
            route.refuses = False

        self.await_renewals(holds, lost)
        self.assertEqual(len(lost), 0, "locks were lost")
        self.assertIn([], [route.detours for route in routes])
        self.assertEqual(len(list(locks.list("part/"))), LOCKS)

    def await_renewals(self, holds, lost):
        """Waits until every lock has been renewed, or any lock is lost."""
        since = [(held._lease, held._lease.extended) for held in holds]
        eventually(lambda: lost or all(e.extended > at for e, at in since))
