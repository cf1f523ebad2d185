"""A program that forks while a greenlet watches `held.lost`; see
test_fork_copies.py. It prints what the child has done on the parent's behalf,
and then the child's exit status."""

import sys

LIBRARY, SHAPE, WATCH, FORK, URL = sys.argv[1:]

if LIBRARY == "gevent":
    from gevent import monkey, spawn

    monkey.patch_all()
else:
    from eventlet import monkey_patch, spawn

    monkey_patch()

import multiprocessing  # noqa: E402
import os  # noqa: E402
import signal  # noqa: E402
import subprocess  # noqa: E402
import threading  # noqa: E402
import time  # noqa: E402

from holdfast_lock import Client, Lost  # noqa: E402

PARENT = os.getpid()
KEY = f"copies/{PARENT}"
locks = Client(URL)
watched, reported = [], set()
stop = threading.Event()
mutex = threading.Lock()


def report_in_child(event):
    if os.getpid() != PARENT and event not in reported:
        reported.add(event)
        print(event, flush=True)


def watch(held):
    watched.append(held)
    try:
        if WATCH == "wait":
            held.lost.wait()
        while not stop.is_set():
            if held.lost.wait(0.02) if WATCH == "poll" else held.lost.is_set():
                report_in_child("saw a loss")
                break
            report_in_child("worked")
            if WATCH == "is_set":
                time.sleep(0.02)
    finally:
        if not stop.is_set():
            report_in_child("cleaned up")


def hold():
    with locks.hold(KEY, exp=600) as held:
        watch(held)


def request():
    with mutex:
        try:
            if WATCH == "lock":
                locks.lock(KEY, wait=600)
            else:
                hold()
        except Lost:
            report_in_child("lost")


def nest():
    with locks.hold(KEY, exp=600) as held:
        watched.append(held)
        while os.getpid() == PARENT:
            time.sleep(0.02)
        with locks.hold(f"{KEY}/own", exp=600):
            held.lost.is_set()
        stop.set()
        held.lost.wait()


def delegate(held):
    spawn(watch, held)
    held.lost.wait()


def child():
    signal.alarm(30)
    lost = watched[0].lost
    seen = [lost.is_set()]
    thread = threading.Thread(target=lambda: seen.append(lost.wait(0)))
    thread.start()
    thread.join()
    if seen != [True, True]:
        report_in_child("missed the loss")
    if SHAPE == "nested":
        stop.wait()
    with mutex:
        time.sleep(0.5)


def fork():
    """Returns only in a child of os.fork, which then exits normally."""
    while not watched:
        time.sleep(0.02)
    if FORK == "subprocess":
        status = subprocess.call(["sleep", "0.5"])
    elif FORK == "multiprocessing":
        worker = multiprocessing.get_context("fork").Process(target=child)
        worker.start()
        worker.join()
        status = worker.exitcode
    elif pid := os.fork():
        if SHAPE == "daemon":
            os._exit(0)
        if SHAPE == "finishing":
            stop.set()
        status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    else:
        return child()
    if not stop.is_set():
        watched[0].check()
    print(status, flush=True)
    os._exit(0)


if SHAPE in ("watcher", "unstarted", "joined"):
    with locks.hold(KEY, exp=600) as held:
        watcher = spawn(watch, held)
        if SHAPE == "unstarted":
            watched.append(held)
        fork()
        if SHAPE == "joined":
            stop.set()
            (watcher.join if LIBRARY == "gevent" else watcher.wait)()
elif SHAPE == "waiter":
    with locks.hold(KEY, exp=600) as held:
        watched.append(held)
        spawn(request)
        while not locks.get(KEY).waiters:
            time.sleep(0.02)
        fork()
elif SHAPE == "main":
    spawn(fork)
    hold()
else:
    if SHAPE == "holder":
        threading.Thread(target=hold, daemon=False).start()
    elif SHAPE in ("daemon", "finishing"):
        spawn(request)
    elif SHAPE == "nested":
        spawn(nest)
    else:
        work = watch if SHAPE == "leader" else delegate
        spawn(locks.lead, KEY, work, exp=600)
    fork()
