"""Responses and connections that a pause of the program must not discard."""

import asyncio
import select
import time
from unittest import mock

from holdfast_lock import Client, _keeper, _loops, _race, _sockets, _watchdog
from holdfast_lock._registry import service_of

from .harness import Proxy, TestCase, eventually_async
from .test_stall import await_renewal

TIMEOUT = 2.0
CHECK = "check", {"keys": ["paused"]}


def pause_until_readable(sock, seconds):
    """Blocks until a response is waiting and `seconds` have passed."""
    select.select([sock], [], [], 60)
    time.sleep(seconds)


class PauseTest(TestCase):
    def setUp(self):
        self.enterContext(mock.patch.object(_watchdog, "QUIET", 600))
        self.proxy = Proxy(self.server.port)
        self.addCleanup(self.proxy.close)
        self.client = Client(self.proxy.url)
        self.service = service_of(self.client._settings)

    def test_renewal_reads_a_response_that_arrived_during_a_pause(self):
        service = self.service
        link = _sockets.open_link(service, service.server, 60, True)
        self.addCleanup(link.close)
        receive = link.receive

        def time_out_and_pause(timeout):
            # This is what gevent does if another greenlet blocks between the
            # expiry of a timer and the resumption of its greenlet.
            link.receive = receive
            pause_until_readable(link.sock, TIMEOUT)
            raise TimeoutError

        link.receive = time_out_and_pause
        (reply,) = link.ask_all([CHECK], TIMEOUT, _race.Race(service, None))
        self.assertEqual(reply["status"], 200)

    def pause_before_first_renewal(self, during_pause):
        """Renews a lock whose request left a stream that is now stale."""
        with mock.patch.object(self.service.keeper, "start"):
            held = self.enterContext(self.client.hold(self.id(), exp=600))
        self.service.links[0].used -= 60
        held._lease.extended -= 60
        during_pause()
        self.service.keeper.start()
        await_renewal(held)

    def test_first_renewal_after_a_pause_needs_no_handshake(self):
        self.pause_before_first_renewal(
            lambda: setattr(self.proxy, "ignores", 1000)
        )
        self.proxy.ignores = 0

    def test_first_renewal_after_a_pause_also_tries_a_new_connection(self):
        self.enterContext(mock.patch.object(_keeper, "RESPONSE_TIMEOUT", 60))
        self.pause_before_first_renewal(self.proxy.forget)

    async def channel(self):
        return await _loops.loop_of(self.service)._open(self.service.server)

    def test_call_reads_a_response_that_arrived_while_the_loop_blocked(self):
        async def main():
            channel = await self.channel()
            call = asyncio.create_task(channel.ask(*CHECK, TIMEOUT))
            await asyncio.sleep(0)
            channel._flush()
            sock = channel._transport.get_extra_info("socket")
            pause_until_readable(sock, TIMEOUT)
            return await call

        self.assertEqual(asyncio.run(main())["status"], 200)

    def test_http_request_reads_a_response_after_the_loop_blocked(self):
        self.proxy.freeze()

        async def main():
            loop, exchange = _loops.loop_of(self.service), mock.Mock()
            exchange.transport = None
            arguments = "GET", "healthz", {}, None, 2 * TIMEOUT, exchange
            call = asyncio.create_task(
                loop.request(self.service.server, *arguments)
            )
            await eventually_async(lambda: exchange.transport)
            self.proxy.running.set()
            sock = exchange.transport.get_extra_info("socket")
            pause_until_readable(sock, 2 * TIMEOUT)
            return await call

        self.assertEqual(asyncio.run(main())["status"], 200)

    def test_heartbeat_reads_a_pong_that_arrived_during_a_pause(self):
        async def main():
            channel = await self.channel()
            channel.calls[0] = asyncio.get_running_loop().create_future()
            channel._received -= 60
            channel._beat()  # sends a ping
            sock = channel._transport.get_extra_info("socket")
            pause_until_readable(sock, 0)
            channel._beat()  # after SIGCONT, timers run before any I/O
            await asyncio.sleep(0.1)
            return channel.broken

        self.assertIsNone(asyncio.run(main()))

    def test_silent_server_still_times_out(self):
        async def main():
            channel = await self.channel()
            self.proxy.freeze()
            with self.assertRaises(TimeoutError):
                await channel.ask(*CHECK, 0.3)

        asyncio.run(main())
