"""What people type, and what they read then."""

import logging
import os
import pickle
import queue
import shutil
import subprocess
import sys
import tempfile
import threading
import unittest
import uuid
from datetime import timedelta
from pathlib import Path

from holdfast_lock import AsyncClient, Client, Key

from .harness import SOURCE, TestCase

# Arguments of hold(), and the expected error message.
REFUSED = [
    ({"exp": "10s"}, "exp: must be a number of seconds.*'10s'"),
    ({"exp": None}, "exp: must be a number of seconds.*None"),
    ({"exp": float("nan")}, "exp: .*nan"),
    ({"exp": float("inf")}, "exp: .*inf"),
    ({"exp": 0}, "exp: must be more than 0"),
    ({"exp": 100_000}, "exp: .*at most 86400 s.*100000"),
    ({"wait": "30"}, "wait: must be a number of seconds.*'30'"),
    ({"wait": -1}, "wait: .*-1"),
    ({"timeout": 30}, "'timeout'.*exp.*redis-py.*wait.*threading"),
    ({"ttl": 30}, "'ttl'.*exp"),
    ({"blocking_timeout": 3}, "'blocking_timeout'.*wait"),
    ({"colour": "red"}, "unexpected keyword argument 'colour'$"),
    ({"note": 7}, "note: must be a str, not 7"),
    ({"keys": 2031}, r'2031 \(int\).*f"invoice/{id}"'),
    ({"keys": uuid.UUID(int=7)}, r'\(UUID\).*f"invoice/{id}"'),
    ({"keys": b"k"}, r"b'k' \(bytes\)"),
    ({"keys": ["a", 7]}, r"7 \(int\)"),
    ({"keys": Key(7)}, r"key: must be a str, not 7 \(int\)"),
]


class ArgumentsTest(TestCase):
    def test_refusals_name_what_was_typed(self):
        for client in self.locks, AsyncClient(self.server.url):
            for arguments, words in REFUSED:
                with self.subTest(arguments):
                    with self.assertRaisesRegex(
                        (TypeError, ValueError), words
                    ):
                        client.hold(**{"keys": "k", **arguments})
        with self.assertRaisesRegex(TypeError, "lock.*'timeout'"):
            self.locks.lock("k", timeout=30)

    def test_wrong_types_are_refused_at_once(self):
        calls = [
            lambda locks: locks.unlock("k"),
            lambda locks: locks.lock("k", mode=object()),
        ]
        for number, call in enumerate(calls):
            # With a connection, and not yet with those of a busy thread.
            locks = Client(self.server.url, patience=number)
            locks.check("k")
            outcome = queue.SimpleQueue()

            def run(call=call, locks=locks, outcome=outcome):
                try:
                    outcome.put(call(locks))
                except Exception as error:
                    outcome.put(error)

            threading.Thread(target=run, daemon=True).start()
            self.assertIsInstance(
                outcome.get(timeout=30), (AttributeError, TypeError)
            )
            self.assertFalse(locks.check("k"))

    def test_timedelta_is_a_duration(self):
        minute = timedelta(minutes=1)
        with self.locks.hold("k", exp=minute, wait=minute) as held:
            self.assertGreater(held.left(), 30)
            with self.assertNoLogs():
                self.locks.hold("k", exp=timedelta(seconds=60_000))

    def test_milliseconds_are_taken_for_seconds_with_a_warning(self):
        with self.assertLogs("holdfast_lock", logging.WARNING) as logs:
            hold = self.locks.hold("k", exp=60_000)
        self.assertIn("60000 seconds, not milliseconds", logs.output[0])
        with hold as held:
            self.assertGreater(held.left(), 50_000)
        with self.assertNoLogs():
            self.locks.hold("k", exp=3600)

    def test_lock_is_not_for_a_block(self):
        with self.assertRaisesRegex(TypeError, r"use hold\(\)"):
            with self.locks.lock("k", exp=600):
                self.fail("nothing extends it")
        self.assert_free("k")


class ObjectsTest(TestCase):
    def test_clients_and_unused_holds_are_pickled(self):
        hold = self.locks.hold("k", note="pickled")
        with hold:
            self.assertTrue(self.locks.check("k"))
            with self.assertRaisesRegex(TypeError, "held.uid"):
                with self.locks.hold("other") as held:
                    pickle.dumps(held)
            locks, copy = pickle.loads(pickle.dumps((self.locks, hold)))
            self.assertTrue(locks.check("k"))
        with copy:
            (holder,) = locks.get("k").holders
        self.assertEqual(holder.note, "pickled")
        grant = locks.lock("k")
        self.assertEqual(pickle.loads(pickle.dumps(grant)), grant)
        locks.unlock(grant)

    def test_names_in_a_debugger(self):
        port = self.server.port
        self.assertEqual(repr(self.locks), f"<Client 127.0.0.1:{port}>")
        hold = self.locks.hold(["a", "b"])
        self.assertEqual(repr(hold), '<Hold "a", "b">')
        with hold as held:
            self.assertRegex(
                repr(held), rf'^<Held "a", "b", {held.uid}, \d\.\d s left>$'
            )
        self.assertRegex(repr(held), "unlocked>$")

    @unittest.skipUnless(
        shutil.which("mypy") or os.environ.get("HOLDFAST_TEST_ALL"),
        "this test needs mypy",
    )
    def test_types(self):
        program = Path(self.enterContext(tempfile.TemporaryDirectory()))
        program /= "program.py"
        program.write_text(
            """
from contextlib import aclosing, closing
from datetime import timedelta
from holdfast_lock import AsyncClient, Client, Held, fence

def work(locks: Client) -> None:
    with closing(locks.events("k")) as events:
        print(next(events).key)
    with locks.hold("k", exp=timedelta(1)) as held, locks.hold("l"):
        held.check()
    inner: Held
    with locks.hold("m", within=held) as inner:
        print(inner.uid)

async def work_async(locks: AsyncClient) -> None:
    async with aclosing(locks.events("k")) as events:
        print((await anext(events)).key)

def jobs(locks: Client) -> str | None:
    @locks.once(lambda number: f"mail/{number}", done=3600)
    def send(number: int) -> str:
        return f"mail {number}"

    with locks.once("k", done=3600) as held, fence.transaction(None, held):
        return send(7)

async def jobs_async(locks: Client, client: AsyncClient) -> str | None:
    async def send(number: int) -> str:
        return f"mail {number}"

    async with client.once("k", done=3600) as held:
        held.check()
    first = await locks.once("k", done=3600)(send)(1)
    return first or await client.once("k", done=3600)(send)(1)

def wrong(locks: Client) -> None:
    with locks.lock("k"):
        pass
    locks.hold("k", timeout=30)
    locks.once("k")
    locks.once("k", done=1)(len)("text").bit_length()
"""
        )
        cache = os.environ.get("MYPY_CACHE_DIR", program.parent)
        result = subprocess.run(
            ["mypy", "--strict", "--cache-dir", cache, program],
            cwd=SOURCE,
            capture_output=True,
            text=True,
        )
        lines = [
            int(line.split(":")[1])
            for line in result.stdout.splitlines()
            if ": error:" in line
        ]
        self.assertEqual(sorted(set(lines)), [37, 39, 40, 41], result.stdout)


if __name__ == "__main__":
    sys.exit(unittest.main())
