"""An agent that uses the Python client, or redis-py if LOCKS_URL is set.

agent_test.go describes the commands and the reports.
"""

import importlib
import os
import sys
import threading
from collections.abc import Callable
from typing import Any

from holdfast_lock import Client

releases: dict[str, threading.Event] = {}


def report(line: str) -> None:
    os.write(1, f"{line}\n".encode())


class HoldfastAgent:
    def __init__(self) -> None:
        self.locks = Client()

    def hold(self, key: str) -> None:
        with self.locks.hold(key) as held:
            report(f"granted {key}")
            releases[key].wait()
            held.check()
        report(f"released {key}")

    def watch(self, key: str) -> None:
        for event in self.locks.events(key):
            if event.type == "granted":
                report(f"owner {key} {event.uid}")
            elif event.type == "gap":
                report(f"gap {key}")


class RedisAgent:
    def __init__(self) -> None:
        # The test extracts this module from docs/migrate-from-redis.md.
        self.locks: Any = importlib.import_module("locks").locks

    def hold(self, key: str) -> None:
        with self.locks.lock(key, timeout=30) as lock:
            report(f"granted {key}")
            while not releases[key].wait(5):
                lock.reacquire()
        report(f"released {key}")


def run(command: Callable[[str], None], key: str) -> None:
    try:
        command(key)
    except Exception as error:
        report(f"failed {key} {error!r}")


def main() -> None:
    agent = RedisAgent() if "LOCKS_URL" in os.environ else HoldfastAgent()
    report("started agent")
    for line in sys.stdin:
        command, key = line.split()
        if command == "release":
            releases[key].set()
            continue
        releases[key] = threading.Event()
        args = getattr(agent, command), key
        threading.Thread(target=run, args=args, daemon=True).start()


if __name__ == "__main__":
    main()
