"""The timing of pings and races, with a virtual clock and without sockets."""

import math
import unittest
from unittest import mock

from holdfast_lock import Client
from holdfast_lock._errors import Restarting
from holdfast_lock._race import Replaced
from holdfast_lock._service import Service
from holdfast_lock._watchdog import Watchdog

from .test_logs import record_logs


class RaceTest(unittest.TestCase):
    def setUp(self):
        self.now = 0.0
        self.enterContext(
            mock.patch("holdfast_lock._clock.now", lambda: self.now)
        )
        self.pings, self.starts, self.ends, self.hosts = [], [], [], ""
        self.errors = {}  # by host
        self.handshake_time = math.inf
        self.watch("a")

    def watch(self, hosts):
        """Watches a stream to the first host, with one call in flight."""
        self.service = Service(Client(list(hosts))._settings)
        self.service.fastest_handshake = 0.01
        self.watchdog = Watchdog(self.service, self.service.server, self.dial)
        self.watchdog.call_sent(self.now)

    def dial(self, server):
        began = self.now
        self.starts.append(round(began, 1))
        self.hosts += server.host
        if server.host in self.errors:
            raise self.errors[server.host]
        try:
            while self.now < began + self.handshake_time:
                yield
            return server.host
        finally:
            self.ends.append(round(self.now, 1))

    def run_for(self, seconds):
        end = self.now + seconds
        while self.now < end:
            delay = self.watchdog.check(lambda _, p: self.pings.append(p))
            self.now = min(self.now + delay, end)

    def pong_after(self, seconds):
        """Responds to the next ping, and returns whether a race started."""
        pings, starts = len(self.pings), len(self.starts)
        while len(self.pings) == pings:
            self.run_for(0.01)
        self.run_for(seconds)
        self.watchdog.data_received(self.now)
        self.watchdog.pong_received(self.pings[-1])
        return len(self.starts) > starts

    def test_silence_causes_one_ping_and_eight_paced_handshakes(self):
        self.run_for(60)
        self.assertEqual(len(self.pings), 1)
        self.assertEqual(self.starts, [1, 2, 3, 3.5, 4, 4.4, 4.8, 5.2])
        self.assertEqual(self.ends, [3, 3, 3.5, 4, 4.4, 4.8, 5.2, 10.2])

    def test_data_ends_the_race_and_excuses_earlier_calls(self):
        self.pong_after(2)
        self.assertEqual((self.starts, self.ends), ([1, 2], [2.5, 2.5]))
        self.assertTrue(self.watchdog.excuses(0))
        self.assertFalse(self.watchdog.excuses(3))

    def test_slow_link_gets_time_for_its_handshakes(self):
        self.service.fastest_handshake = self.handshake_time = 2.4
        self.assertRaises(Replaced, self.run_for, 3.5)
        self.assertEqual(len(self.ends), len(self.starts))

    def test_slow_link_stops_racing_until_it_is_fast_again(self):
        delays = 0.4, 1.2, 1.2, 1.2, 1.2, 0.1, 0.6
        raced = [self.pong_after(delay) for delay in delays]
        self.assertEqual(raced, [False, True, True, False, False, False, True])

    def test_round_trips_around_the_pong_timeout_cause_one_race(self):
        raced = [self.pong_after(delay) for delay in (0.6, 0.4) * 3]
        self.assertEqual(raced, [True] + [False] * 5)

    def test_pong_timeout_is_bounded(self):
        raced = [self.pong_after(4.1) for _ in range(6)]
        self.assertEqual(raced, [True] * 6)

    def test_lost_race_is_followed_by_a_pause(self):
        raced = [self.pong_after(10) for _ in range(3)]
        self.assertEqual(raced, [True, False, True])

    def test_outcomes_are_logged(self):
        log = record_logs(self)
        self.pong_after(2)
        self.pong_after(12)
        self.pong_after(5)
        log.wait_for("race skipped")
        self.assertRegex(
            "\n".join(record.getMessage() for record in log.records),
            r"race started: a:80 is silent\n"
            r"race cancelled after 1.5 s: the silent stream has recovered\n"
            r"race started: a:80 is silent\n"
            r"race lost after 9.2 s: no handshake succeeded\n"
            r"race skipped: races are paused for [\d.]+ s$",
        )

    def test_blocked_process_sends_no_burst_of_handshakes(self):
        self.now = 10
        self.run_for(0.6)
        self.now = 20
        self.run_for(0.6)
        self.assertEqual(self.starts, [10.5, 20])
        self.assertEqual(self.ends, [], "a handshake was cancelled early")

    def test_servers_take_turns_and_the_silent_one_is_last(self):
        self.watch("abc")
        self.run_for(60)
        self.assertEqual(self.hosts, "bcabcabc")

    def test_unreachable_address_costs_no_turn(self):
        self.watch("abc")
        self.errors["b"] = ConnectionRefusedError()
        self.run_for(1.5)
        self.assertEqual(self.hosts, "bc")

    def test_rejection_starts_a_race_only_with_one_url(self):
        self.errors["a"] = Restarting({})
        for hosts, expected in ("a", 9), ("ab", 1):
            self.watch(hosts)
            self.starts.clear()
            race = self.watchdog.race
            race.try_once([self.service.server])
            while (delay := race.check()) < math.inf:
                self.now += delay
            self.assertEqual(len(self.starts), expected)
