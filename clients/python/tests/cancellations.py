"""Cancels each operation of AsyncClient after 0, 1, 2, … iterations of the
event loop, and checks what the cancellations leave behind.

test_cancellations.py runs this program once for each setup, because it counts
the descriptors of the whole process, and a fault can abort the process.
"""

import asyncio
import contextlib
import functools
import gc
import importlib
import itertools
import os
import socket
import sys
import threading
import time
from datetime import UTC, datetime, timedelta
from unittest import mock

from holdfast_lock import AsyncClient, Client, Key, _keeper, _loops, _service

from .harness import eventually_async

NAME = "locks.test"
ADDRESSES = "127.0.0.1", "127.0.0.2"

# No lock expires during the test, so a lock that was left behind is noticed.
TTL = 3600


class Operations:
    """Each method is an operation that leaves its key free. One that cannot
    finish calls `self.reached` when it has nothing left to do but wait."""

    def __init__(self, locks, other):
        self.locks, self.other = locks, other
        self.reached = None

    async def hold(self, key):
        async with self.locks.hold(key, exp=TTL):
            await asyncio.sleep(0)

    async def wait(self, key):
        # Unlike a `with` block, a grant does not count as an enclosing lock.
        with self._granted(key):
            self.reached = lambda: self.other.get(key).waiters
            await self.hold(key)

    async def hand_over(self, key):
        def release_when_queued():
            if self.other.get(key).waiters:
                self.other.unlock(grant)

        with self._granted(key) as grant, repeatedly(release_when_queued):
            await self.hold(key)

    async def lock(self, key):
        self.other.unlock(await self.locks.lock(key, exp=TTL))

    async def extend(self, key):
        with self._granted(key) as grant:
            await self.locks.extend(grant, TTL)

    async def unlock(self, key):
        with self._granted(key) as grant:
            await self.locks.unlock(grant)

    async def upgrade(self, key):
        async with self.locks.hold(Key(key, "shared"), exp=TTL) as held:
            await self.locks.upgrade(held)

    async def once(self, key):
        async with self.locks.once(key, done=0.001, exp=TTL):
            await asyncio.sleep(0)

    async def slot(self, key):
        async with self.locks.slot(key, 2, exp=TTL):
            await asyncio.sleep(0)

    async def lead(self, key):
        async def work(held):
            self.reached = lambda: True
            await asyncio.Event().wait()

        await self.locks.lead(key, work, exp=TTL)

    async def schedule(self, key):
        async def work(held, time):
            self.reached = lambda: True
            await asyncio.Event().wait()

        # The schedule catches up on this run immediately.
        now = datetime.now(UTC) - timedelta(minutes=5)
        cron = f"{now.minute} {now.hour} * * * UTC"
        with mock.patch("holdfast_lock._schedule._log.warning"):
            await self.locks.schedule(key, cron, work, exp=TTL, catch_up=3600)

    async def check(self, key):
        await self.locks.check(key)

    async def get(self, key):
        await self.locks.get(key)

    async def list(self, key):
        async for _ in self.locks.list(key):
            pass

    async def history(self, key):
        await self.locks.history(key)

    async def force(self, key):
        await self.locks.force(key)

    async def events(self, key):
        with repeatedly(lambda: self.other.unlock(self.other.lock(key))):
            async for _ in self.locks.events(key):
                self.reached = lambda: True

    @contextlib.contextmanager
    def _granted(self, key):
        grant = self.other.lock(key, exp=TTL)
        try:
            yield grant
        finally:
            self.other.unlock(grant)


@contextlib.contextmanager
def repeatedly(action):
    """Calls `action` from the event loop until the block ends."""
    loop = asyncio.get_running_loop()

    def call():
        nonlocal timer
        action()
        timer = loop.call_later(0.003, call)

    timer = loop.call_later(0.003, call)
    try:
        yield
    finally:
        timer.cancel()


def descriptors():
    return set(os.listdir("/dev/fd"))


def streams():
    return [o for o in gc.get_objects() if isinstance(o, _loops.Channel)]


def timers():
    found = [t for s in streams() for t in (s._timer, s._watch_timer)]
    return [timer for timer in found if timer and not timer.cancelled()]


class Sweep:
    def __init__(self, prefix, other):
        self.prefix, self.other = prefix, other
        self.locks = AsyncClient()
        self.problems = []

    async def run(self, names):
        asyncio.get_running_loop().set_exception_handler(self.loop_failed)
        sys.unraisablehook = lambda u: self.problems.append(repr(u.exc_value))
        # The event loop opens some descriptors of its own on first use.
        server = await asyncio.start_server(None, ADDRESSES[0], 0)
        server.close()
        await server.wait_closed()
        before = descriptors()
        gc.freeze()  # makes each collection fast
        for name in names:
            for steps in itertools.count():
                if await self.cancel(name, steps):
                    break
        await self.disconnect()
        keys = functools.partial(self.other.list, self.prefix)
        await self.expect_none("locks or waiters", lambda: list(keys()))
        await self.expect_none("tasks", lambda: len(asyncio.all_tasks()) - 1)
        await self.expect_none("timers", timers)
        self.other.close()
        await self.expect_none("descriptors", lambda: descriptors() - before)

    def loop_failed(self, loop, context):
        # uvloop logs this harmless error for any TLS connection whose
        # handshake ends in the iteration in which it is cancelled.
        is_tls = context["message"] == "Fatal error on SSL protocol"
        if not (is_tls and "handler is closed" in str(context["exception"])):
            self.problems.append(repr(context))

    async def cancel(self, name, steps):
        """Cancels an operation after `steps` iterations. Returns whether the
        operation had made all its steps by then."""
        await self.disconnect()
        operations = Operations(self.locks, self.other)
        key = f"{self.prefix}{name}/{steps}"
        task = asyncio.create_task(getattr(operations, name)(key))
        for step in range(steps):
            await asyncio.sleep(0)
            # Give the server time to respond. The pauses grow, so that a sweep
            # also ends on a busy machine.
            time.sleep(0.0001 * 1.06**step)
        is_last = task.done() or operations.reached and operations.reached()
        was_running = task.cancel()
        # The program's own files take any number that the client frees.
        files = []
        for _ in range(8):
            await asyncio.sleep(0)
            files.append(os.open(__file__, os.O_RDONLY))
        await asyncio.wait([task], timeout=30)
        if not was_running:
            task.result()
        elif not task.cancelled():
            self.problems.append(f"{key}: the task was not cancelled: {task}")
        del task
        gc.collect()
        for file in files:
            try:
                assert os.path.samestat(os.fstat(file), os.stat(__file__))
                os.close(file)
            except (AssertionError, OSError):
                self.problems.append(f"{key}: the program's file was closed")
        return is_last

    async def disconnect(self):
        """Makes the next operation open a new connection."""
        async with asyncio.timeout(30):
            while any(not stream.broken for stream in streams()):
                await self.locks.aclose()
                await asyncio.sleep(0.001)

    async def expect_none(self, what, find):
        def is_clean():
            gc.collect()
            return not find()

        try:
            await eventually_async(is_clean, 20)
        except TimeoutError:
            self.problems.append(f"{what} remain: {find()}")


def main(prefix, event_loop, route, *names):
    """The `route` is "one" or "several" for the number of the name's
    addresses, "slow-lookup", or "no-websocket"."""
    look_up, looked_up = socket.getaddrinfo, threading.Event()

    def resolve(host, port, *rest):
        if host != NAME:
            return look_up(host, port, *rest)
        if route == "slow-lookup" and looked_up.is_set():
            threading.Event().wait()  # the name server no longer responds
        looked_up.set()
        addresses = ADDRESSES if route == "several" else ADDRESSES[:1]
        return [look_up(address, port, *rest)[0] for address in addresses]

    socket.getaddrinfo = resolve
    if route == "no-websocket":
        mock.patch.object(_service.Service, "is_plain").start()
    url = os.environ["HOLDFAST_SERVER"].replace(NAME, ADDRESSES[0])
    with mock.patch.dict(os.environ, HOLDFAST_SERVER=url):
        other = Client()
    # Shorten the time for which the keeper keeps its descriptors.
    _keeper.IDLE, _keeper.ROUND, _keeper._SWEEPS = 0.1, 0.1, (0.0, 0.1, 1.0)
    sweep = Sweep(prefix, other)
    factory = importlib.import_module(event_loop).new_event_loop
    with asyncio.Runner(loop_factory=factory) as runner:
        runner.run(sweep.run(names or OPERATIONS))
    sys.exit("\n".join(sweep.problems) or 0)


OPERATIONS = [name for name in vars(Operations) if not name.startswith("_")]

if __name__ == "__main__":
    main(*sys.argv[1:])
