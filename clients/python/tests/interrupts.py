"""Interrupts the client's calls at random moments: interrupts.py URL COUNT

An alarm raises an exception, like Celery's soft time limit. After each one,
the next call must succeed promptly, both in this thread and in another. A
leaked lock would outlast that call's wait. It is also an error if the client
swallows the exception, because the program would miss the signal.
"""

import collections
import faulthandler
import itertools
import os
import random
import signal
import sys
import threading
import time
import traceback
from contextlib import suppress

from holdfast_lock import Client, Done, Error, Lost


class SoftTimeLimit(Exception):
    """An exception that the client does not raise itself."""


def main(url, count):
    armed = False
    seed = random.randrange(1 << 32)
    moments = random.Random(seed)
    locks = Client(url)
    ended = collections.Counter()
    calls = itertools.count()
    swallowed = []
    sys.unraisablehook = swallowed.append

    def interrupt(*_):
        nonlocal armed
        if armed:
            armed = False
            raise SoftTimeLimit

    def hold(key):
        with locks.hold(key, exp=60, wait=20) as held:
            held.check()

    def call(key):
        # After an interrupt, the key stays locked.
        key += f"/{next(calls)}"
        locks.unlock(locks.lock(key, exp=60))

    def wait(key):
        with locks.hold(key, exp=60, wait=20) as held:
            held.lost.wait(moments.uniform(0, 1e-4))

    def once(key):
        with suppress(Done), locks.once(key, done=0.001, exp=60, wait=20):
            pass

    @locks.hold("decorated", exp=60, wait=20)
    def decorated(key):
        pass

    def other():
        """Holds one key continuously while it makes other calls."""
        while True:
            try:
                with locks.hold(f"other/{os.getpid()}", exp=5) as held:
                    for _ in range(100):
                        held.check()
                        locks.check("other")
                        progress["other"] = time.monotonic()
                        time.sleep(0.01)
            except Lost as error:
                ended[f"other: {error}"] += 1

    progress = {"other": time.monotonic()}
    threading.Thread(target=other, daemon=True).start()
    signal.signal(signal.SIGALRM, interrupt)
    interrupts = 0
    began = time.monotonic()
    while interrupts < count and not ended and not swallowed:
        faulthandler.dump_traceback_later(60, exit=True)
        work = moments.choice([hold, call, wait, once, decorated])
        key = f"mine/{os.getpid()}/{interrupts % 10}"
        try:
            with suppress(SoftTimeLimit):
                armed = True
                delay = moments.choice([3e-4, 1e-3, 3e-3])
                signal.setitimer(
                    signal.ITIMER_REAL, moments.uniform(1e-5, delay)
                )
                while armed:
                    work(key)
            interrupts += 1
            work(key)
        except Error as error:
            armed = False
            ended[f"{work.__name__}: {type(error).__name__}: {error}"] += 1
        if time.monotonic() - progress["other"] > 10:
            ended["the other thread stands still"] += 1
    signal.setitimer(signal.ITIMER_REAL, 0)
    if not ended:
        hold("last")
    for error in swallowed:
        where = traceback.format_exception(error.exc_value)
        ended[f"swallowed: {error.object} {''.join(where)}"] += 1
    for what, times in ended.items():
        print(times, "times", what)
    took = time.monotonic() - began
    print("seed", seed, "after", interrupts, "interrupts and", took, "s")
    sys.exit(1 if ended else 0)


main(sys.argv[1], int(sys.argv[2]))
