"""A program that forks while a thread leads; see test_fork_leaders.py. It
prints the messages that the client logs."""

import sys
from time import sleep as sleep_without_yielding

LIBRARY, CHILD, URL = sys.argv[1:]

if LIBRARY == "gevent":
    from gevent import monkey

    monkey.patch_all()
elif LIBRARY == "eventlet":
    from eventlet import monkey_patch

    monkey_patch()
else:
    import gevent  # noqa: F401

import logging  # noqa: E402
import multiprocessing  # noqa: E402
import os  # noqa: E402
import signal  # noqa: E402
import subprocess  # noqa: E402
import threading  # noqa: E402
import time  # noqa: E402

from holdfast_lock import Client  # noqa: E402

logging.basicConfig(stream=sys.stdout, format="%(levelname)s %(message)s")
elected = threading.Event()


def keep_running():
    """Runs for twice as long as the client needs, even after a stall."""
    for _ in range(20):
        time.sleep(0.1)


def compute():
    time.sleep(0.01)
    sleep_without_yielding(1.5)
    time.sleep(0.01)


def run_child(function):
    worker = multiprocessing.get_context("fork").Process(target=function)
    worker.start()
    worker.join()


def fork_twice():
    if os.fork() == 0:
        if os.fork() == 0:
            keep_running()
        os._exit(0)
    os.wait()


def finish():
    print("finished", flush=True)
    os._exit(0)


def schedule(held):
    if CHILD == "of the leader":
        run_child(keep_running)
        finish()
    elected.set()
    held.lost.wait()


signal.alarm(60)
arguments = f"leaders/{LIBRARY}/{CHILD}", schedule
threading.Thread(target=Client(URL).lead, args=arguments, daemon=True).start()
elected.wait()
if CHILD == "worker":
    run_child(keep_running)
elif CHILD == "daemon":
    fork_twice()
elif CHILD == "computation":
    run_child(compute)
else:
    # This fork handler yields. With preexec_fn, every library runs it.
    os.register_at_fork(after_in_child=lambda: time.sleep(0.01))
    subprocess.run(["sleep", "1.5"], check=True, preexec_fn=os.getpid)
finish()
