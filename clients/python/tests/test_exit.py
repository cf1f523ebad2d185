"""Programs at their end."""

import subprocess
import sys
import time

from .harness import SOURCE, Proxy, Server, TestCase, eventually

# Each program ends with a call, a hold or an iterator that it has left. The
# second value is whether its key is free then.
PROGRAMS = {
    "an exit function from before the import": (
        """
import atexit
atexit.register(lambda: locks.unlock(grant))
from holdfast_lock import Client
locks = Client(url)
grant = locks.lock(key, exp=600)
""",
        True,
    ),
    "an exit function from after the import": (
        """
import atexit
from holdfast_lock import Client
locks = Client(url)
grant = locks.lock(key, exp=600)
atexit.register(lambda: locks.unlock(grant))
""",
        True,
    ),
    "a block in an exit function from before the import": (
        """
import atexit
@atexit.register
def clean_up():
    with locks.hold("cleaning") as held:
        held.check()
from holdfast_lock import Client
locks = Client(url)
""",
        True,
    ),
    "a generator that was not read to its end": (
        """
from holdfast_lock import Client
def rows():
    with Client(url).hold(key, exp=600):
        yield 1
        yield 2
rows = rows()
next(rows)
""",
        True,
    ),
    "a destructor that unlocks": (
        """
from holdfast_lock import Client
locks = Client(url)
class Job:
    def __init__(self):
        self.grant = locks.lock(key, exp=600)
    def __del__(self):
        locks.unlock(self.grant)
job = Job()
""",
        True,
    ),
    "a destructor that ends a block": (
        """
from holdfast_lock import Client
class Job:
    def __init__(self):
        self.hold = Client(url).hold(key, exp=600)
        self.hold.__enter__()
    def __del__(self):
        self.hold.__exit__(None, None, None)
job = Job()
""",
        True,
    ),
    "events that are not read to their end": (
        """
import threading
from holdfast_lock import Client
locks = Client(url)
received = threading.Event()
def change():
    while not received.wait(0.3):
        locks.unlock(locks.lock(key))
changer = threading.Thread(target=change)
changer.start()
events = locks.events(key)
try:
    next(events)
finally:
    received.set()
changer.join()
""",
        True,
    ),
    "a temporary directory from before the import": (
        """
import tempfile
directory = tempfile.TemporaryDirectory()
from holdfast_lock import Client
hold = Client(url).hold(key, exp=600)
hold.__enter__()
""",
        True,
    ),
    "a daemon thread at work": (
        """
import threading, time
from holdfast_lock import Client
held = threading.Event()
def work():
    with Client(url).hold(key, exp=5):
        held.set()
        time.sleep(60)
threading.Thread(target=work, daemon=True).start()
held.wait()
""",
        False,
    ),
}

# Code to run before a program. It delays the start of the client's threads, as
# a busy machine does, and reports those that have not run when the last exit
# function returns. Such a thread can crash the interpreter. The keeper may
# start a helper thread at any moment, so those threads are not delayed.
LATE_THREADS = """
import _thread, atexit, os, sys, time
import threading  # keeps the original function, for the program's own threads
late, keepers, start_new_thread = [], set(), _thread.start_new_thread
def start_late(function, arguments):
    if _thread.get_ident() in keepers:
        return start_new_thread(function, arguments)
    def run():
        time.sleep(0.5)
        keepers.add(_thread.get_ident())
        late.pop()
        function(*arguments)
    if sys.is_finalizing():
        os.write(2, b"a thread was created during finalization")
    late.append(function)
    try:
        return start_new_thread(run, ())
    except RuntimeError:  # Python 3.12 starts no thread in an exit function
        late.pop()
        raise
_thread.start_new_thread = start_late
atexit.register(lambda: late and os.write(2, b"a thread has not run yet"))
"""

# Programs whose destructors need a new thread while the interpreter finalizes.
# Each writes "done" to its error output when its call has succeeded.
THREAD_IN_DESTRUCTOR = {
    "a first call": """
import os
from holdfast_lock import Client
class Job:
    def __del__(self):
        locks.check(key)
        os.write(2, b"done")
locks, job = Client(url), Job()
""",
    "an on_lost callback": """
import os
from holdfast_lock._hold import _in_thread
class Job:
    def __del__(self):
        _in_thread(lambda: os.write(2, b"done"))
job = Job()
""",
}


# Code to run after a program. At exit, the client waits only briefly for a
# response, and a server on a busy machine can take longer.
PATIENT_EXIT = """
from holdfast_lock import _registry, _sockets
_registry.EXIT_PATIENCE = _sockets.EXIT_PATIENCE = 20
_registry._CLEANUP_TIME = 20
"""

# Code to run before a program. The keeper's calls never arrive, as if the
# process ended first. After `drop_grant(action)`, the client calls `action`
# instead of reading the next grant.
UNREAD_GRANT = """
import asyncio, contextlib, sys, time
from holdfast_lock import AsyncClient, Client, _keeper, _locking
_keeper.Keeper._ask = lambda *_: time.sleep(0.01)
locks = Client(url)
def drop_grant(action, skip=0):
    lock = _locking.lock
    def unread(*args, **kwargs):
        _locking.lock = lock
        grant = yield from lock(*args, **kwargs)
        if skip:
            drop_grant(action, skip - 1)
            return grant
        action()
        yield "sleep", 600
    _locking.lock = unread
"""

# Programs that end between a grant and its response.
EXITS_AT_GRANT = {
    "once": """
drop_grant(sys.exit)
with contextlib.suppress(SystemExit), locks.once(key, done=60):
    pass
""",
    "lock": """
drop_grant(sys.exit)
with contextlib.suppress(SystemExit):
    locks.lock(key, exp=600)
""",
    "before the keeper has noticed": """
_keeper.Keeper.start = lambda _: None
drop_grant(sys.exit)
with contextlib.suppress(SystemExit), locks.hold(key, exp=600):
    pass
""",
    "the number of a slot": """
drop_grant(sys.exit, skip=1)
with contextlib.suppress(SystemExit), locks.slot(key, 2, exp=600):
    pass
""",
    "cancelled tasks": """
async def main(key):
    drop_grant(asyncio.current_task().cancel)
    async with AsyncClient(url).hold(key, exp=600):
        pass
for number in range(20):
    with contextlib.suppress(asyncio.CancelledError):
        asyncio.run(main(f"{key}/{number}"))
""",
    "a stopped event loop": """
loop = asyncio.new_event_loop()
drop_grant(loop.stop)
task = loop.create_task(AsyncClient(url).lock(key, exp=600))
loop.run_forever()
""",
    "an upgrade that is left to be withdrawn": """
grant = locks.lock(key, mode="shared", exp=600)
request = _locking.Request.of(key, "exclusive", None, 600, 0, "")
locks._call(_locking.lock, grant.uid, request, "0123456789abcdef")
locks._settings.service.keeper.withdraw(grant.uid, "0123456789abcdef")
locks.unlock(grant)
""",
}


def with_patient_exit(program):
    return f"{program}\nexec({PATIENT_EXIT!r}, {{}})"


def with_late_threads(program):
    # LATE_THREADS gets its own namespace. Otherwise `_thread` would refer to
    # the program's variables, and their destructors would run too late.
    return f"exec({LATE_THREADS!r}, {{}})\n{with_patient_exit(program)}"


class ExitTest(TestCase):
    def end(self, program, url, key):
        """Runs a program. It returns how long that takes from its last line
        on, and what it has written to its error output."""
        program = f"url, key = {url!r}, {key!r}\n{program}"
        process = subprocess.Popen(
            [sys.executable, "-c", program + '\nprint("end", flush=True)'],
            cwd=SOURCE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.addCleanup(process.kill)
        self.assertEqual(process.stdout.readline(), "end\n")
        began = time.monotonic()
        _, errors = process.communicate(timeout=30)
        self.assertEqual(process.returncode, 0)
        return time.monotonic() - began, errors

    def test_every_program_ends_and_leaves_its_key_free(self):
        def check(name, program, free):
            url = self.server.url
            _, errors = self.end(with_patient_exit(program), url, name)
            self.assertEqual(errors, "")
            self.assertEqual(self.locks.check(name), not free)
            eventually(lambda: not self.locks.check(name))

        self.do_at_once(check, [(n, *case) for n, case in PROGRAMS.items()])

    def test_exit_releases_a_grant_that_was_not_read(self):
        def check(name, program):
            key = f"unread: {name}"
            program = with_patient_exit(UNREAD_GRANT + program)
            self.end(program, self.server.url, key)
            self.assertEqual(list(self.locks.list(key)), [])

        self.do_at_once(check, EXITS_AT_GRANT.items())

    def test_normal_exit_sends_nothing_and_keeps_grants(self):
        program = """
import contextlib, os
from holdfast_lock import Client, Locked, _sockets
locks = Client(url)
with locks.hold(key, exp=600):
    pass
locks.lock(key, exp=600)
with contextlib.suppress(Locked):
    locks.lock(key, wait=0.01)
_sockets.Threads.ask = _sockets.Threads.send = lambda *_: os.write(2, b"sent")
"""
        _, errors = self.end(program, self.server.url, "normal exit")
        self.assertEqual(errors, "")
        self.assertTrue(self.locks.check("normal exit"))

    def test_new_threads_run_before_the_interpreter_finalizes(self):
        def check(name, program, _):
            url, key = self.server.url, f"late threads: {name}"
            _, errors = self.end(with_late_threads(program), url, key)
            self.assertEqual(errors, "")

        self.do_at_once(check, [(n, *case) for n, case in PROGRAMS.items()])

    def test_destructor_creates_no_new_threads(self):
        def check(_, program):
            url = self.server.url
            _, errors = self.end(with_late_threads(program), url, "unused")
            self.assertEqual(errors, "done")

        self.do_at_once(check, THREAD_IN_DESTRUCTOR.items())

    def test_program_ends_soon_if_no_server_answers(self):
        def check(name, program, _):
            server = Server()
            self.addCleanup(server.remove)
            pause = f"\nimport os\nos.kill({server.process.pid}, 19)\n"
            took, _ = self.end(program + pause, server.url, name)
            self.assertLess(took, 5)

        self.do_at_once(check, [(n, *case) for n, case in PROGRAMS.items()])

    def test_worker_keeps_its_patience_after_the_main_thread_has_ended(self):
        program = """
import sys, threading
from holdfast_lock import Client
def work():
    threading.main_thread().join()
    with Client(sys.argv[1], patience=60).hold("worker"):
        print("held")
threading.Thread(target=work).start()
"""
        proxy = Proxy(self.server.port)
        self.addCleanup(proxy.close)
        proxy.refuses = True
        process = subprocess.Popen(
            [sys.executable, "-c", program, proxy.url],
            cwd=SOURCE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.addCleanup(process.kill)
        eventually(lambda: proxy.accepted > 3 or process.poll() is not None)
        proxy.refuses = False
        output, _ = process.communicate(timeout=60)
        self.assertEqual(output, "held\n")

    def test_coroutine_resolves_names_after_the_main_thread_has_ended(self):
        """The thread pool in which asyncio does that has shut down."""
        program = """
import asyncio, threading
from holdfast_lock import AsyncClient
async def work():
    locks = AsyncClient(url)
    async with locks.hold(key):
        assert (await locks.get(key)).holders
def run():
    threading.main_thread().join()
    asyncio.run(work())
threading.Thread(target=run).start()
"""
        url = f"http://localhost:{self.server.port}"
        _, errors = self.end(program, url, "coroutine")
        self.assertEqual(errors, "")
