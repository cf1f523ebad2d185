"""A client certificate that is renewed while the program runs."""

import asyncio
import contextlib
import json
import os
import shutil
import signal
import ssl
import subprocess
import tempfile
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

from holdfast_lock import AsyncClient, Client, Error, _certificates

from .harness import BINARY, Server, eventually, extend_soon

# The Go client is tested with the same layouts.
LAYOUTS = (
    Path(__file__).parents[3] / "internal/access/certs/testdata/layouts.json"
)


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

    def install(self, name, to=Path()):
        self.write(to / "cert.pem", self.read(f"{name}/{name}.pem"))
        self.write(to / "key.pem", self.read(f"{name}/{name}-key.pem"))

    def accept_only(self, authority):
        self.server.kill()
        self.server.arguments = self.flags(authority)
        self.server.start()

    def connect(self):
        """Opens a new connection with each kind of client."""
        self.locks.get("a")
        asyncio.run(self.async_locks.check("a"))

    def renew(self, during_load):
        """Replaces the certificate, and makes the first load of the new files
        call `during_load`. Returns a mock that counts the loads."""
        self.install("new")
        self.accept_only("new")
        create, pending = ssl.create_default_context, [during_load]

        def load(**options):
            if pending:
                pending.pop()()
            return create(**options)

        return self.enterContext(
            mock.patch.object(ssl, "create_default_context", side_effect=load)
        )

    @contextlib.contextmanager
    def slow_renewal(self):
        """Runs the block while another thread loads a renewed certificate."""
        loading, finish = threading.Event(), threading.Event()
        load = self.renew(lambda: (loading.set(), finish.wait(60)))
        with (
            mock.patch.object(_certificates, "_RETRY_INTERVAL", 600),
            ThreadPoolExecutor(1) as pool,
        ):
            first = pool.submit(self.locks.get, "a")
            try:
                self.assertTrue(loading.wait(30), "no thread loads the files")
                yield load
            finally:
                finish.set()
            first.result()

    def test_threads_wait_for_the_thread_that_loads_a_renewal(self):
        self.enterContext(
            mock.patch.object(_certificates, "_LOAD_WAIT", 60, create=True)
        )
        with ThreadPoolExecutor(4) as pool:
            with self.slow_renewal() as load:
                calls = [pool.submit(self.connect) for _ in range(4)]
                time.sleep(0.3)  # lets a thread that does not wait fail
            for call in calls:
                call.result()
        self.assertEqual(load.call_count, 1)

    def test_event_loop_runs_while_a_task_waits_for_a_renewal(self):
        self.enterContext(mock.patch.object(_certificates, "_LOAD_WAIT", 20))

        async def call_during_load():
            with self.slow_renewal():
                call = asyncio.create_task(self.async_locks.check("a"))
                began = time.monotonic()
                await asyncio.sleep(0.3)
                stall = time.monotonic() - began
            self.assertLess(stall, 15, "the call has blocked the event loop")
            await call  # fails with the previous certificate

        asyncio.run(call_during_load())

    def test_threads_stop_waiting_for_a_load_that_is_stuck(self):
        with self.slow_renewal() as load:
            # The server rejects the previous certificate.
            self.assertRaises(Error, self.locks.get, "a")
        self.assertEqual(load.call_count, 1)

    def test_child_that_is_forked_during_a_load_uses_the_renewal(self):
        with self.slow_renewal():
            child = os.fork()
            if not child:
                try:
                    self.locks.get("a")
                    os._exit(0)
                finally:
                    os._exit(1)
            self.assertEqual(os.waitpid(child, 0)[1], 0)

    def test_interrupted_load_is_retried_immediately(self):
        self.renew(lambda: signal.raise_signal(signal.SIGINT))
        self.assertRaises(KeyboardInterrupt, self.locks.get, "a")
        self.connect()

    def test_signal_handler_that_interrupts_a_load_uses_the_renewal(self):
        seen = []
        previous = signal.signal(
            signal.SIGUSR1, lambda *_: seen.append(self.locks.get("a").key)
        )
        self.addCleanup(signal.signal, signal.SIGUSR1, previous)
        self.renew(lambda: signal.raise_signal(signal.SIGUSR1))
        self.connect()
        self.assertEqual(seen, ["a"])

    def test_error_names_tls_if_the_client_ignores_the_environment(self):
        locks = Client(os.environ["HOLDFAST_SERVER"])
        with self.assertRaisesRegex(Error, "ignores HOLDFAST_CA: pass tls="):
            locks.get("a")

    def test_file_name_is_rejected_as_a_tls_context(self):
        for kind in Client, AsyncClient:
            for tls in "ca.pem", b"ca.pem", self.own / "ca.pem":
                with self.assertRaisesRegex(TypeError, "tls: .*cafile="):
                    kind("https://localhost:3000", tls=tls)
                kind("http://localhost:3000", tls=tls)  # which ignores tls

    def test_new_connections_use_the_renewed_certificate(self):
        self.connect()
        self.accept_only("new")
        self.assertRaises(Error, self.connect)
        self.install("new")
        self.connect()

    def test_renewal_is_found_in_every_path_layout(self):
        layouts = json.loads(LAYOUTS.read_text())
        clients = {
            case["name"]: self.deploy(layouts, case)
            for case in layouts["cases"]
        }
        self.accept_only("new")
        for name, locks in clients.items():
            with self.subTest(name):
                self.assertEqual(locks.get("a").key, "a")

    def test_renewal_in_the_own_release_is_found_after_a_deployment(self):
        locks = self.deploy(json.loads(LAYOUTS.read_text()), {
            "start": "current", "path": "tls",
            "relink": {"current": "releases/42"}, "renewed": "releases/41/tls",
        })
        self.accept_only("new")
        self.assertEqual(locks.get("a").key, "a")

    def deploy(self, layouts, case):
        """Returns a client that was created before the deployment of `case`
        renewed its certificate."""
        app = Path(tempfile.mkdtemp(dir=self.own))

        def link(links):
            for name, target in links.items():
                (app / name).unlink(missing_ok=True)
                (app / name).symlink_to(target.replace("$APP", str(app)))

        for name in layouts["directories"]:
            (app / name).mkdir(parents=True)
        link(layouts["links"])
        start = app / case["start"]
        path = case["path"].replace("$APP", str(app))
        self.install("old", start / path)
        with contextlib.chdir(start), mock.patch.dict(os.environ, {
            "PWD": "" if case.get("noPWD") else str(start),
            "HOLDFAST_CA": str(self.own / "ca.pem"),
            "HOLDFAST_CLIENT_CERT": f"{path}/cert.pem",
            "HOLDFAST_CLIENT_KEY": f"{path}/key.pem",
        }):
            locks = Client(patience=0)
        link(case.get("relink", {}))
        for name in case.get("prune", []):
            shutil.rmtree(app / name)
        self.install("new", app / case["renewed"])
        return locks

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
