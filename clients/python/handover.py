"""Measures how soon the next owner of a lock starts, for
script/bench-handover.sh:

    handover.py WAITERS TURNS HOLD SPREAD holdfast URL
    handover.py WAITERS TURNS HOLD SPREAD redis HOST:PORT

The second one is the lock of redis-py with its defaults. The owners take turns
as in internal/bench/turns.go, and the output is the same.
"""

import os
import random
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

from redis import Redis  # type: ignore[import]

from holdfast_lock import Client

Lock = Callable[[], Any]  # returns a context manager

# The last owner does not unlock, so each process uses a different key.
KEY = f"handover/{os.getpid()}"


def new_lock(name: str, address: str) -> Lock:
    if name == "holdfast":
        locks = Client(address)
        return lambda: locks.hold(KEY)
    host, port = address.split(":")
    db: Any = Redis(host, int(port))
    return lambda: db.lock(KEY, timeout=30)


class Turns:
    """Lets owners take turns, and prints each hold."""

    def __init__(
        self, waiters: int, turns: int, hold: float, spread: float, lock: Lock
    ) -> None:
        self.left = turns
        self.hold = hold
        self.spread = spread
        self.lock = lock
        self.next = threading.Event()  # is set when the next turn begins
        self.ended = threading.Event()
        for owner in range(waiters + 1):
            threading.Thread(target=self.take, args=[owner]).start()

    def take(self, owner: int) -> None:
        while True:
            with self.lock():
                started = time.monotonic_ns()
                self.next.set()
                self.next = following = threading.Event()
                time.sleep(self.hold)
                print(owner, started, time.monotonic_ns())
                self.left -= 1
                if self.left == 0:
                    self.ended.set()
                    threading.Event().wait()  # block until the process exits
            following.wait()
            time.sleep(random.uniform(0, self.spread))


def main(name: str, address: str, numbers: list[int]) -> None:
    waiters, turns, hold, spread = numbers
    lock = new_lock(name, address)
    Turns(waiters, turns, hold / 1000, spread / 1000, lock).ended.wait()
    sys.stdout.flush()
    os._exit(0)  # the other owners still wait


if __name__ == "__main__":
    _, *numbers, name, address = sys.argv
    main(name, address, [int(number) for number in numbers])
