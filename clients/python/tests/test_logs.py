"""The debug log of failovers, which must never delay a renewal."""

import asyncio
import logging
import subprocess
import sys
import threading
import time

from holdfast_lock import AsyncClient, Client, _logs

from .harness import SOURCE, Proxy, TestCase, eventually, extend_soon, needs


class Recorder(logging.Handler):
    """A handler that blocks while `unblocked` is clear."""

    def __init__(self):
        super().__init__()
        self.records = []
        self.unblocked = threading.Event()
        self.unblocked.set()

    def emit(self, record):
        self.records.append(record)
        self.unblocked.wait()

    def wait_for(self, text):
        """Returns the first record whose message contains `text`."""
        def matches():
            return [r for r in self.records if text in r.getMessage()]

        eventually(matches)
        return matches()[0]


def record_logs(case):
    """Returns a Recorder for all messages until the end of a test."""
    log, recorder = logging.getLogger("holdfast_lock"), Recorder()
    case.addCleanup(log.setLevel, log.level)
    case.addCleanup(log.removeHandler, recorder)
    case.addCleanup(recorder.unblocked.set)
    log.addHandler(recorder)
    log.setLevel(logging.DEBUG)
    return recorder


class LogsTest(TestCase):
    def setUp(self):
        self.log = record_logs(self)
        self.proxy = Proxy(self.server.port)
        self.addCleanup(self.proxy.close)
        self.address = self.proxy.url.removeprefix("http://")

    def renew(self, held):
        extended = held._lease.extended
        extend_soon(held.uid)
        eventually(lambda: held._lease.extended > extended)

    def test_blocked_handler_delays_no_renewal(self):
        self.log.unblocked.clear()
        with Client(self.proxy.url).hold("a", exp=600) as held:
            self.renew(held)
            self.proxy.forget()
            self.renew(held)
            accepted, self.proxy.refuses = self.proxy.accepted, True
            self.proxy.cut()
            eventually(lambda: self.proxy.accepted > accepted + 1)
            self.proxy.refuses = False
            self.renew(held)
            renewed = time.time()
            self.log.unblocked.set()
        self.log.wait_for(f"race started: {self.address} is silent")
        won = self.log.wait_for(f"a stream to {self.address} is open")
        self.assertEqual(won.levelno, logging.DEBUG)
        self.assertLess(won.created, renewed)
        self.log.wait_for(f"streams to {self.address} retired: ")

    def test_race_of_a_coroutine_is_logged(self):
        async def call_twice():
            locks = AsyncClient(self.proxy.url)
            await locks.check("a")
            self.proxy.forget()
            await locks.check("a")

        asyncio.run(call_twice())
        self.log.wait_for(f"race started: {self.address} is silent")
        self.log.wait_for(f"a stream to {self.address} is open")

    def test_blocked_handler_keeps_only_the_newest_messages(self):
        self.log.unblocked.clear()
        _logs.debug("first")
        self.log.wait_for("first")
        for number in range(5000):
            _logs.debug("message %d", number)
        self.log.unblocked.set()
        self.log.wait_for("message 4999")
        self.assertLess(len(self.log.records), 1100)

    def output_of(self, setup):
        """Runs a program that logs before a fork, and just before it exits."""
        program = setup + """
import logging, os, sys
from holdfast_lock import _logs
logging.basicConfig(level=logging.DEBUG, format="%(message)s")
_logs.debug("before")
if os.fork():
    os.wait()
    _logs.debug("parent")
else:
    _logs.debug("child")
"""
        result = subprocess.run(
            [sys.executable, "-W", "ignore", "-c", program], cwd=SOURCE,
            capture_output=True, text=True, timeout=60,
        )
        return sorted(result.stderr.split())

    def test_each_message_appears_once_despite_a_fork_and_the_exit(self):
        self.assertEqual(self.output_of(""), ["before", "child", "parent"])

    @needs("gevent")
    def test_each_message_appears_once_with_gevent(self):
        output = self.output_of("import gevent.monkey as m; m.patch_all()")
        self.assertEqual(output, ["before", "child", "parent"])
