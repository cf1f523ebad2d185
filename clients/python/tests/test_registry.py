"""The registry of the services that clients share."""

import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

from holdfast_lock import Client
from holdfast_lock._registry import service_of, services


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
