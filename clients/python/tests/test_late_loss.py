"""A lock that expires while the keeper is blocked in a call for another."""

import contextlib
import threading
from unittest import mock

from holdfast_lock import Client, Lost, _keeper, _watchdog

from .harness import Proxy, TestCase, eventually
from .test_stall import service_holding


class LateLossTest(TestCase):
    def setUp(self):
        # The blocked call outlasts every wait in these tests, so they do not
        # depend on how soon a thread is scheduled.
        self.enterContext(mock.patch.object(_keeper, "RESPONSE_TIMEOUT", 120))
        self.enterContext(mock.patch.object(_watchdog, "QUIET", 600))
        self.proxy = Proxy(self.server.port)
        self.addCleanup(self.proxy.close)
        self.client = Client(self.proxy.url)
        self.long = self.hold("long", exp=900)
        self.keeper = service_holding(self.long).keeper
        # The first renewal opens the keeper's stream.
        granted = self.long._lease.extended
        self.make_long_lock_due()
        eventually(lambda: self.long._lease.extended > granted)

    def hold(self, name, **options):
        """Returns a lock that is released at the end of the test."""
        stack = contextlib.ExitStack()

        def release():
            for running in self.proxy.running, *self.proxy.forgotten:
                running.set()
            with contextlib.suppress(Lost):
                stack.close()

        self.addCleanup(release)
        block = self.client.hold(f"{self.id()}/{name}", **options)
        return stack.enter_context(block)

    def make_long_lock_due(self):
        self.long._lease.extended -= 300
        self.keeper.wake()

    def block_keeper(self):
        """Starts a silent outage, and has the keeper renew the long lock."""
        self.proxy.freeze()
        self.make_long_lock_due()

    def test_loss_is_reported_during_the_renewal_of_another_lock(self):
        reported = threading.Event()
        self.hold("short", exp=3, on_lost=reported.set)
        self.block_keeper()
        self.assertTrue(reported.wait(30), "on_lost was not called in 30 s")
        self.assertFalse(self.long.lost.is_set(), "the long lock was lost too")

    def test_loss_is_reported_if_the_call_started_before_the_grant(self):
        link, reported = self.keeper._stream.link, threading.Event()
        last_call = link._last
        self.proxy.forget()
        self.make_long_lock_due()
        eventually(lambda: link._last > last_call)
        self.hold("short", exp=3, on_lost=reported.set)
        self.assertTrue(reported.wait(30), "on_lost was not called in 30 s")

    def test_pause_does_not_end_a_lock_whose_response_is_unread(self):
        reported = threading.Event()
        short = self.hold("short", exp=90, on_lost=reported.set)
        lost, link = self.long.lost, self.keeper._stream.link
        last_call = link._last
        self.block_keeper()
        eventually(lambda: link._last > last_call)
        # After a pause of the process, both locks seem to have expired.
        self.long._lease.extended -= 900
        short._lease.extended -= 900
        self.assertTrue(reported.wait(30), "on_lost was not called in 30 s")
        self.proxy.running.set()
        eventually(lambda: lost.is_set() or self.long._lease.left())
        self.assertFalse(lost.is_set(), "the renewed lock was lost")
