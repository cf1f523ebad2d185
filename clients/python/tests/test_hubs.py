"""The event loops that gevent and eventlet create in the client's threads."""

import os
import re
import subprocess
import sys
import types
from unittest import mock

from holdfast_lock import Client, _names

from .harness import SOURCE, TestCase, needs

GEVENT = "from gevent import monkey; monkey.patch_all(thread=%s)"
EVENTLET = "import eventlet; eventlet.monkey_patch(all=True, thread=%s)"

# Each turn starts the keeper's thread and a thread for `on_lost`, and waits
# until the keeper has stopped.
PROGRAM = """
%(early)s
import contextlib, gc, os, socket, time
from holdfast_lock import Client, Lost, _keeper, _registry
_keeper.IDLE = _keeper.ROUND = 0.05
locks = Client()
survivors = []

def wait_for(condition):
    end = time.monotonic() + 30
    while not condition() and time.monotonic() < end:
        time.sleep(0.01)
    return condition()

def count_files():
    gc.collect()
    return len(os.listdir("/dev/fd"))

def on_lost():
    time.sleep(0.001)
    survivors.append(socket.socketpair())

def turn():
    keeper = _registry.service_of(locks._settings).keeper
    def is_reported():
        keeper._renew_all_at = 0  # a renewal in flight may reset this
        return survivors
    with contextlib.suppress(Lost):
        with locks.hold("report", exp=600, on_lost=on_lost):
            locks.force("report")
            wait_for(is_reported)
    assert wait_for(lambda: keeper._unstarted and not keeper._serving)
    with survivors[0][0] as sender, survivors.pop()[1] as receiver:
        sender.send(b"!")  # a socket still works after its thread has ended
        assert receiver.recv(1) == b"!"

def leaks():
    turn()
    files = count_files()
    for _ in range(4):
        turn()
    # The keeper may still refer to the hub of its last thread.
    return not wait_for(lambda: count_files() <= files + 2)

turn()
%(late)s
print(leaks(), flush=True)
if os.fork() == 0:
    print(leaks(), flush=True)
    os._exit(0)
os.wait()
turn()  # the program exits while its threads are ending
"""


class HubTest(TestCase):
    def assert_no_leak(self, early="", late=""):
        program = PROGRAM % {"early": early, "late": late}
        self.assert_prints(program, "False\nFalse\n")

    def assert_prints(self, program, output):
        result = subprocess.run(
            [sys.executable, "-W", "ignore", "-c", program],
            cwd=SOURCE,
            env={**os.environ, "HOLDFAST_SERVER": self.server.url},
            capture_output=True,
            text=True,
            timeout=240,
        )
        # Eventlet may warn of a mutex from Python's own startup.
        errors = re.sub(r".* were not greened.*\n", "", result.stderr)
        self.assertEqual(errors, "", errors)
        self.assertEqual(result.stdout, output)
        self.assertEqual(result.returncode, 0)

    @needs("gevent")
    def test_native_threads_leak_no_files_under_gevent(self):
        self.assert_no_leak(early=GEVENT % False)

    @needs("gevent")
    def test_native_threads_leak_no_files_after_late_patching(self):
        self.assert_no_leak(late=GEVENT % False)

    @needs("gevent")
    def test_patched_threads_keep_the_hub_of_gevent(self):
        self.assert_no_leak(early=GEVENT % True)

    @needs("gevent")
    def test_native_threads_can_share_a_client_under_gevent(self):
        program = GEVENT % False + """
import threading
from holdfast_lock import Client
locks = Client()
locks.lock("shared", exp=0.5)
locks.close()
thread = threading.Thread(target=locks.check, args=["shared"])
thread.start()
thread.join()
with locks.hold("shared"):
    print("locked")
"""
        self.assert_prints(program, "locked\n")

    @needs("eventlet")
    def test_native_threads_leak_no_files_under_eventlet(self):
        self.assert_no_leak(early=EVENTLET % False)

    @needs("eventlet")
    def test_patched_threads_keep_the_hub_of_eventlet(self):
        self.assert_no_leak(early=EVENTLET % True)

    def test_lookup_works_while_another_thread_imports_gevent(self):
        (server,) = Client(self.server.url)._settings.servers
        partial = {"gevent.monkey": types.ModuleType("gevent.monkey")}
        with mock.patch.dict(sys.modules, partial):
            self.assertTrue(_names.look_up(server))
