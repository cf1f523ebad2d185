"""The parts that the Python drivers share."""

import runpy
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any


def example(account: type) -> Any:
    """Returns `transfer` from the example in the program's first argument."""
    return runpy.run_path(sys.argv[1], {"Account": account})["transfer"]


def pauses() -> Iterator[float]:
    """Yields the seconds between queries, for longer than the idle timeout."""
    end = time.monotonic() + 12
    while time.monotonic() < end:
        yield 0.25


def keep_pool_busy(query: Callable[[], None]) -> None:
    """Runs `query` in other threads for longer than the idle timeout."""

    def repeat(_):
        for pause in pauses():
            query()
            time.sleep(pause)

    with ThreadPoolExecutor(3) as threads:
        list(threads.map(repeat, range(3)))


def serve(**commands: Callable[..., None]) -> None:
    """Executes the commands on standard input, which ../table.test.js
    describes."""
    for line in sys.stdin:
        command, *numbers = line.split()
        try:
            commands[command](*map(int, numbers))
            print("ok", flush=True)
        except Exception as error:
            print("error", repr(error), flush=True)
