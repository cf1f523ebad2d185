"""Unusual characters in keys, uids and notes, and keys of the wrong type."""

import asyncio
import decimal
import inspect
import unittest
import uuid

from holdfast_lock import (
    AsyncClient, Client, Error, Grant, Key, Locked, Path, Token,
)

from .harness import TestCase
from .test_proxies import HTTPProxy

# Line separators, URL and JSON syntax, and characters beyond Latin-1.
PRINTABLE = (
    "\u2028\u2029\ufeff\u00a0\u202e\uffff \"'\\%2F%?#&+=;:/../"
    "\N{PARTY POPPER}"
)

# Servers accept these only in notes.
CONTROL = "\x85\r\n\ndata: {}\n\n\0\t\x0b\x0c\x1b\x1c\x7f"

# What os.fsdecode returns for a file name that is not UTF-8.
SURROGATE = "caf\udce9"


async def result(value):
    """Returns the result of a call of either client."""
    if inspect.isasyncgen(value):
        return [item async for item in value]
    if inspect.isgenerator(value):
        return list(value)
    return await value if inspect.isawaitable(value) else value


class CharactersTest(TestCase, unittest.IsolatedAsyncioTestCase):
    async def test_locked_escapes_only_control_characters(self):
        ordinary = 'C:\\été "日本語"\u00a0\N{WOMAN}\u200d\N{ROCKET}'
        controls = "\r\n\x1b[2J\x9b\u2028\u202e"
        key, note = "escaped\u2028", ordinary + controls
        owner = Client(self.server.url, uid_prefix="\u202e")
        owner.lock(key, note=note, exp=600)
        for kind in Client, AsyncClient:
            with self.assertRaises(Locked) as raised:
                await result(kind(self.server.url).lock(key))
            text = str(raised.exception)
            self.assertIn(rf"({ordinary}\r\n\x1b[2J\x9b\u2028\u202e)", text)
            self.assertIn(r'"escaped\u2028" is held by "\u202e', text)
            self.assertEqual(raised.exception.blockers[0].note, note)

    async def test_text_passes_through_every_call(self):
        proxy = HTTPProxy(self.server.port)
        self.addCleanup(proxy.close)
        for url in self.server.url, proxy.url:
            for kind in Client, AsyncClient:
                with self.subTest(kind.__name__, url=url):
                    key = f"{uuid.uuid4()}{PRINTABLE}"
                    locks = kind(url, uid_prefix=PRINTABLE)
                    await self.check_calls(locks, key, PRINTABLE + CONTROL)
                    await self.check_blocks(locks, key, PRINTABLE + CONTROL)

    async def check_calls(self, locks, key, note):
        grant = await result(locks.lock(key, note=note, exp=600))
        self.assertTrue(grant.uid.startswith(PRINTABLE))
        with self.assertRaises(Locked) as rejected:
            await result(locks.lock(key))
        (blocker,) = rejected.exception.blockers
        (holder,) = (await result(locks.get(key))).holders
        (listed,) = await result(locks.list(key, uid=grant.uid, search=key))
        (past,) = (await result(locks.history(key, uid=grant.uid))).holds
        for shown in blocker, holder, listed.holders[0], past:
            self.assertEqual((shown.uid, shown.note), (grant.uid, note))
        self.assertEqual({blocker.key, listed.key, past.key}, {key})
        self.assertTrue(await result(locks.check(key)))
        self.assertEqual(await result(locks.extend(grant)), grant.tokens)
        self.assertEqual(await result(locks.unlock(grant)), [key])

        grant = await result(locks.lock(key, exp=600))
        forcing = locks.force(key, uid=grant.uid, reason=PRINTABLE)
        (released,) = await result(forcing)
        self.assertEqual((released.key, released.uid), (key, grant.uid))

    async def check_blocks(self, locks, key, note):
        async with locks.hold(key, mode="shared", note=note) as held:
            await result(locks.upgrade(held))
            async with locks.slot(f"{key}s", 2, note=note) as slot:
                self.assertEqual(slot.number, 0)
        async with locks.once(key, done=60, note=note):
            pass
        self.assertEqual(self.locks.get(f"{key}/done").holders[0].note, note)

    async def test_text_passes_through_events(self):
        key, note = f"events/{PRINTABLE}", PRINTABLE + CONTROL
        locks = Client(self.server.url, uid_prefix=PRINTABLE)
        in_thread = locks.events(key)
        in_task = AsyncClient(self.server.url).events(key)

        def first_grant():
            return next(e for e in in_thread if e.type == "granted")

        async def first_grant_async():
            return await anext(e async for e in in_task if e.type == "granted")

        both = asyncio.gather(
            asyncio.to_thread(first_grant), first_grant_async()
        )
        while not both.done():
            locks.unlock(locks.lock(key, note=note))
            await asyncio.wait([both], timeout=0.05)
        in_thread.close()
        await in_task.aclose()
        for event in both.result():
            self.assertEqual((event.key, event.note), (key, note))
            self.assertTrue(event.uid.startswith(PRINTABLE))

    async def test_control_characters_in_keys_are_rejected(self):
        for locks in self.locks, AsyncClient(self.server.url):
            for call in locks.lock, locks.check, locks.get, locks.force:
                with self.subTest(call):
                    with self.assertRaisesRegex(Error, "control character"):
                        await result(call(f"a{CONTROL}"))

    async def test_invalid_unicode_is_rejected_before_it_is_sent(self):
        """A server would close the stream, which all coroutines share."""
        locks = AsyncClient(self.server.url, patience=0)
        calls = {
            "check": lambda: locks.check(SURROGATE),
            "get": lambda: locks.get(SURROGATE),
            "force": lambda: locks.force(SURROGATE, max_version=1),
            "list": lambda: locks.list(SURROGATE),
            "history": lambda: locks.history(uid=SURROGATE),
            "events": lambda: locks.events(SURROGATE),
            "unlock": lambda: locks.unlock(Grant(SURROGATE, (), 1)),
            "extend": lambda: locks.extend(
                Grant("me", (Token(SURROGATE, 1),), 1)
            ),
            "uid": lambda: Client(self.server.url, uid_prefix=SURROGATE),
        }
        for name, call in calls.items():
            with self.subTest(name):
                with self.assertRaisesRegex(ValueError, "not valid Unicode"):
                    await result(call())


class KeyTypesTest(TestCase, unittest.IsolatedAsyncioTestCase):
    async def test_collections_and_key_objects_are_accepted(self):
        for locks in self.locks, AsyncClient(self.server.url):
            async with asyncio.timeout(30), locks.hold({"a", "b"}):
                for keys in {"a", "c"}, ["b"], Key("a"):
                    self.assertTrue(await result(locks.check(keys)))
                self.assertTrue((await result(locks.get(Key("a")))).holders)
                self.assertTrue((await result(locks.history(Key("a")))).holds)
            number = uuid.uuid4()
            async with locks.hold(str(number)):
                self.assertTrue(await result(locks.list(search=number)))

    async def test_error_names_the_wrong_key(self):
        for locks in self.locks, AsyncClient(self.server.url):
            cases = [
                (lambda: locks.check(uuid.uuid4()), r"not UUID.* \(UUID\)"),
                (lambda: locks.get({"a"}), r"key: .* not {'a'} \(set\)"),
                (lambda: locks.force(["a"]), r"key: .* \(list\)"),
                (lambda: locks.history(["a"]), r"key: .* \(list\)"),
                (lambda: locks.list({"a"}), r"prefix: .* \(set\)"),
                (lambda: locks.slot(["a", "b"], 2), "one str for a slot"),
                (lambda: locks.slot(Key("a"), 2), "one str for a slot"),
                (lambda: Path(7, "src"), r"root: .* not 7 \(int\)"),
            ]
            for call, words in cases:
                with self.subTest(words, client=locks):
                    with self.assertRaisesRegex(TypeError, words):
                        await asyncio.wait_for(result(call()), 30)

    async def test_call_that_cannot_be_encoded_fails_alone(self):
        locks = AsyncClient(self.server.url)
        await locks.check("c")
        wrong = locks.lock("c", mode="shared", limit=decimal.Decimal(2))
        calls = asyncio.gather(wrong, locks.check("c"), return_exceptions=True)
        error, locked = await asyncio.wait_for(calls, 30)
        self.assertIsInstance(error, TypeError)
        self.assertIs(locked, False)
