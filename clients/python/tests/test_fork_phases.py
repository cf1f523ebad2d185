"""Forks in every phase of a lock, with every runtime. Exactly one process may
believe that it owns the lock, and the parent must notice nothing."""

import itertools
import os
import signal
import subprocess
import sys
import tempfile
import threading
import unittest
from collections import Counter
from pathlib import Path

from .harness import (
    BINARY, SOURCE, Proxy, Server, TestCase, eventually, needs,
)

METHODS = "hold", "lead", "once"
PHASES = "connecting", "waiting", "holding", "renewing", "releasing"
CHILDREN = 2  # as in forks.py


class Gate(threading.Event):
    """Replaces `Proxy.running`, and counts the data that it holds back."""

    held_back = 0

    def wait(self):
        self.held_back += not self.is_set()
        return super().wait()


class Program:
    """A run of forks.py, which reaches the server through a proxy."""

    def __init__(self, server, directory, environment, *arguments):
        self.directory = Path(directory)
        self.proxy = Proxy(server.port)
        self.proxy.running = self.gate = Gate()
        self.gate.set()
        scheme = server.url.partition(":")[0]
        self.url = self.proxy.url.replace("http", scheme)
        self.environment = environment
        self.arguments = arguments
        self.key = "/".join(arguments)
        self.process = None

    def start(self):
        with open(self.directory / "log", "w") as log:
            self.process = subprocess.Popen(
                [sys.executable, "-W", "ignore", SOURCE / "tests/forks.py"]
                + [*self.arguments, self.url, self.key],
                cwd=self.directory,
                env={**os.environ, **self.environment, "PYTHONPATH": SOURCE},
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def tell(self, command):
        (self.directory / command).touch()

    def events(self):
        return Counter((self.directory / "log").read_text().splitlines())

    def expect(self, condition):
        try:
            eventually(condition, 60)
        except AssertionError:
            raise AssertionError(f"stuck after {self.events()}") from None

    def await_event(self, event, count=1):
        self.expect(lambda: self.events()[event] >= count)

    def close(self):
        if self.process:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
        self.proxy.close()


@unittest.skipUnless(hasattr(os, "fork"), "this system cannot fork")
class ForkPhasesTest(TestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        certs = cls.enterClassContext(tempfile.TemporaryDirectory())
        for arguments in ["ca"], ["server", "server", "127.0.0.1"]:
            command = [BINARY, "cert", *arguments, "--dir", certs]
            subprocess.run(command, check=True, capture_output=True)
        cls.tls_server = Server(
            *("-N", "--tls-cert", f"{certs}/server.pem"),
            *("--tls-key", f"{certs}/server-key.pem"),
        )
        cls.addClassCleanup(cls.tls_server.remove)
        cls.ca = f"{certs}/ca.pem"

    def test_threads(self):
        self.fork_in_every_phase("threads")

    def test_asyncio_with_a_new_loop_in_the_child(self):
        self.fork_in_every_phase("asyncio")

    def test_asyncio_with_the_same_loop_in_the_child(self):
        self.fork_in_every_phase("resumed")

    @needs("gevent")
    def test_gevent(self):
        self.fork_in_every_phase("gevent")

    @needs("gevent")
    def test_gevent_in_the_tls_handshake(self):
        self.fork("", self.tls_server, "gevent", "hold", "connecting")

    def fork_in_every_phase(self, runtime):
        cases = [
            (f"{method} while {phase}", self.server, runtime, method, phase)
            for method, phase in itertools.product(METHODS, PHASES)
        ]
        self.do_at_once(self.fork, cases)

    def fork(self, _, server, runtime, method, phase):
        with tempfile.TemporaryDirectory() as directory:
            environment = {"SSL_CERT_FILE": self.ca}
            arguments = runtime, method, phase
            program = Program(server, directory, environment, *arguments)
            try:
                self.follow(program, *arguments)
            finally:
                program.close()

    def follow(self, program, runtime, method, phase):
        blocker = self.reach_phase(program, phase)
        program.tell("fork")
        program.await_event("child forked", CHILDREN)
        expected = Counter({"child forked": CHILDREN})
        # Only greenlets, and the tasks of a resumed loop, run in a child.
        is_copied = runtime in ("gevent", "resumed")
        # A greenlet pauses at `held.lost` until the parent's block ends.
        is_paused = runtime == "gevent" and phase in ("holding", "renewing")
        if is_copied and method != "lead":
            expected["child lost"] = CHILDREN
            if not is_paused:
                program.await_event("child lost", CHILDREN)
        program.gate.set()
        if blocker:
            self.locks.unlock(blocker)
        if is_paused and method == "lead":
            expected["child logged the copied leader"] = CHILDREN
            program.await_event("child logged the copied leader", CHILDREN)

        # A copy of `lead` campaigns again, so each child gets its own term.
        # Any process may be elected first if the parent is not queued yet.
        terms = CHILDREN if is_copied and method == "lead" else 0
        if terms and phase != "releasing":
            program.expect(lambda: len(self.owners(program)) == 1 + terms)
            self.assertEqual(len(set(self.owners(program))), 1 + terms)
            program.expect(lambda: self.count(program, "entered"))
            self.assertEqual(self.count(program, "entered"), 1)
        program.tell("leave")
        for event in "entered", "finished":
            expected.update({f"parent {event}": 1, f"child {event}": terms})
        if (method, phase) == ("lead", "releasing"):
            expected["parent entered"] += 1
        program.await_event("parent finished")
        program.await_event("child finished", terms)
        program.await_event("child lost", expected["child lost"])
        self.assertEqual(program.events(), +expected)
        if program.url.startswith("http:"):
            self.assert_free(program.key)
            is_done = self.locks.check(f"{program.key}/done")
            self.assertEqual(is_done, method == "once")

    def reach_phase(self, program, phase):
        """Starts the program, and keeps it in a phase. Returns the grant for
        which it waits, if any."""
        blocker = None
        if phase == "connecting":
            program.gate.clear()
        elif phase == "waiting":
            blocker = self.locks.lock(program.key, exp=600)
        program.start()
        if phase == "waiting":
            program.expect(lambda: self.locks.get(program.key).waiters)
        elif phase != "connecting":
            program.await_event("parent entered")
        if phase in ("renewing", "releasing"):
            program.gate.clear()
            program.tell("renew" if phase == "renewing" else "leave")
        if not program.gate.is_set():
            program.expect(lambda: program.gate.held_back)
        return blocker

    def owners(self, program):
        """Returns the uids that hold the program's key or wait for it."""
        lock = self.locks.get(program.key)
        return [entry.uid for entry in (*lock.holders, *lock.waiters)]

    def count(self, program, event):
        events = program.events()
        return events[f"parent {event}"] + events[f"child {event}"]
