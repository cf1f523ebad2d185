"""The result of an unlock whose first response is lost."""

import asyncio
import json
import unittest
from contextlib import closing
from http.client import HTTPConnection
from unittest import mock

from holdfast_lock import AsyncClient, Client, Grant, _keeper, _sockets
from holdfast_lock._service import Service
from holdfast_lock._types import tokens_of

from .harness import Proxy, TestCase, eventually_async


class Cases:
    """Tests that run with each client and transport."""

    client_type = Client
    over_http = False

    async def asyncSetUp(self):
        self.create_client()
        self.enterContext(
            mock.patch.object(Service, "is_plain", return_value=self.over_http)
        )
        for module in _keeper, _sockets:
            self.enterContext(mock.patch.object(module, "IDLE", 600))
        self.keys = [f"{self.id()}/{name}" for name in "cab"]
        self.grant = self.locks.lock(self.keys, exp=600)
        await self.call(self.client.check, "any")  # opens the stream

    def create_client(self):
        self.proxy = Proxy(self.server.port)
        self.addCleanup(self.proxy.close)
        self.client = self.client_type(self.proxy.url, patience=60)

    async def call(self, method, argument):
        if self.client_type is Client:
            return await asyncio.to_thread(method, argument)
        return await method(argument)

    async def unlock(self):
        return await self.call(self.client.unlock, self.grant)

    async def unlock_with_loss(self):
        self.proxy.loses = b'"unlocked"'
        keys = await self.unlock()
        self.assertIsNone(self.proxy.loses, "no response was lost")
        return keys

    async def test_released_keys_are_returned(self):
        self.assertEqual(await self.unlock_with_loss(), self.keys)

    async def test_forced_key_is_omitted(self):
        self.locks.force(self.keys.pop(1))
        self.assertEqual(await self.unlock_with_loss(), self.keys)

    async def test_expired_key_is_omitted(self):
        # `lock` would reject a grant whose TTL is over when it arrives.
        body = {"keys": [self.id()], "uid": "expired", "exp": 1}
        with closing(HTTPConnection("127.0.0.1", self.server.port)) as http:
            http.request("POST", "/lock", json.dumps(body))
            reply = json.load(http.getresponse())
        self.grant = Grant("expired", tokens_of(reply), 0.001)
        self.assertTrue(self.grant.tokens, reply)
        self.assert_free(self.id())
        self.assertEqual(await self.unlock_with_loss(), [])

    async def test_second_unlock_returns_nothing(self):
        await self.unlock_with_loss()
        self.assertEqual(await self.unlock(), [])


class StreamCases(Cases):
    async def fail_to_connect(self, unlock):
        """Runs `unlock` while the proxy closes its first new connections."""
        self.proxy.refuses, accepted = True, self.proxy.accepted
        task = asyncio.create_task(unlock)
        await eventually_async(lambda: self.proxy.accepted > accepted + 1)
        self.proxy.refuses = False
        return await task

    async def test_keys_are_returned_after_a_failed_reconnection(self):
        keys = await self.fail_to_connect(self.unlock_with_loss())
        self.assertEqual(keys, self.keys)

    async def test_keys_are_returned_if_the_retry_falls_back_to_http(self):
        self.proxy.rejects = 1
        self.assertEqual(await self.unlock_with_loss(), self.keys)

    async def test_second_unlock_returns_nothing_after_unsent_attempts(self):
        self.locks.unlock(self.grant)
        self.create_client()
        self.assertEqual(await self.fail_to_connect(self.unlock()), [])


class ThreadStreamTest(
    StreamCases, TestCase, unittest.IsolatedAsyncioTestCase
):
    async def test_second_unlock_returns_nothing_after_an_idle_stream(self):
        await self.unlock()
        with mock.patch.object(_sockets, "IDLE", 0):
            self.assertEqual(await self.unlock(), [])


class ThreadHTTPTest(Cases, TestCase, unittest.IsolatedAsyncioTestCase):
    over_http = True


class AsyncStreamTest(StreamCases, TestCase, unittest.IsolatedAsyncioTestCase):
    client_type = AsyncClient


class AsyncHTTPTest(Cases, TestCase, unittest.IsolatedAsyncioTestCase):
    client_type = AsyncClient
    over_http = True
