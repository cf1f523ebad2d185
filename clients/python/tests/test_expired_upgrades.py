"""Upgrades whose shared lock ends while they wait, so that another writer can
go first."""

import asyncio
import contextlib
import os
import signal
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from holdfast_lock import AsyncClient, Client, Lost, _locking, fence
from holdfast_lock._registry import service_of

from .harness import SOURCE, Proxy, TestCase, eventually, extend_soon
from .test_stall import await_renewal

# Adds 1 to a counter that it has read under the shared lock.
READER = """
import asyncio, sqlite3, sys, time
from holdfast_lock import AsyncClient, Client, Lost, fence

style, url, key, path = sys.argv[1:]
db = sqlite3.connect(path)

def read():
    (value,) = db.execute("SELECT value FROM counter").fetchone()
    print("read", flush=True)
    sys.stdin.readline()
    return value

def write(held, value):
    time.sleep(0.5)  # work, during which a renewal can restart the lock's time
    with fence.transaction(db, held):
        db.execute("UPDATE counter SET value = ?", (value,))

def threads(locks):
    with locks.hold(key, mode="shared", exp=6) as held:
        value = read()
        locks.upgrade(held)
        write(held, value + 1)

async def tasks(locks):
    async with locks.hold(key, mode="shared", exp=6) as held:
        value = read()
        await locks.upgrade(held)
        write(held, value + 1)

try:
    if style == "threads":
        threads(Client(url))
    else:
        asyncio.run(tasks(AsyncClient(url)))
    print("wrote")
except Lost:
    print("lost")
db.close()
"""


class UpgradeCase(TestCase):
    def await_queue(self, key, length):
        eventually(lambda: len(self.locks.get(key).waiters) == length, 60)


class ProcessTest(UpgradeCase):
    """A reader upgrades while a second reader has the key and a writer waits.
    The upgrading reader and the writer each add 1 to a counter."""

    def test_no_update_is_lost(self):
        self.do_at_once(self.check, [
            ("threads, paused", "threads", self.pause, "lost", 1),
            ("asyncio, paused", "asyncio", self.pause, "lost", 1),
            ("threads, renewed", "threads", self.outwait, "wrote", 2),
            ("asyncio, renewed", "asyncio", self.outwait, "wrote", 2),
        ])

    def pause(self, key, process, other_reader, writer):
        process.send_signal(signal.SIGSTOP)
        eventually(lambda: len(self.locks.get(key).holders) == 1)
        self.locks.unlock(other_reader)
        writer.result(60)
        self.await_queue(key, 0)
        process.send_signal(signal.SIGCONT)

    def outwait(self, key, process, other_reader, writer):
        time.sleep(13)  # more than two TTLs
        self.locks.unlock(other_reader)

    def check(self, key, style, disturb, expected, total):
        with contextlib.ExitStack() as stack:
            directory = stack.enter_context(tempfile.TemporaryDirectory())
            path = os.path.join(directory, "counter.db")
            db = stack.enter_context(contextlib.closing(sqlite3.connect(path)))
            db.execute(fence.SCHEMA)
            db.execute("CREATE TABLE counter AS SELECT 0 AS value")
            other_reader = self.locks.lock(key, mode="shared", exp=600)
            pool = stack.enter_context(ThreadPoolExecutor())
            arguments = style, self.server.url, key, path
            process = stack.enter_context(subprocess.Popen(
                [sys.executable, "-c", READER, *arguments], cwd=SOURCE,
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
            ))
            stack.callback(process.kill)
            self.assertEqual(process.stdout.readline(), "read\n")
            writer = pool.submit(self.increment, key, path)
            self.await_queue(key, 1)
            print(file=process.stdin, flush=True)
            self.await_queue(key, 2)

            disturb(key, process, other_reader, writer)

            output, _ = process.communicate(timeout=60)
            writer.result(60)
            (value,) = db.execute("SELECT value FROM counter").fetchone()
            self.assertEqual((output.strip(), value), (expected, total))
            self.assert_free(key)

    def increment(self, key, path):
        with (
            contextlib.closing(sqlite3.connect(path, timeout=60)) as db,
            self.locks.hold(key, exp=600, wait=120) as held,
            fence.transaction(db, held),
        ):
            db.execute("UPDATE counter SET value = value + 1")


class ReplyOrderTest(UpgradeCase):
    """After a pause, the client can read the grant or a renewal's reply first.
    These tests fix the order. They imitate the pause by stopping the keeper,
    ending the lock on the server, and making the lease older than its TTL."""

    def setUp(self):
        self.key = self.id()
        # With a URL of its own, the client also has its own keeper.
        proxy = Proxy(self.server.port)
        self.addCleanup(proxy.close)
        self.url = proxy.url
        self.client = Client(self.url)
        self.keeper = service_of(self.client._settings).keeper
        self.other_reader = self.locks.lock(self.key, mode="shared", exp=600)
        self.pool = self.enterContext(ThreadPoolExecutor())
        self.continued = False  # the code after `upgrade` has run
        self.reads_grant = threading.Event()
        self.addCleanup(self.reads_grant.set)
        self.addCleanup(self.locks.unlock, self.other_reader)
        self.enterContext(mock.patch.object(_locking, "lock", self.late_lock))

    def late_lock(
        self, service, uid, request, name="", lock=_locking.lock, **k
    ):
        """Withholds the grant of an upgrade until `reads_grant` is set."""
        grant = yield from lock(service, uid, request, name, **k)
        while name and not self.reads_grant.is_set():
            yield "sleep", 0.01
        return grant

    def with_threads(self):
        with self.client.hold(self.key, mode="shared", exp=600) as self.held:
            try:
                self.client.upgrade(self.held, wait=120)
            finally:
                self.locked_after_upgrade = self.locks.check(self.key)
            self.continued = True

    def with_asyncio(self):
        async def main():
            locks = AsyncClient(self.url)
            block = locks.hold(self.key, mode="shared", exp=600)
            async with block as self.held:
                await locks.upgrade(self.held, wait=120)
                self.continued = True

        asyncio.run(main())

    def start(self, program):
        block = self.pool.submit(program)
        self.await_queue(self.key, 1)
        return block

    @contextlib.contextmanager
    def stopped_keeper(self):
        stopped, resumed = threading.Event(), threading.Event()

        def stop():
            stopped.set()
            resumed.wait()
            return 0

        with mock.patch.object(self.keeper, "_run_round", stop):
            self.keeper.wake()
            try:
                self.assertTrue(stopped.wait(60))
                yield
            finally:
                resumed.set()

    def end_shared_lock(self):
        self.locks.force(self.key, uid=self.held.uid)

    def expire_and_grant(self):
        self.end_shared_lock()
        self.held._lease.extended -= 600
        self.locks.unlock(self.other_reader)

    def assert_lost(self, block):
        with self.assertRaises(Lost):
            block.result(60)
        self.assertFalse(self.continued, "the block continued as a writer")
        self.assert_free(self.key)

    def check_grant_first(self, program):
        block = self.start(program)
        with self.stopped_keeper():
            self.expire_and_grant()
            self.reads_grant.set()
            block.exception(60)
        self.assert_lost(block)

    def check_renewal_first(self, program):
        block = self.start(program)
        shared = self.held.version
        with self.stopped_keeper():
            self.expire_and_grant()
        eventually(lambda: self.held.version > shared or block.done())
        self.reads_grant.set()
        self.assert_lost(block)

    def test_grant_first_with_threads(self):
        self.check_grant_first(self.with_threads)
        self.assertFalse(self.locked_after_upgrade)

    def test_grant_first_with_asyncio(self):
        self.check_grant_first(self.with_asyncio)

    def test_renewal_first_with_threads(self):
        self.check_renewal_first(self.with_threads)
        self.assertFalse(self.locked_after_upgrade)

    def test_renewal_first_with_asyncio(self):
        self.check_renewal_first(self.with_asyncio)

    def test_renewal_first_keeps_a_lock_that_has_time_left(self):
        block = self.start(self.with_threads)
        self.locks.unlock(self.other_reader)
        await_renewal(self.held)
        self.reads_grant.set()
        block.result(60)

    def test_shared_lock_that_outlived_an_outage_is_upgraded(self):
        block = self.start(self.with_threads)
        with self.stopped_keeper():
            self.held._lease.extended -= 600
        eventually(self.held._lease.left)
        self.locks.unlock(self.other_reader)
        self.reads_grant.set()
        block.result(60)

    def test_forced_release_is_noticed_by_a_renewal_before_the_grant(self):
        block = self.start(self.with_threads)
        self.end_shared_lock()
        extend_soon(self.held.uid)
        self.assertTrue(self.held.lost.wait(60))
        self.locks.unlock(self.other_reader)
        self.reads_grant.set()
        self.assert_lost(block)
