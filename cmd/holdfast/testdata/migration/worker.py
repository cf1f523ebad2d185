"""The Python worker of TestMigrationFromRedis, which describes its interface.

The modules locks, both and both_native are the examples of the guide.
"""

import select
import sys
import time

from redis.exceptions import LockNotOwnedError

import both
import both_native
from locks import cache, locks

NAME = "counter-lock"
TTL = 10
PAUSE = 0.02

lock = {
    "redis": lambda: cache.lock(NAME, timeout=TTL),
    "both": lambda: both.locked(NAME, TTL),
    "both-without-ttl": lambda: both.locked(NAME, None),
    "holdfast": lambda: locks.lock(NAME, timeout=TTL),
    "both-native": lambda: both_native.locked(NAME, TTL),
    "holdfast-native": lambda: both_native.holdfast.hold(NAME),
}[sys.argv[1]]


def increment():
    """Lose updates unless the callers exclude each other."""
    value = int(cache.get("counter"))
    time.sleep(PAUSE)
    cache.pipeline().set("counter", value + 1).incr("increments").execute()
    print(".", end="", flush=True)


while not select.select([sys.stdin], [], [], 3 * PAUSE)[0]:
    try:
        with lock():
            increment()
    except LockNotOwnedError as error:
        # The guide allows for this error after a retried release. Any other
        # error ends the worker, which fails the test.
        print(error, file=sys.stderr)
