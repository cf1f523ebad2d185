"""Servers behind one name that return with new addresses, as pods do."""

import asyncio
import socket
import subprocess
import tempfile
import threading
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from holdfast_lock import AsyncClient, Client, _clock
from holdfast_lock._registry import service_of

from .harness import BINARY, Proxy, Server, eventually

# A client that waits for a connection to a former address takes this long,
# which exceeds the time limit of every test.
LONG = 60.0


class NewAddressesTest(unittest.TestCase):
    """Each node is a proxy in front of one server. The subclass repeats the
    tests with asyncio."""

    @classmethod
    def setUpClass(cls):
        # A server without tokens rejects names other than localhost.
        directory = cls.enterClassContext(tempfile.TemporaryDirectory())
        auth = "--auth-file", f"{directory}/auth.json"
        cls.token = subprocess.check_output(
            [BINARY, "token", "new", *auth, "--grant", "=lock,check,list",
             "me"],
            cwd=directory, stderr=subprocess.DEVNULL, text=True,
        ).strip()
        cls.server = Server("-N", *auth)
        cls.addClassCleanup(cls.server.remove)
        cls.direct = Client(cls.server.url, token=cls.token)

    def setUp(self):
        self.name = f"locks-{uuid.uuid4()}.test"
        self.port, self.nodes, self.listed = 0, {}, []
        self.rotates = False
        self.responsive = threading.Event()
        self.responsive.set()
        self.addCleanup(self.responsive.set)
        self.addCleanup(lambda: [n.close() for n in self.nodes.values()])
        self.pool = ThreadPoolExecutor(1)
        self.addCleanup(self.pool.shutdown, wait=False)
        self.real_lookup = socket.getaddrinfo
        self.enterContext(mock.patch("socket.getaddrinfo", self.resolve))
        self.start(1, 2, 3)
        self.listed = [1, 2, 3]
        url = f"http://{self.name}:{self.port}"
        self.options = {"servers": url, "token": self.token}
        self.service = service_of(Client(**self.options)._settings)

    def resolve(self, host, port, *rest, **options):
        if host != self.name:
            return self.real_lookup(host, port, *rest, **options)
        self.responsive.wait()
        listed = self.listed
        if self.rotates:
            self.listed = listed[1:] + listed[:1]
        if not listed:
            raise socket.gaierror(socket.EAI_NONAME, "no such name")
        return [
            (socket.AF_INET, socket.SOCK_STREAM, 6, "", (f"127.0.8.{n}", port))
            for n in listed
        ]

    def start(self, *numbers):
        for number in numbers:
            node = Proxy(self.server.port, (f"127.0.8.{number}", self.port))
            self.port = node.listener.getsockname()[1]
            self.nodes[number] = node

    def stop(self, *numbers, silent=True):
        """Stops nodes. A `silent` address then drops connection attempts,
        because the queue of its listener is full."""
        for number in numbers:
            self.nodes.pop(number).close()
            if silent:
                address = f"127.0.8.{number}", self.port
                self.enterContext(socket.create_server(address, backlog=0))
                self.enterContext(socket.create_connection(address))

    def current(self):
        return int(self.service.server.address.rpartition(".")[2])

    def others(self):
        return [number for number in (1, 2, 3) if number != self.current()]

    def call(self, method, *arguments, **options):
        client = Client(**self.options)
        return getattr(client, method)(*arguments, **options)

    def call_promptly(self):
        """Fails if a call waits for a connection to a former address."""
        with (
            mock.patch("holdfast_lock._loops.RESPONSE_TIMEOUT", LONG),
            mock.patch("holdfast_lock._calls.RESPONSE_TIMEOUT", LONG),
        ):
            self.pool.submit(self.call, "get", "a").result(LONG / 3)

    def test_failover_skips_former_addresses(self):
        self.call("get", "a")
        self.start(4)
        self.listed = [self.current(), 4]
        self.stop(*self.others())
        self.stop(self.current(), silent=False)
        self.call_promptly()
        self.assertEqual(self.current(), 4)

    def test_former_address_in_a_dns_cache_is_left(self):
        self.call("get", "a")
        self.stop(self.current())
        self.call_promptly()

    def test_new_address_is_found_when_the_dns_cache_expires(self):
        self.call("get", "a")
        self.start(4, 5)
        self.stop(1, 2, 3)
        expiry = threading.Timer(5, setattr, (self, "listed", [4, 5]))
        expiry.start()
        self.addCleanup(expiry.cancel)
        self.call_promptly()

    def test_former_address_is_left_when_a_slow_lookup_ends(self):
        self.listed = [1]
        self.call("get", "a")
        self.responsive.clear()
        self.listed = [2]
        self.stop(1)
        response = threading.Timer(1, self.responsive.set)
        response.start()
        self.addCleanup(response.cancel)
        self.call_promptly()

    def test_known_address_is_used_while_the_name_server_hangs(self):
        self.call("get", "a")
        self.responsive.clear()
        self.stop(self.current(), self.others()[0])
        self.call_promptly()

    def test_known_address_is_used_while_the_name_is_missing(self):
        self.call("get", "a")
        self.service.server = self.service.servers[0]
        self.listed = []
        self.stop(1, silent=False)
        self.call("get", "a")
        self.assertEqual(self.current(), 2)

    def test_round_reaches_every_address_although_dns_rotates(self):
        self.options["patience"] = 0
        self.rotates = True
        for working in 1, 2, 3, 2, 1:
            for number, node in self.nodes.items():
                node.refuses = number != working
            self.call("get", "a")

    def test_waiter_races_to_a_new_address(self):
        key = self.name
        first = self.direct.lock(key, exp=LONG)
        waiter = self.pool.submit(self.call, "lock", key, wait=LONG)
        eventually(lambda: self.direct.get(key).waiters)
        self.freeze_after_replacing_the_others()
        self.direct.unlock(first)
        self.direct.unlock(waiter.result(LONG / 3))
        self.assert_race_won_by(4)

    def test_renewal_races_to_a_new_address(self):
        with Client(**self.options).hold(self.name, exp=LONG) as held:
            keeper = self.service.keeper
            eventually(lambda: keeper._stream.link)
            self.freeze_after_replacing_the_others()
            frozen = _clock.now()
            keeper._renew_all_at = 0
            keeper.wake()
            eventually(lambda: held._lease.extended > frozen)
            self.assert_race_won_by(4)

    def freeze_after_replacing_the_others(self):
        self.failures = self.enterContext(mock.patch.object(
            self.service, "attempt_failed", wraps=self.service.attempt_failed
        ))
        self.start(4)
        self.listed = [self.current(), 4]
        self.stop(*self.others())
        self.nodes[self.current()].freeze()

    def assert_race_won_by(self, number):
        self.assertEqual(self.current(), number)
        self.failures.assert_not_called()

    def test_winner_of_a_race_stays_although_dns_omits_it(self):
        self.call("get", "a")
        self.service.server = self.service.servers[2]
        self.service.fail_over(self.service.server, to=self.service.servers[0])
        self.listed = [2, 3]
        self.service.update_addresses()
        self.call("get", "a")
        self.assertEqual(self.current(), 1)


class AsyncNewAddressesTest(NewAddressesTest):
    test_renewal_races_to_a_new_address = None  # the same thread renews

    def call(self, method, *arguments, **options):
        client = AsyncClient(**self.options)
        return asyncio.run(getattr(client, method)(*arguments, **options))
