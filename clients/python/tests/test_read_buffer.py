"""The read buffer of an event loop's stream."""

import asyncio
import fcntl
import gc
import importlib
import socket
import ssl
import subprocess
import sys
import tempfile
import termios
import tracemalloc
from pathlib import Path
from unittest import mock

from holdfast_lock import AsyncClient, Locked, _loops, _wire

from .harness import BINARY, Server, TestCase, eventually, needs

KIB = 1024


def unread_bytes(sock):
    count = fcntl.ioctl(sock.fileno(), termios.FIONREAD, bytes(4))
    return int.from_bytes(count, sys.byteorder)


class ReadBufferTest(TestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        files = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        for command in ["ca"], ["server", "server", "127.0.0.1"]:
            subprocess.run(
                [BINARY, "cert", *command],
                cwd=files, check=True, capture_output=True,
            )
        secure = Server(
            "-N", "-H", "127.0.0.1",
            "--tls-cert", files / "certs/server.pem",
            "--tls-key", files / "certs/server-key.pem",
        )
        cls.addClassCleanup(secure.remove)
        tls = ssl.create_default_context(cafile=files / "certs/ca.pem")
        cls.clients = {
            "plain": AsyncClient(cls.server.url),
            "TLS": AsyncClient(f"https://127.0.0.1:{secure.port}", tls=tls),
        }

    def trace_memory(self):
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)

    def test_a_read_allocates_no_large_block(self):
        """glibc may map and unmap every block of 128 KiB or more."""

        async def smallest_peak(locks):
            peaks = []
            for _ in range(5):  # some calls also open a stream
                tracemalloc.reset_peak()
                before, _ = tracemalloc.get_traced_memory()
                await locks.check("key")
                peaks.append(tracemalloc.get_traced_memory()[1] - before)
            return min(peaks)

        self.trace_memory()
        for name, locks in self.clients.items():
            with self.subTest(name):
                self.assertLess(asyncio.run(smallest_peak(locks)), 128 * KIB)

    def test_one_read_takes_all_the_replies_that_have_arrived(self):
        """An event loop reads once per iteration, so smaller reads would
        delay the replies while the loop is busy."""
        locks, key = self.clients["plain"], self.id()
        self.locks.lock(key, exp=600, note="n" * 200)

        async def first_read():
            spy = mock.patch.object(
                _loops.Channel, "ask", autospec=True,
                side_effect=_loops.Channel.ask,
            )
            with spy as ask:
                await locks.check(key)
            sock = ask.call_args.args[0].transport.get_extra_info("socket")
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 512 * KIB)
            calls = asyncio.gather(
                *(locks.lock(key, wait=0) for _ in range(600)),
                return_exceptions=True,
            )
            for _ in range(2):  # the calls start, and are sent
                await asyncio.sleep(0)
            # This blocks the event loop.
            eventually(lambda: unread_bytes(sock) > 140 * KIB)
            with mock.patch.object(
                _wire.Frames, "feed", autospec=True,
                side_effect=_wire.Frames.feed,
            ) as feed:
                await calls
            return max(len(call.args[1]) for call in feed.call_args_list)

        self.assertGreater(asyncio.run(first_read()), 140 * KIB)

    def test_finished_event_loops_keep_no_buffers(self):
        """The garbage collector may not run for a long time."""
        gc.disable()
        self.addCleanup(gc.enable)
        self.trace_memory()
        locks, loops = self.clients["plain"], 20
        asyncio.run(locks.check("key"))
        before, _ = tracemalloc.get_traced_memory()
        for _ in range(loops):
            asyncio.run(locks.check("key"))
        after, _ = tracemalloc.get_traced_memory()
        self.assertLess((after - before) / loops, 64 * KIB)

    def check_replies_that_span_reads(self, module):
        """Each caller's reply lists the blockers of its own keys. Together,
        the replies fill the buffer several times."""

        async def blocked_keys(locks, keys):
            await locks.lock(keys, exp=600, note="n" * 200)
            with self.assertRaises(Locked) as caught:
                await locks.lock(keys, wait=0)
            return [blocker.key for blocker in caught.exception.blockers]

        async def check(locks):
            requests = [
                [f"{module}/{caller}/{n}/{'k' * 200}" for n in range(8)]
                for caller in range(150)
            ]
            replies = await asyncio.gather(
                *(blocked_keys(locks, keys) for keys in requests)
            )
            for keys, blocked in zip(requests, replies):
                self.assertCountEqual(blocked, keys)

        new_loop = importlib.import_module(module).new_event_loop
        for name, locks in self.clients.items():
            runner = asyncio.Runner(loop_factory=new_loop)
            with self.subTest(name), runner:
                runner.run(check(locks))

    def test_replies_that_span_reads_stay_intact(self):
        self.check_replies_that_span_reads("asyncio")

    @needs("uvloop")
    def test_replies_that_span_reads_stay_intact_under_uvloop(self):
        self.check_replies_that_span_reads("uvloop")
