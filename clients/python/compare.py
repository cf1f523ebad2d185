"""Compares this client with redis-py's lock, and with python-redis-lock if
that is installed.

    compare.py HOLDFAST_URL REDIS_PORT

The table in internal/bench/README.md has the results. The Redis must be empty.
"""

import os
import random
import signal
import sys
import threading
import time

import redis

from holdfast_lock import Client

try:
    import redis_lock
except ImportError:
    redis_lock = None

INTERRUPTS = 200


def lose(lock, release):
    """Releases a lock from outside its block, and returns what the block
    observes."""
    went_on = False
    try:
        with lock("lost"):
            release("lost")
            time.sleep(2)
            went_on = True
    except Exception as error:
        return f"at work after 2 s: {went_on}; then {type(error).__name__}"
    return f"at work after 2 s: {went_on}; no error"


def interrupt(lock, held):
    """Returns how many keys stay locked after Ctrl-C at random moments."""
    random.seed(1)
    for number in range(INTERRUPTS):
        thread = threading.Thread(target=_kill, args=[random.random() / 300])
        try:
            thread.start()
            while True:
                with lock(f"interrupted/{number}"):
                    pass
        except KeyboardInterrupt:
            pass
        thread.join()
    time.sleep(1)
    return sum(held(f"interrupted/{n}") for n in range(INTERRUPTS))


def _kill(delay):
    time.sleep(delay)
    os.kill(os.getpid(), signal.SIGINT)


def crowd(lock):
    """Lets 64 threads each hold the same key for 10 ms, and returns the total
    time."""

    def work():
        with lock("popular"):
            time.sleep(0.01)

    threads = [threading.Thread(target=work) for _ in range(64)]
    began = time.monotonic()
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return f"{time.monotonic() - began:.2f} s"


def main(url, port):
    locks = Client(url)
    server = redis.Redis(port=int(port))
    observer = redis.Redis(port=int(port))  # its calls are never interrupted

    clients = [
        (
            "holdfast_lock",
            lambda key: locks.hold(key, exp=3),
            locks.force,
            locks.check,
        ),
        (
            "redis-py",
            lambda key: server.lock(key, timeout=30),
            observer.delete,
            observer.exists,
        ),
    ]
    if redis_lock:
        clients.append(
            (
                "python-redis-lock",
                lambda key: redis_lock.Lock(
                    server, key, expire=3, auto_renewal=True
                ),
                lambda key: observer.delete(f"lock:{key}"),
                lambda key: observer.exists(f"lock:{key}"),
            )
        )
    for name, lock, release, held in clients:
        print(name)
        print("  lost:", lose(lock, release))
        print("  64 waiters:", crowd(lock))
        print("  locked after Ctrl-C:", interrupt(lock, held), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
