"""Work that exceeds its time limit."""

import asyncio
import contextlib
import time

from .harness import eventually

LIMIT = 0.05


def outlast_limit(*_):
    """Takes longer than LIMIT, without asking about any lock."""
    time.sleep(2 * LIMIT)


def await_expiry(held):
    """Waits for the end of the grace period, without being notified."""
    eventually(lambda: not held._lease.left())


async def ignore_cancellation(work, *arguments):
    """Runs the blocking function `work` to its end, like a coroutine that
    catches every cancellation."""
    task = asyncio.create_task(asyncio.to_thread(work, *arguments))
    while not task.done():
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.wait([task])
    task.result()
