"""A client certificate that is renewed while the program runs."""

import asyncio
import contextlib
import os
import ssl
import subprocess
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

from holdfast_lock import AsyncClient, Client, Error

from .harness import BINARY, Server, eventually, extend_soon


class CertificatesTest(unittest.TestCase):
    """The clients "old" and "new" have different CAs. A server that changes
    its CA stands for the expiry of the old certificate."""

    @classmethod
    def setUpClass(cls):
        cls.files = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        for name in "api", "old", "new":
            kind = ["client", name]
            if name == "api":
                kind = ["server", name, "127.0.0.1"]
            for command, *rest in ["ca"], kind:
                subprocess.run(
                    [BINARY, "cert", command, "--dir", name, *rest],
                    cwd=cls.files, check=True, capture_output=True,
                )

    def setUp(self):
        self.own = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.write("ca.pem", self.read("api/ca.pem"))
        self.install("old")
        self.server = Server(*self.flags("old"))
        self.addCleanup(self.server.remove)
        self.enterContext(mock.patch.dict(os.environ, {
            "HOLDFAST_SERVER": f"https://127.0.0.1:{self.server.port}",
            "HOLDFAST_CA": "ca.pem",
            "HOLDFAST_CLIENT_CERT": "cert.pem",
            "HOLDFAST_CLIENT_KEY": "key.pem",
        }))
        with contextlib.chdir(self.own):
            self.locks = Client(patience=0)
            self.async_locks = AsyncClient(patience=0)

    def flags(self, authority):
        return [
            "-H", "127.0.0.1",
            "--tls-cert", self.files / "api/api.pem",
            "--tls-key", self.files / "api/api-key.pem",
            "--tls-client-ca", self.files / authority / "ca.pem",
        ]

    def read(self, name):
        return (self.files / name).read_bytes()

    def write(self, name, data):
        (self.own / name).write_bytes(data)

    def install(self, name):
        self.write("cert.pem", self.read(f"{name}/{name}.pem"))
        self.write("key.pem", self.read(f"{name}/{name}-key.pem"))

    def accept_only(self, authority):
        self.server.kill()
        self.server.arguments = self.flags(authority)
        self.server.start()

    def connect(self):
        """Opens a new connection with each kind of client."""
        self.locks.get("a")
        asyncio.run(self.async_locks.check("a"))

    def test_new_connections_use_the_renewed_certificate(self):
        self.connect()
        self.accept_only("new")
        self.assertRaises(Error, self.connect)
        self.install("new")
        self.connect()

    def test_lock_survives_a_restart_after_a_renewal(self):
        with self.locks.hold("a", exp=600) as held:
            self.install("new")
            self.accept_only("new")
            extended = held._lease.extended
            extend_soon(held.uid)
            eventually(lambda: held._lease.extended > extended)

    def test_invalid_files_leave_the_previous_pair_in_use(self):
        certificate, key = map(self.read, ("new/new.pem", "new/new-key.pem"))
        for name, data in (
            ("cert.pem", b""),
            ("cert.pem", certificate[:200]),
            ("cert.pem", certificate),  # does not match the old key
            ("key.pem", key[:100]),
        ):
            self.write(name, data)
            self.connect()
        (self.own / "key.pem").unlink()
        self.connect()
        self.write("key.pem", key)
        self.accept_only("new")
        self.connect()

    def test_invalid_files_are_not_loaded_for_every_connection(self):
        self.write("key.pem", self.read("new/new-key.pem"))
        with (
            mock.patch("holdfast_lock._certificates._RETRY_INTERVAL", 600),
            mock.patch.object(
                ssl, "create_default_context", wraps=ssl.create_default_context
            ) as load,
        ):
            for _ in range(3):
                self.connect()
        self.assertEqual(load.call_count, 1)

    def test_invalid_files_are_an_error_for_a_new_client(self):
        self.write("key.pem", self.read("new/new-key.pem"))
        os.utime(self.own / "key.pem", (1, 1))
        with contextlib.chdir(self.own):
            self.assertRaises(ssl.SSLError, Client)

    def test_ca_file_is_read_only_once(self):
        self.write("ca.pem", self.read("old/ca.pem"))
        self.install("new")
        self.accept_only("new")
        self.connect()

    def test_handshakes_succeed_while_the_files_are_rewritten(self):
        done = threading.Event()

        def rewrite():
            while not done.wait(0.001):
                self.write("cert.pem", self.read("new/new.pem"))
                self.install("old")

        with ThreadPoolExecutor(5) as pool:
            rewriting = pool.submit(rewrite)
            try:
                list(pool.map(lambda _: self.connect(), range(40)))
            finally:
                done.set()
            rewriting.result()
