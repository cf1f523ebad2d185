"""Which failures of the TLS handshake the client retries."""

import asyncio
import itertools
import socket
import ssl
import subprocess
import tempfile
import time
import unittest
from unittest import mock

from holdfast_lock import (
    AsyncClient, Client, Unavailable, _keeper, _race, _sockets,
)

from .harness import BINARY, Proxy, Server, eventually
from .test_stall import await_renewal, service_holding


def check(kind, url, tls):
    """Makes a call with a client of the given class."""
    result = kind(url, tls=tls, patience=30).check("a")
    return asyncio.run(result) if kind is AsyncClient else result


class ClosingProxy(Proxy):
    """Closes its first connections in the middle of the handshake."""

    def _accept(self):
        for _ in range(3):
            client, _ = self.listener.accept()
            with client:
                if self.closing:
                    return
                client.shutdown(socket.SHUT_WR)
                while client.recv(1 << 16):
                    pass
        super()._accept()


class SlowProxy(Proxy):
    """Forwards nothing during the first `delay` seconds of a connection."""

    delay = 0

    def _start(self, work, *arguments):
        def delayed(delay):
            time.sleep(delay)
            work(*arguments)

        super()._start(delayed, self.delay)


class HandshakeTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        certs = cls.enterClassContext(tempfile.TemporaryDirectory())
        for arguments in ["ca"], ["server", "server", "127.0.0.1"]:
            command = [BINARY, "cert", *arguments, "--dir", certs]
            subprocess.run(command, check=True, capture_output=True)
        cls.server = Server(
            *("-N", "--tls-cert", f"{certs}/server.pem"),
            *("--tls-key", f"{certs}/server-key.pem"),
        )
        cls.addClassCleanup(cls.server.remove)
        cls.tls = ssl.create_default_context(cafile=f"{certs}/ca.pem")

    def url_of(self, proxy):
        self.addCleanup(proxy.close)
        return proxy.url.replace("http:", "https:")

    def test_closed_connection_is_retried(self):
        for kind in Client, AsyncClient:
            with self.subTest(kind):
                url = self.url_of(ClosingProxy(self.server.port))
                self.assertFalse(check(kind, url, self.tls))

    def test_race_opens_a_stream_with_tls(self):
        proxy = Proxy(self.server.port)
        locks = Client(self.url_of(proxy), tls=self.tls, patience=0)
        locks.check("a")
        proxy.forget()
        self.assertFalse(locks.check("a"))

    def shorten_attempts(self):
        """Gives a renewal attempt 0.4 s, and a handshake a minute."""
        self.enterContext(mock.patch.object(_keeper, "RESPONSE_TIMEOUT", 0.4))
        self.enterContext(mock.patch.object(_keeper, "ROUND", 0.1))
        self.enterContext(mock.patch.object(_race, "RESPONSE_TIMEOUT", 60))

    def hold(self, *urls):
        """Returns a lock whose keeper has the client's only stream."""
        tls = self.tls if urls[0].startswith("https:") else None
        locks = Client(urls, tls=tls)
        held = self.enterContext(locks.hold(self.id(), exp=600))
        await_renewal(held)
        locks.close()
        return held

    def survive_slow_handshakes(self, proxy, *urls):
        self.shorten_attempts()
        held = self.hold(*urls)
        proxy.delay = 1.5
        proxy.cut()
        await_renewal(held)
        await_renewal(held)
        proxy.delay = 0

    def test_tls_handshake_outlives_the_renewal_attempt(self):
        proxy = SlowProxy(self.server.port)
        self.survive_slow_handshakes(proxy, self.url_of(proxy))

    def test_websocket_handshake_outlives_the_renewal_attempt(self):
        plain = Server()
        self.addCleanup(plain.remove)
        proxy = SlowProxy(plain.port)
        self.addCleanup(proxy.close)
        self.survive_slow_handshakes(proxy, proxy.url)

    def test_slow_handshake_continues_while_another_server_is_down(self):
        proxy, down = SlowProxy(self.server.port), Proxy(self.server.port)
        down.refuses = True
        urls = self.url_of(proxy), self.url_of(down)
        self.survive_slow_handshakes(proxy, *urls)

    def test_silent_handshakes_do_not_delay_the_next_one(self):
        self.shorten_attempts()
        proxy = Proxy(self.server.port)
        held = self.hold(self.url_of(proxy))
        proxy.ignores = 3
        proxy.cut()
        eventually(lambda: not proxy.ignores)
        await_renewal(held)
        for abandoned in proxy.ignored:
            abandoned.settimeout(30)
            while abandoned.recv(1 << 16):  # until the client has closed it
                pass

    def test_expiry_checks_are_frequent_only_shortly_before_an_expiry(self):
        proxy = Proxy(self.server.port)
        held = self.hold(self.url_of(proxy))
        keeper, lease = service_holding(held).keeper, held._lease
        self.assertEqual(keeper._notify_expired(), _keeper._MAX_EXPIRY_CHECK)
        with mock.patch.object(lease, "left", return_value=0.1):
            self.assertEqual(keeper._notify_expired(), 0.1)

    def test_tls_timeout_of_eventlet_counts_as_a_timeout(self):
        sock = mock.Mock()
        sock.recv.side_effect = ssl.SSLError("timed out")
        self.assertRaises(TimeoutError, _sockets.receive, sock, 0.1)

    def test_handshake_timeout_of_eventlet_is_retried(self):
        errors = itertools.chain(
            [ssl.SSLError("timed out")], itertools.repeat(mock.DEFAULT)
        )
        wrap = mock.Mock(wraps=self.tls.wrap_socket, side_effect=errors)
        url = self.url_of(Proxy(self.server.port))
        with mock.patch.object(self.tls, "wrap_socket", wrap):
            self.assertFalse(check(Client, url, self.tls))

    def test_wrong_ca_or_scheme_is_not_retried(self):
        plain = Server()
        self.addCleanup(plain.remove)
        untrusting = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        for server, hint in (self.server, "HOLDFAST_CA"), (plain, "http://"):
            for kind in Client, AsyncClient:
                with self.subTest(kind, hint=hint):
                    proxy = Proxy(server.port)
                    with self.assertRaisesRegex(Unavailable, hint):
                        check(kind, self.url_of(proxy), untrusting)
                    self.assertEqual(proxy.accepted, 1)
