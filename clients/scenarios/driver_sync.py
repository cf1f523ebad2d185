"""A scenario driver for Python programs without asyncio; run.py describes the
protocol. It uses threads, or gevent if that is its argument. With the argument
"on-lost", it passes that callback, without which a program learns of a loss
only when it checks. It supports only the commands that foreign.py,
pause_grid.py, sweep.py and the scenarios of time limits need."""

import ctypes
import os
import queue
import signal
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

USES_GEVENT = sys.argv[1:] == ["gevent"]
if USES_GEVENT:
    from gevent import get_hub, monkey

    monkey.patch_all()

import suspend  # noqa: E402 (must follow the patch)
from failure import report  # noqa: E402
from holdfast_lock import Client, Held  # noqa: E402

# A call through CDLL blocks all greenlets. A call through PyDLL also keeps the
# global interpreter lock, so it blocks all threads.
LIBC = ctypes.CDLL(None) if USES_GEVENT else ctypes.PyDLL(None)


def say(name: str, word: str) -> None:
    sys.stdout.write(f"{name} {word}\n")  # one write, as threads share it
    sys.stdout.flush()


def read_line() -> str:
    if USES_GEVENT:  # reading standard input would block all greenlets
        return get_hub().threadpool.apply(sys.stdin.readline)
    return sys.stdin.readline()


def block(count: int, ms: int, gap: int) -> None:
    for _ in range(count):
        LIBC.usleep(ms * 1000)
        time.sleep(max(gap, 1) / 1000)  # gevent's sleep(0) may skip all I/O


class Work:
    """A `with` block that holds a lock or runs a job."""

    def __init__(self, name: str, verb: str, key: str, *words: str) -> None:
        self.name = name
        self.is_job = verb == "once"
        self.campaign: Callable[[], None] | None = None
        locks = clients[-1]
        self.commands: queue.Queue[list[str]] = queue.Queue()
        self.must_give_up = False
        given = dict(word.split("=") for word in words if "=" in word)
        options: dict[str, Any] = {}
        if sys.argv[1:] == ["on-lost"]:
            options["on_lost"] = self.on_lost
        for option in given.keys() & {"exp", "wait"}:
            options[option] = int(given[option]) / 1000
        if "timelimit" in given:
            options["time_limit"] = int(given["timelimit"]) / 1000
        self.hangs = "hangs" in given
        if "within" in given:
            options["within"] = works[given["within"]].held
        if "limit" in given:
            options.update(mode=given["mode"], limit=int(given["limit"]))
        if verb == "lead":
            exp = options["exp"]
            self.campaign = lambda: locks.lead(key, self.work, exp=exp)
        elif self.is_job:
            self.block = locks.once(key, done=int(words[0]) / 1000, **options)
        elif "slots" in given:
            self.block = locks.slot(key, int(given["slots"]), **options)
        else:
            self.block = locks.hold(key, **options)

    def on_lost(self) -> None:
        say(f"{self.name}/work", "interrupted")
        if not self.hangs:
            self.commands.put(["unlock"])

    def run(self) -> str:
        """Runs the block, and returns the word that reports its result."""
        try:
            if self.campaign:
                self.campaign()  # ends only with an exception
            with self.block as held:
                self.work(held)
        except Exception as error:
            return report(self.name, error)
        return "did" if self.is_job else "unlocked"

    def work(self, held: Held) -> None:
        self.held = held
        tokens = [f"{t.key}@{t.version}" for t in held.tokens]
        say(f"{self.name}/tokens", ",".join(tokens))
        say(self.name, "works" if self.is_job else "held")
        self.follow_commands()

    def follow_commands(self) -> None:
        while True:
            verb, *arguments = self.commands.get()
            if verb in ("unlock", "finish"):
                return
            if verb == "block":
                block(*map(int, arguments))
                say(self.name, "blocked")
            elif verb == "suspend":
                suspend.simulate(int(arguments[0]))
            elif verb == "check":
                self.held.check()
                say(self.name, "holds")
            else:
                say(self.name, "unsupported")


class MainThread:
    """Runs one owner's work at a time. Only that work can give up, because a
    program without asyncio cancels a call with a signal, such as Ctrl-C."""

    def __init__(self) -> None:
        self.work: Work | None = None
        self.assigned: queue.Queue[Work | None] = queue.Queue()
        signal.signal(signal.SIGINT, self.on_signal)

    def start(self, work: Work) -> None:
        """Runs the work in the main thread, or in another if that is busy."""
        if self.work:
            start_thread(lambda: say(work.name, work.run()))
        else:
            self.work = work
            self.assigned.put(work)

    def give_up(self, work: Work) -> None:
        work.must_give_up = True
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)

    def on_signal(self, *_: object) -> None:
        if self.work and self.work.must_give_up:
            raise KeyboardInterrupt

    def serve(self) -> None:
        while work := self.assigned.get():
            try:
                word = work.run()
                self.work = None
            except KeyboardInterrupt:
                word = "gave-up"
                self.work = None
            say(work.name, word)


def start_thread(target: Callable[[], None]) -> None:
    threading.Thread(target=target, daemon=True).start()


def read_commands() -> None:
    while line := read_line():
        name, verb, *arguments = line.split()
        if verb == "connect":
            os.environ["HOLDFAST_SERVER"] = arguments[0]
            clients.append(Client(patience=int(arguments[1]) / 1000))
        elif verb in ("hold", "once", "lead"):
            works[name] = Work(name, verb, *arguments)
            main_thread.start(works[name])
        elif name not in works:
            say(name, "unsupported")
        elif verb == "give-up":
            main_thread.give_up(works[name])
        else:
            works[name].commands.put([verb, *arguments])
    for work in works.values():
        work.commands.put(["unlock"])
    main_thread.assigned.put(None)


clients = [Client()]  # new work uses the last one
works: dict[str, Work] = {}  # by owner name
main_thread = MainThread()
start_thread(read_commands)
main_thread.serve()
