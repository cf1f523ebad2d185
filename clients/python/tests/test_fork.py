"""Processes that fork."""

import os
import signal
import subprocess
import sys
import threading
import unittest

from holdfast_lock import Client, Error, Lost

from .harness import SOURCE, TestCase, eventually, needs


def in_child(work):
    """Returns whether work returns True in a child process."""
    child = os.fork()
    if child == 0:
        done = False
        try:
            done = work()
        finally:
            os._exit(0 if done else 1)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0


@unittest.skipUnless(hasattr(os, "fork"), "this system cannot fork")
class ForkTest(TestCase):
    def test_child_has_its_own_connection(self):
        with self.locks.hold("parent") as held:

            def work():
                with self.locks.hold("child") as own:
                    return own.uid != held.uid and self.locks.check("parent")

            self.assertTrue(in_child(work))
            held.check()
            self.assertTrue(self.locks.check("parent"))
        self.assert_free("child")

    def test_child_does_not_have_the_hold(self):
        child = None
        try:
            with self.locks.hold("inherited") as held:
                child = os.fork()
                if child:
                    self.assertEqual(os.waitpid(child, 0)[1], 0)
                    held.check()
                    self.assertTrue(self.locks.check("inherited"))
                else:
                    with self.assertRaises(Lost):
                        held.check()
                    self.assertEqual(held.left(), 0)
            if child == 0:
                os._exit(0)
        finally:
            if child == 0:
                os._exit(1)

    def test_child_does_not_have_the_events(self):
        events = self.locks.events("changing")
        busy = self.locks.lock("changing/1")
        timer = threading.Timer(0, next, [events])
        timer.start()
        while timer.is_alive():
            self.locks.unlock(busy)
            busy = self.locks.lock("changing/1")

        def work():
            with self.assertRaisesRegex(Error, "the parent process"):
                next(events)
            return True

        self.assertTrue(in_child(work))
        self.locks.unlock(busy)
        next(events)

    def test_death_of_the_parent_ends_its_wait(self):
        program = """
import os, sys, threading, time
from holdfast_lock import Client
locks = Client(sys.argv[1])
def wait():
    with locks.hold("busy"):
        pass
threading.Thread(target=wait, daemon=True).start()
while not locks.get("busy").waiters:
    pass
if os.fork() == 0:
    os.close(1)
    time.sleep(60)
    os._exit(0)
print("waiting", flush=True)
time.sleep(60)
"""
        with self.locks.hold("busy"):
            parent = subprocess.Popen(
                [sys.executable, "-c", program, self.server.url],
                cwd=SOURCE,
                stdout=subprocess.PIPE,
                start_new_session=True,
            )
            self.addCleanup(os.killpg, parent.pid, signal.SIGKILL)
            self.assertEqual(parent.stdout.readline(), b"waiting\n")
            parent.stdout.close()
            parent.kill()
            parent.wait()
            eventually(lambda: not self.locks.get("busy").waiters, 8)


class ProcessTest(TestCase):
    def run_program(self, program, **options):
        return subprocess.run(
            [sys.executable, "-c", program, self.server.url],
            cwd=SOURCE,
            capture_output=True,
            text=True,
            timeout=60,
            **options,
        )

    def test_end_of_the_process_releases_what_is_left(self):
        result = self.run_program(
            "import sys\n"
            "from holdfast_lock import Client\n"
            "hold = Client(sys.argv[1]).hold('left', exp=600)\n"
            "hold.__enter__()\n"
        )
        self.assertEqual((result.returncode, result.stderr), (0, ""))
        self.assertFalse(self.locks.check("left"))

    def assert_prints(self, program, output):
        # Python 3.12 warns of a fork in a process with several threads.
        quiet = os.environ | {"PYTHONWARNINGS": "ignore::DeprecationWarning"}
        result = self.run_program(program, env=quiet)
        self.assertEqual((result.stdout, result.stderr), (output, ""))

    def test_lock_is_lost_after_a_fork_that_bypasses_the_hooks(self):
        program = """
import ctypes, os, sys
from holdfast_lock import Client
with Client(sys.argv[1]).hold("unhooked", exp=600) as held:
    lost = held.lost
    if ctypes.PyDLL(None).fork() == 0:  # as uWSGI does
        print(lost.is_set(), lost.wait(0), flush=True)
        os._exit(0)
    os.wait()
    print(lost.is_set())
"""
        self.assert_prints(program, "True True\nFalse\n")

    @needs("gevent")
    def test_only_a_new_greenlet_sees_the_loss_in_a_child(self):
        program = """
from gevent import monkey
monkey.patch_all()
import gevent, os, sys
from holdfast_lock import Client
with Client(sys.argv[1]).hold("watched", exp=600) as held:
    watcher = gevent.spawn(held.lost.wait)
    gevent.sleep(0)
    if os.fork() == 0:
        watcher.join(0.3)
        print(watcher.value, gevent.spawn(held.lost.wait).get(), flush=True)
        os._exit(0)
    os.waitpid(-1, 0)
    print(watcher.value)
"""
        self.assert_prints(program, "None True\nNone\n")

    @needs("gevent")
    def test_copied_query_succeeds_in_both_processes(self):
        program = """
from gevent import monkey
monkey.patch_all()
import gevent, os, sys
from holdfast_lock import Client
locks = Client(sys.argv[1].replace("127.0.0.1", "localhost"))
query = gevent.spawn(locks.get, "queried")
gevent.sleep(0)  # the query runs until it first has to wait
child = os.fork()
if child:
    os.waitpid(child, 0)
print(query.get(timeout=30).key, flush=True)
"""
        self.assert_prints(program, "queried\nqueried\n")

    def test_error_ends_a_child_that_the_leader_has_forked(self):
        program = """
import os, signal, sys
from holdfast_lock import Client, Lost
def work(held):
    if os.fork() == 0:
        signal.alarm(30)
        held.check()
    os.wait()
    sys.exit()
try:
    Client(sys.argv[1]).lead("forking", work, exp=600)
except Lost:
    print("the child has ended")
"""
        self.assert_prints(program, "the child has ended\n")

    @needs("gevent")
    def test_copied_main_greenlet_does_not_end_a_worker(self):
        program = """
from gevent import monkey
monkey.patch_all()
import gevent, multiprocessing, sys
from holdfast_lock import Client
locks = Client(sys.argv[1])
def run_worker():
    context = multiprocessing.get_context("fork")
    worker = context.Process(target=gevent.sleep, args=[0.5])
    worker.start()
    worker.join()
    print(worker.exitcode, flush=True)
def run_worker_and_unlock(grant):
    while not locks.get("report").waiters:
        gevent.sleep(0.01)
    run_worker()
    locks.unlock(grant)
gevent.spawn(run_worker_and_unlock, locks.lock("report", exp=600))
with locks.hold("report", exp=600) as held:
    job = gevent.spawn(run_worker)
    while not job.dead and not held.lost.wait(0.05):
        pass
"""
        self.assert_prints(program, "0\n0\n")

    @needs("gevent")
    def test_event_loop_of_a_child_watches_no_closed_socket(self):
        program = """
from gevent import monkey
monkey.patch_all()
import gevent, multiprocessing, sys
from holdfast_lock import Client
def run_worker():
    context = multiprocessing.get_context("fork")
    worker = context.Process(target=gevent.sleep, args=[0.1])
    worker.start()
    worker.join()
    return worker.exitcode
with Client(sys.argv[1]).hold("polled", exp=600):
    gevent.sleep(0.05)  # the keeper starts to wait on its sockets
    print(gevent.spawn(run_worker).get())
"""
        self.assert_prints(program, "0\n")

    def test_child_that_unwinds_its_tasks_leaves_the_parent_alone(self):
        program = """
import asyncio, os, sys
from holdfast_lock import AsyncClient
locks, loop = AsyncClient(sys.argv[1]), asyncio.new_event_loop()
async def hold():
    async with locks.hold("unwound", exp=600):
        await asyncio.Event().wait()
async def count():
    lock = await locks.get("unwound")
    return len(lock.holders), len(lock.waiters)
tasks = [loop.create_task(hold()) for _ in range(2)]
while loop.run_until_complete(count()) != (1, 1):
    pass
if os.fork() == 0:
    for task in tasks:
        task.cancel()
    loop.run_until_complete(asyncio.wait(tasks))
    os._exit(0)
os.wait()
print(loop.run_until_complete(count()), flush=True)
os._exit(0)
"""
        self.assert_prints(program, "(1, 1)\n")

    def test_stopped_process_finds_its_hold_lost(self):
        program = """
import signal, sys, time
from holdfast_lock import Client
continued = []
signal.signal(signal.SIGCONT, lambda *_: continued.append(True))
with Client(sys.argv[1]).hold("stopped", exp=0.5) as held:
    print("holding", flush=True)
    while not continued:
        time.sleep(0.01)
    held.check()
"""
        process = subprocess.Popen(
            [sys.executable, "-c", program, self.server.url],
            cwd=SOURCE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.assertEqual(process.stdout.readline(), "holding\n")
        process.send_signal(signal.SIGSTOP)
        eventually(lambda: not self.locks.check("stopped"))
        process.send_signal(signal.SIGCONT)
        _, errors = process.communicate(timeout=60)
        self.assertIn("holdfast_lock._errors.Lost", errors)

    def test_one_thread_serves_all_clients(self):
        before = threading.active_count()
        for _ in range(10):
            with Client(self.server.url).hold("a"):
                self.assertLessEqual(threading.active_count(), before + 2)
