"""Renewals while the service stalls and new connections do not open."""

import math
import socket
from unittest import mock

from holdfast_lock import (
    Client, _keeper, _keeper_stream, _race, _sockets, _watchdog,
)
from holdfast_lock._registry import service_of, services

from .harness import Proxy, Server, TestCase, eventually, extend_soon
from .test_proxies import HTTPProxy


def await_renewal(held):
    """Has the keeper renew a lock now, and waits until it has succeeded."""
    before = held._lease.extended

    def renewed():
        if held._lease.extended > before:
            return True
        extend_soon(held.uid)

    eventually(renewed)


def service_holding(held):
    return next(s for s in services() if held.uid in s.leases)


def await_new_stream(held):
    """Starts a renewal, and waits until the keeper has another stream."""
    stream = service_holding(held).keeper._stream
    unchanged = stream.link, None
    eventually(lambda: extend_soon(held.uid) or stream.link not in unchanged)


class StallTest(TestCase):
    def setUp(self):
        self.enterContext(mock.patch.object(_keeper, "RESPONSE_TIMEOUT", 0.4))
        self.enterContext(mock.patch.object(_keeper, "ROUND", 0.1))
        self.enterContext(mock.patch.object(_keeper_stream, "MAX_SILENCE", 60))

    def proxy(self, kind=Proxy):
        proxy = kind(self.server.port)
        self.addCleanup(proxy.close)
        return proxy

    def hold(self, *servers):
        """Returns a lock whose keeper has a stream to the first server."""
        locks = Client([server.url for server in servers])
        held = self.enterContext(locks.hold(self.id(), exp=600))
        await_renewal(held)
        return held

    def survive_stall(self, *proxies):
        held = self.hold(*proxies)
        for proxy in proxies:
            proxy.ignores = math.inf
            self.addCleanup(setattr, proxy, "ignores", 0)
            proxy.freeze()
        eventually(lambda: extend_soon(held.uid) or held._lease.renew_error)
        eventually(lambda: any(proxy.ignored for proxy in proxies))
        for proxy in proxies:
            proxy.running.set()
        await_renewal(held)

    def test_renewal_uses_the_old_stream_while_handshakes_hang(self):
        self.survive_stall(self.proxy())

    def test_renewal_uses_the_old_stream_although_there_are_more_servers(self):
        self.survive_stall(self.proxy(), self.proxy(), self.proxy())

    def test_long_attempt_does_not_count_as_idle_time(self):
        self.enterContext(mock.patch.object(_keeper, "IDLE", 0.3))
        self.survive_stall(self.proxy())

    def test_first_renewal_uses_the_stream_of_the_lock_request(self):
        for module in _keeper, _keeper_stream:
            self.enterContext(mock.patch.object(module, "IDLE", 60))
        proxy = self.proxy()
        locks = Client(proxy.url)
        locks.check("first")
        proxy.ignores = math.inf
        with locks.hold("first", exp=600) as held:
            await_renewal(held)
            proxy.ignores = 0

    def test_renewal_moves_to_the_replacement(self):
        self.enterContext(mock.patch.object(_watchdog, "PONG_TIMEOUT", 60))
        proxy = self.proxy()
        held = self.hold(proxy)
        proxy.forget()
        await_renewal(held)
        await_renewal(held)

    def test_renewal_uses_http_if_the_replacement_is_rejected(self):
        proxy = self.proxy()
        held = self.hold(proxy)
        proxy.target = self.proxy(HTTPProxy).listener.getsockname()[1]
        self.addCleanup(setattr, proxy, "target", self.server.port)
        proxy.forget()
        await_renewal(held)
        await_renewal(held)

    def test_renewal_skips_dead_and_foreign_servers(self):
        dead, stranger = Server(), Server()
        self.addCleanup(dead.remove)
        self.addCleanup(stranger.remove)
        dead.kill()
        self.enterContext(
            mock.patch("holdfast_lock._health._CONNECTED_HEAD_START", 60)
        )
        first = self.proxy()
        held = self.hold(first, dead, stranger, self.server)
        first.freeze()
        await_renewal(held)
        await_renewal(held)

    def test_race_continues_between_attempts(self):
        self.enterContext(mock.patch.object(_race, "AFTER_SILENCE", [0.1] * 7))
        proxy = self.proxy()
        held = self.hold(proxy)
        # The next attempt would come after 60 s.
        self.enterContext(mock.patch.object(_keeper, "ROUND", 60))
        held._lease.exp = 1800
        proxy.ignores = 5
        proxy.forget()
        await_new_stream(held)

    def test_timeout_during_a_race_does_not_change_the_server(self):
        self.enterContext(mock.patch.object(_watchdog, "QUIET", 0.01))
        proxies = self.proxy(), self.proxy()
        held = self.hold(*proxies)
        for proxy in proxies:
            proxy.freeze()
        service = service_holding(held)
        with (
            mock.patch.object(_watchdog, "PONG_TIMEOUT", 0),
            mock.patch.object(_keeper, "RESPONSE_TIMEOUT", 2),
            mock.patch.object(service, "attempt_failed") as attempt_failed,
        ):
            lease = held._lease
            eventually(lambda: extend_soon(held.uid) or lease.renew_error)
            for proxy in proxies:
                proxy.running.set()
            await_renewal(held)
        attempt_failed.assert_not_called()

    def test_first_handshake_that_times_out_starts_a_race(self):
        self.enterContext(mock.patch.object(_race, "AFTER_SILENCE", [0.1] * 7))
        self.enterContext(mock.patch.object(_keeper, "ROUND", 60))
        proxy = self.proxy()
        locks = Client(proxy.url)
        with locks.hold("unlucky", exp=1800) as held:
            locks.close()
            proxy.ignores = 4
            await_new_stream(held)

    def test_stream_survives_a_batch_that_fills_the_socket_buffer(self):
        self.enterContext(mock.patch.object(_watchdog, "PONG_TIMEOUT", 60))
        proxy = self.proxy()
        service = service_of(Client(proxy.url)._settings)
        link = _sockets.open_link(service, service.server, 30, True)
        self.addCleanup(link.close)
        link.sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 16)
        race = _race.Race(service, None)
        proxy.freeze()
        calls = [("extend", {"uid": "u" * 200, "exp": 1})] * 1000
        while not link._unsent:
            self.assertRaises(TimeoutError, link.ask_all, calls, 0.1, race)
        proxy.running.set()
        (reply,) = link.ask_all(calls[:1], 30, race)
        self.assertEqual(reply["id"], link._last)
