"""A scenario driver for Python programs without asyncio; run.py describes the
protocol. It uses threads, or gevent if that is its argument. It supports one
owner at a time, and only the commands that pause_grid.py needs."""

import ctypes
import sys
import time

USES_GEVENT = sys.argv[1:] == ["gevent"]
if USES_GEVENT:
    from gevent import get_hub, monkey

    monkey.patch_all()

import suspend  # noqa: E402 (must follow the patch)
from holdfast_lock import Client, Lost  # noqa: E402

# A call through CDLL blocks all greenlets. A call through PyDLL also keeps the
# global interpreter lock, so it blocks all threads.
LIBC = ctypes.CDLL(None) if USES_GEVENT else ctypes.PyDLL(None)


def say(name: str, word: str) -> None:
    print(name, word, flush=True)


def read_line() -> str:
    if USES_GEVENT:  # reading standard input would block all greenlets
        return get_hub().threadpool.apply(sys.stdin.readline)
    return sys.stdin.readline()


def block(count: int, ms: int, gap: int) -> None:
    for _ in range(count):
        LIBC.usleep(ms * 1000)
        time.sleep(max(gap, 1) / 1000)  # gevent's sleep(0) may skip all I/O


def hold(name: str, key: str, exp: str = "exp=10000") -> None:
    ttl = int(exp.removeprefix("exp=")) / 1000
    with Client().hold(key, exp=ttl) as held:
        say(name, "held")
        while line := read_line():
            _, verb, *arguments = line.split()
            if verb == "unlock":
                break
            if verb == "block":
                block(*map(int, arguments))
                say(name, "blocked")
            elif verb == "suspend":
                suspend.simulate(int(arguments[0]))
            elif verb == "check":
                held.check()
                say(name, "holds")
            else:
                say(name, "unsupported")
    say(name, "unlocked")


def main() -> None:
    while line := read_line():
        name, verb, *arguments = line.split()
        if verb != "hold":
            say(name, "unsupported")
            continue
        try:
            hold(name, *arguments)
        except Lost:
            say(name, "lost")


main()
