"""Passes unusual text through every call of the Python client: see run.py."""

import asyncio
import re
from contextlib import aclosing

from holdfast_lock import AsyncClient, Lock, Locked


def expect(call: str, got: object, want: object) -> None:
    if got != want:
        raise AssertionError(f"{call} returned {got!r}, not {want!r}")


async def round_trip(text: str, note: str) -> None:
    """Uses text as a key and as the prefix of the uids, and note as a note and
    as a reason. Raises AssertionError if one of them comes back changed."""
    locks = AsyncClient(uid_prefix=text)

    def expect_ours(call: str, key: str, uid: str, its_note: str) -> None:
        expect(call, (key, uid[:len(text)], its_note), (text, text, note))

    def expect_held(call: str, lock: Lock) -> None:
        (holder,) = lock.holders
        expect_ours(call, lock.key, holder.uid, holder.note)

    grant = await locks.lock(text, note=note, exp=60)
    expect("lock", grant.tokens[0].key, text)
    async with aclosing(locks.events(text, uid=grant.uid)) as events:
        first = asyncio.ensure_future(anext(events))
        while not first.done():  # until the event stream is open
            expect("extend", await locks.extend(grant, 60), grant.tokens)
            await asyncio.wait([first], timeout=0.02)
        event = first.result()
        expect_ours("events", event.key, event.uid, event.note)
    try:
        await locks.lock(text)
    except Locked as refusal:
        (blocker,) = refusal.blockers
        expect_ours("a second lock", blocker.key, blocker.uid, blocker.note)
        if re.search(r"[\x00-\x1f\x7f-\x9f\u2028-\u202e]", str(refusal)):
            raise AssertionError(f"control characters in {str(refusal)!r}")
    else:
        raise AssertionError("a second lock was granted")
    expect("check", await locks.check(text), True)
    expect_held("get", await locks.get(text))
    listed = locks.list(text, uid=grant.uid, search=text)
    (lock,) = [lock async for lock in listed]
    expect_held("list", lock)
    expect("unlock", await locks.unlock(grant), [text])

    grant = await locks.lock(text, note=note, exp=60)
    (released,) = await locks.force(text, uid=grant.uid, reason=note)
    expect("force", (released.key, released.uid), (text, grant.uid))
    (past,) = (await locks.history(text, uid=grant.uid)).holds
    expect_ours("history", past.key, past.uid, past.note)
    expect("history", past.reason, note)

    async with locks.hold(text, note=note):
        expect_held("get within hold", await locks.get(text))
    async with locks.once(text, done=60, note=note):
        expect_held("get within once", await locks.get(text))
    expect("force of the record", len(await locks.force(f"{text}/done")), 1)
    async with locks.slot(text, 1, note=note):
        expect("check within slot", await locks.check(f"{text}/0"), True)
