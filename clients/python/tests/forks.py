"""A program that forks in one phase of a lock; see test_fork_phases.py.

Its arguments are the runtime, the method, the phase, the server's URL and the
key. It prints lines of the form "PROCESS EVENT", where PROCESS is "parent" or
"child". The test controls it by creating files in the working directory.
"""

import sys

RUNTIME, METHOD, PHASE, URL, KEY = sys.argv[1:]

if RUNTIME == "gevent":
    from gevent import monkey, spawn

    monkey.patch_all()

import asyncio  # noqa: E402
import logging  # noqa: E402
import os  # noqa: E402
import selectors  # noqa: E402
import threading  # noqa: E402
import time  # noqa: E402

from holdfast_lock import AsyncClient, Client, Lost  # noqa: E402
from holdfast_lock._registry import services  # noqa: E402

CHILDREN = 2
PARENT = os.getpid()
acquired = []  # the locks of this process and its parent, with their events


def report(event):
    process = "parent" if os.getpid() == PARENT else "child"
    os.write(1, f"{process} {event}\n".encode())


def is_other_message(record):
    if record.getMessage().startswith("a fork has copied the leader"):
        report("logged the copied leader")
        return False
    return True


def told(command):
    return os.path.exists(command)


def wait_for(command):
    while not told(command):
        time.sleep(0.02)


async def wait_for_async(command):
    while not told(command):
        await asyncio.sleep(0.02)


def enter(held):
    # The uid names the process that has requested the lock.
    is_own = f"/{os.getpid()}/" in held.uid
    acquired.append((held, held.lost))
    report("entered" if is_own else "entered on the parent's request")


def work(held):
    enter(held)
    while not held.lost.wait(0.02) and not told("leave"):
        pass


async def work_async(held):
    enter(held)
    await wait_for_async("leave")


class Finished(BaseException):
    """Ends `lead`."""


def end_term():
    """Ends `lead` with this term. If the fork happens during the release, the
    first term must return normally, or the children would end too."""
    if PHASE != "releasing" or len(acquired) > 1:
        raise Finished


def block(locks):
    options = {"exp": 600, "on_lost": lambda: report("called on_lost")}
    if METHOD == "once":
        return locks.once(KEY, done=600, **options)
    return locks.hold(KEY, **options)


def run():
    def term(held):
        work(held)
        if not held.lost.is_set():
            end_term()

    try:
        if METHOD == "lead":
            Client(URL).lead(KEY, term, exp=600)
        with block(Client(URL)) as held:
            work(held)
    except Lost:
        return report("lost")
    except Finished:
        pass
    report("finished")


async def run_async():
    async def term(held):
        await work_async(held)
        end_term()

    try:
        if METHOD == "lead":
            await AsyncClient(URL).lead(KEY, term, exp=600)
        async with block(AsyncClient(URL)) as held:
            await work_async(held)
    except Lost:
        return report("lost")
    except Finished:
        pass
    report("finished")


def renew_when_told():
    wait_for("renew")
    for service in services() if os.getpid() == PARENT else ():
        service.keeper._renew_all_at = 0
        service.keeper.wake()


def believes(held, lost):
    """Whether anything in the API says that this process owns the lock."""
    if held.left() or not (lost.is_set() and held.lost.wait(0)):
        return True
    try:
        held.check()
    except Lost:
        return False
    return True


def fork():
    """Forks the children. Returns True in each of them."""
    for _ in range(CHILDREN):
        if os.fork() == 0:
            owns = any(believes(*lock) for lock in acquired)
            report("believes that it owns the lock" if owns else "forked")
            return True
    return False


def start(function):
    if RUNTIME == "gevent":
        spawn(function)  # gevent logs an error when a copied Thread ends
    else:
        threading.Thread(target=function, daemon=True).start()


def with_threads():
    start(run)
    wait_for("fork")
    fork()
    wait_for("exit")


async def fork_in_coroutine():
    """Each child starts an event loop of its own, as multiprocessing's do."""
    task = asyncio.create_task(run_async())
    await wait_for_async("fork")
    if fork():
        asyncio.run(wait_for_async("exit"))
        os._exit(0)
    await wait_for_async("exit")
    await task


def with_resumed_loop():
    """Both processes continue the same event loop. It must not use epoll,
    whose state they would share."""
    loop = asyncio.SelectorEventLoop(selectors.PollSelector())
    task = loop.create_task(run_async())
    loop.run_until_complete(wait_for_async("fork"))
    fork()
    loop.run_until_complete(wait_for_async("exit"))
    task.cancel()


logging.getLogger("holdfast_lock").addFilter(is_other_message)
if PHASE == "renewing":
    start(renew_when_told)
if RUNTIME == "asyncio":
    asyncio.run(fork_in_coroutine())
elif RUNTIME == "resumed":
    with_resumed_loop()
else:
    with_threads()
os._exit(0)
