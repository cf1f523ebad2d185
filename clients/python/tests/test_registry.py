"""The registry of the services that clients share."""

import gc
import ssl
import sys
import unittest
import weakref
from concurrent.futures import ThreadPoolExecutor

from holdfast_lock import AsyncClient, Client
from holdfast_lock._registry import service_of, services

from .harness import Server, eventually


class RegistryTest(unittest.TestCase):
    def test_threads_create_services_concurrently(self):
        self.addCleanup(sys.setswitchinterval, sys.getswitchinterval())
        sys.setswitchinterval(1e-6)

        def create(number):
            locks = Client("http://127.0.0.1:1", uid_prefix=f"{number}/")
            service = service_of(locks._settings)
            self.assertIn(service, services())
            return service

        with ThreadPoolExecutor(8) as pool:
            self.assertEqual(len(set(pool.map(create, range(400)))), 400)

    def test_closed_clients_free_their_tls_contexts(self):
        contexts = weakref.WeakSet()
        for kind in [Client, AsyncClient] * 50:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            contexts.add(tls)
            service_of(kind("https://127.0.0.1:1", tls=tls)._settings)
        gc.collect()
        self.assertLessEqual(len(contexts), 16)

    def test_service_is_freed_after_its_keeper_has_ended(self):
        server = Server()
        self.addCleanup(server.remove)
        with Client(server.url) as locks, locks.hold("a"):
            used = weakref.ref(service_of(locks._settings))
        del locks
        for number in range(16):
            Client(server.url, uid_prefix=f"{number}/").close()

        def is_freed():
            gc.collect()
            return used() is None

        eventually(is_freed)

    def test_successive_clients_with_equal_settings_share_a_service(self):
        first = weakref.ref(service_of(Client("127.0.0.1:2")._settings))
        gc.collect()
        self.assertIs(service_of(Client("127.0.0.1:2")._settings), first())
