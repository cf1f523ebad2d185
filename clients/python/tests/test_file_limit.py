"""Programs that have reached their limit on open files."""

import subprocess
import sys

from .harness import SOURCE, Proxy, TestCase, needs
from .test_proxies import HTTPProxy

GEVENT = "from gevent import monkey; monkey.patch_all()\n"

PRELUDE = """
import asyncio, os, resource, sys, threading, time
from holdfast_lock import Client, Error, Unavailable

soft_limit, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (40, hard_limit))
locks, key, files = Client(sys.argv[1], patience=60), sys.argv[2], []

def use_up_files():
    try:
        while True:
            files.append(os.dup(0))
    except OSError:
        pass

def await_renewals(held):
    for _ in range(2):
        last = held._lease.extended
        while held._lease.extended == last:
            held.check()
            time.sleep(0.01)
"""

# More threads wait for a job than the process can open connections. The test
# may cut all connections while the program waits for a line.
#
# The reserve covers only renewals and the end of a block. A native thread that
# is preempted after its grant can lose its connection to a waiter and stall
# the queue, so threads get more files once the owner has finished.
WAITERS = """
runs = []
job = locks.once(key, done=600, exp=6)
run = job(lambda: runs.append(1))
waiters = [threading.Thread(target=run) for _ in range(60)]
with job as held:
    for waiter in waiters:
        waiter.start()
    await_renewals(held)
    print("renewed", flush=True)
    sys.stdin.readline()
    await_renewals(held)
if "gevent" not in sys.modules:
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft_limit, hard_limit))
for waiter in waiters:
    waiter.join()
print(len(runs), "repeats")
"""

# Something else takes the files, so the name of the server cannot be resolved.
COROUTINE = """
async def work():
    async with locks.hold(key, exp=6) as held:
        use_up_files()
        await_renewals(held)
asyncio.run(work())
print("renewed")
"""

NO_RESERVE = """
locks.check(key)  # leaves an idle connection, over which a grant could arrive
use_up_files()
try:
    with locks.hold(key, exp=6) as held:
        await_renewals(held)
except Unavailable as error:
    assert "too many open files" in str(error), error
print("renewed or rejected")
"""

# The keeper wakes up while the interpreter finalizes, so Python terminates it.
AT_EXIT = """
class Slow:
    def __del__(self):
        use_up_files()
        time.sleep(1.5)
        print("finalized", flush=True)
locks.check(key)
slow = Slow()
"""


class FileLimitTest(TestCase):
    def start(self, program, url, key):
        process = subprocess.Popen(
            [sys.executable, "-c", program, url, key],
            cwd=SOURCE,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def check_waiters(self, name, patch, proxy):
        process = self.start(patch + PRELUDE + WAITERS, proxy.url, name)
        self.assertEqual(process.stdout.readline(), "renewed\n")
        if isinstance(proxy, Proxy):
            proxy.cut()
        output, _ = process.communicate("\n", timeout=90)
        self.assertEqual(output, "0 repeats\n", output[-5000:])

    @needs("gevent")
    def test_waiters_cannot_make_the_owner_lose_its_lock(self):
        cases = [
            ("threads", "", Proxy(self.server.port)),
            ("greenlets", GEVENT, Proxy(self.server.port)),
            ("no WebSocket", "", HTTPProxy(self.server.port)),
        ]
        for _, _, proxy in cases:
            self.addCleanup(proxy.close)
        self.do_at_once(self.check_waiters, cases)

    def test_lock_is_renewed_when_the_program_has_used_up_its_files(self):
        def check(name, program, expected):
            url = f"http://localhost:{self.server.port}"
            process = self.start(PRELUDE + program, url, name)
            output, _ = process.communicate(timeout=90)
            self.assertEqual(output, expected)

        cases = [
            ("in a block", COROUTINE, "renewed\n"),
            ("before a block", NO_RESERVE, "renewed or rejected\n"),
        ]
        self.do_at_once(check, cases)

    def test_program_without_free_files_exits_normally(self):
        process = self.start(PRELUDE + AT_EXIT, self.server.url, "at exit")
        output, _ = process.communicate(timeout=90)
        self.assertEqual((output, process.returncode), ("finalized\n", 0))
