"""A web request that starts a process must not fail the requests that wait for
a lock. The child has copies of those requests, and of their sockets."""

import contextlib
import http.client
import os
import signal
import subprocess
import sys
import unittest

from .harness import SOURCE, TestCase, eventually, needs

WAITERS = 3  # as in web_server.py


@unittest.skipUnless(hasattr(os, "fork"), "this system cannot fork")
@needs("gevent")
class GeventRequestsTest(TestCase):
    library = "gevent"

    def test_waiting_requests_survive_a_multiprocessing_worker(self):
        self.assert_parent_serves_all("multiprocessing")

    def test_waiting_requests_survive_a_subprocess(self):
        self.assert_parent_serves_all("subprocess")

    def assert_parent_serves_all(self, start):
        server = self.enterContext(subprocess.Popen(
            [sys.executable, "-W", "ignore", SOURCE / "tests/web_server.py"]
            + [self.library, start, self.server.url],
            env={**os.environ, "PYTHONPATH": SOURCE},
            stdout=subprocess.PIPE,
            start_new_session=True,
        ))
        self.addCleanup(os.killpg, server.pid, signal.SIGKILL)
        port, key = int(server.stdout.readline()), f"/{start}"
        requests = [self.send(port, f"{key}?start")]
        eventually(lambda: self.locks.check(key))
        requests += [self.send(port, key) for _ in range(WAITERS)]
        responses = [request.getresponse() for request in requests]
        self.assertEqual(
            [(response.status, response.read()) for response in responses],
            [(200, str(server.pid).encode())] * len(requests),
        )

    def send(self, port, path):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
        self.enterContext(contextlib.closing(connection))
        connection.request("GET", path)
        return connection


@needs("eventlet")
class EventletRequestsTest(GeventRequestsTest):
    library = "eventlet"
