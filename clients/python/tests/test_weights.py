"""Locks that take several of a semaphore's permits."""

import asyncio
import math
import unittest
from concurrent.futures import ThreadPoolExecutor
from fractions import Fraction
from unittest import mock

from holdfast_lock import (
    AsyncClient, Client, Deadlock, Error, Key, Locked, Unavailable, _locking,
)

from .harness import Proxy, Server, TestCase, eventually

NODE_DOWN = {
    "status": 503,
    "error": "unavailable",
    "message": "weight: the first weighted lock needs every node",
}


class WeightsTest(TestCase):
    def setUp(self):
        self.key = self.id().rpartition(".")[2]

    def permits(self, weight):
        return Key(self.key, "shared", 64, weight=weight)

    def test_weights_add_up_to_the_limit(self):
        async def lock(weight):
            locks = AsyncClient(self.server.url)
            return await locks.lock(self.permits(weight), wait=0)

        with self.locks.hold(self.permits(40)):
            with self.assertRaises(Locked) as raised:
                asyncio.run(lock(25))
            self.assertEqual(raised.exception.blockers[0].weight, 40)
            asyncio.run(lock(23))
            asyncio.run(lock(1))
            weights = [h.weight for h in self.locks.get(self.key).holders]
            self.assertEqual(sorted(weights), [1, 23, 40])

    def test_waiters_and_the_history_show_weights(self):
        grant = self.locks.lock(self.permits(40), exp=600)
        self.assertRaises(Locked, self.locks.lock, self.permits(50), wait=0.1)
        with ThreadPoolExecutor(1) as pool:
            pool.submit(self.locks.lock, self.permits(30), wait=60)
            try:
                eventually(lambda: self.locks.history(self.key).waiting)
                (waiter,) = self.locks.get(self.key).waiters
                history = self.locks.history(self.key)
            finally:
                self.locks.unlock(grant)
        entries = waiter, *history.waiting, *history.holds, *history.abandoned
        self.assertEqual([entry.weight for entry in entries], [30, 30, 40, 50])

    def test_events_show_weights(self):
        with ThreadPoolExecutor(1) as pool:
            events = self.locks.events(self.key)
            first = pool.submit(next, events)
            while not first.done():
                self.locks.unlock(self.locks.lock(self.permits(40)))
            events.close()
        self.assertEqual(first.result().weight, 40)

    def test_upgrade_of_a_weighted_lock_is_exclusive(self):
        with self.locks.hold(self.permits(40)) as held:
            self.locks.upgrade(held)
            (holder,) = self.locks.get(self.key).holders
            self.assertEqual((holder.mode, holder.weight), ("exclusive", 1))

    def test_nested_locks_add_their_weights(self):
        hold = self.locks.hold
        self.locks.lock(self.permits(4), exp=600)  # could still be released
        with hold(self.permits(30)), hold(self.permits(20)):
            with self.assertRaises(Deadlock), hold(self.permits(15), wait=20):
                pass
            with self.assertRaises(Locked), hold(self.permits(14), wait=0.1):
                pass
            with hold(self.permits(10)):
                pass

    def test_nested_locks_of_a_coroutine_add_their_weights(self):
        async def nest():
            hold = AsyncClient(self.server.url).hold
            async with hold(self.permits(40)):
                async with hold(self.permits(40), wait=20):
                    pass

        self.assertRaises(Deadlock, asyncio.run, nest())

    def test_weights_in_another_service_do_not_count(self):
        other = Server()
        self.addCleanup(other.remove)
        with Client(other.url).hold(self.permits(40)):
            with self.locks.hold(self.permits(40)) as held:
                held.check()

    def test_weights_of_the_owners_in_within_add_up(self):
        lock = self.locks.lock
        *outer, _ = [lock(self.permits(w), exp=600) for w in (30, 20, 4)]
        for weight, wait, error in (15, 20, Deadlock), (14, 0.1, Locked):
            with self.assertRaises(error):
                lock(self.permits(weight), wait=wait, within=outer)

    def wait_for_a_node(self, call):
        """Runs `call` with two servers that reject every request, and returns
        the warnings."""
        second = Proxy(self.server.port)
        self.addCleanup(second.close)
        asked = set()

        def reject(service, server, op, body):
            asked.add(server.port)
            return NODE_DOWN
            yield

        with (
            mock.patch.object(_locking, "ask", reject),
            self.assertLogs("holdfast_lock", "WARNING") as logs,
            self.assertRaisesRegex(Unavailable, "needs every node"),
        ):
            call([self.server.url, second.url])
        self.assertEqual(len(asked), 1, "the client left a working server")
        return [record.getMessage() for record in logs.records]

    def test_wait_for_a_node_is_explained_once(self):
        def threads(urls):
            Client(urls, patience=1).lock(self.permits(2))

        def coroutines(urls):
            asyncio.run(AsyncClient(urls, patience=1).lock(self.permits(2)))

        for call in threads, coroutines:
            self.assertEqual(
                self.wait_for_a_node(call),
                [f"waiting for the lock service: {NODE_DOWN['message']}"],
            )


class ArgumentsTest(unittest.TestCase):
    locks = Client("127.0.0.1:1")  # `hold` does not connect

    def test_bad_weights_are_invalid_without_a_request(self):
        bad = 0, -1, 1.5, 65, 10**400, math.nan, math.inf, "2", True, [2]
        keys = [Key("a", "shared", 64, weight) for weight in bad]
        keys += [Key("a", weight=2), Key("a", "shared", weight=2)]
        keys += [Key("a", "exclusive", 64, 2)]
        for key in keys:
            with self.subTest(key):
                with self.assertRaisesRegex(Error, "^weight: ") as raised:
                    self.locks.hold(key)
                self.assertEqual(raised.exception.code, "invalid")

    def test_limit_must_be_finite(self):
        with self.assertRaisesRegex(ValueError, "^limit: "):
            self.locks.hold("a", mode="shared", limit=math.nan)

    def test_whole_numbers_are_sent_as_integers_and_1_is_omitted(self):
        for weight, sent in (2.0, 2), (Fraction(2), 2), (1, 0), (None, 0):
            hold = self.locks.hold(Key("a", "shared", 64, weight))
            (key,) = hold._request.keys
            self.assertIs(key.get("weight", 0), sent)

    def test_misplaced_weight_is_explained(self):
        with self.assertRaisesRegex(TypeError, r"use Key\("):
            self.locks.hold("a", mode="shared", limit=64, weight=2)
        with self.assertRaisesRegex(ValueError, "a slot cannot"):
            self.locks.slot(Key("a", "shared", 4, weight=2), 4)
