"""Runs the AsyncSession example in a session that keeps what it has loaded."""

import asyncio
import threading

from commands import example, pauses, serve
from sqlalchemy import __version__, select
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy_models import Account


class HookedSession(AsyncSession):
    """Awaits `between_writes` once, after a `get` has flushed a write."""

    between_writes = None

    async def get(self, *args):
        flushes = bool(self.dirty)
        account = await super().get(*args)
        if flushes and self.between_writes:
            hook, self.between_writes = self.between_writes, None
            await hook()
        return account


# SQLAlchemy 1.4, which Debian has, does not support psycopg 3.
driver = "asyncpg" if __version__.startswith("1.") else "psycopg"
# The guide requires pool_pre_ping only for asyncpg.
engine = create_async_engine(
    f"postgresql+{driver}://", pool_pre_ping=driver == "asyncpg"
)
session = HookedSession(engine, expire_on_commit=False)
transfer_in = example(Account)

# The session caches an object only while the program refers to it.
loaded = []


async def load():
    loaded[:] = await session.scalars(select(Account))


async def transfer(*numbers):
    await transfer_in(session, *numbers)


async def other_requests():
    for pause in pauses():
        async with AsyncSession(engine) as other:
            await other.execute(select(Account))
        await asyncio.sleep(pause)


async def keep_pool_busy():
    await asyncio.gather(*(other_requests() for _ in range(3)))


async def slow(*numbers):
    session.between_writes = keep_pool_busy
    await transfer(*numbers)


async def cancel_task():
    asyncio.current_task().cancel()
    await asyncio.sleep(60)


async def cancel(*numbers):
    session.between_writes = cancel_task
    await transfer(*numbers)


def in_loop(command):
    def run(*numbers):
        asyncio.run_coroutine_threadsafe(command(*numbers), loop).result()

    return run


# The event loop keeps running between commands, as it does in a server.
loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()
serve(
    load=in_loop(load),
    transfer=in_loop(transfer),
    slow=in_loop(slow),
    cancel=in_loop(cancel),
)
