"""Tasks that are cancelled at every possible moment."""

import inspect
import os
import socket
import subprocess
import sys
import tempfile

from holdfast_lock import AsyncClient

from .cancellations import ADDRESSES, NAME, OPERATIONS
from .harness import BINARY, SOURCE, Server, TestCase, needs


class CancellationsTest(TestCase):
    @classmethod
    def setUpClass(cls):
        files = cls.enterClassContext(tempfile.TemporaryDirectory())

        def holdfast(*arguments):
            return subprocess.check_output(
                [BINARY, *arguments], cwd=files, text=True,
                stderr=subprocess.DEVNULL,
            ).strip()

        holdfast("cert", "ca")
        holdfast("cert", "server", "server", NAME, ADDRESSES[0])
        auth = "--auth-file", f"{files}/auth.json"
        grant = "--grant", "=lock,check,list,watch,force"
        cls.environment = os.environ | {
            "HOLDFAST_TOKEN": holdfast("token", "new", *auth, *grant, "app"),
            "HOLDFAST_CA": f"{files}/certs/ca.pem",
        }
        tls = (
            "--tls-cert", f"{files}/certs/server.pem",
            "--tls-key", f"{files}/certs/server-key.pem",
        )
        cls.urls = {}
        for scheme, flags in ("http", ()), ("https", tls):
            server = Server("-N", "-H", ADDRESSES[0], *auth, *flags)
            cls.addClassCleanup(server.remove)
            cls.urls[scheme] = f"{scheme}://{NAME}:{server.port}"
            # The name's second address is that of a node that is down.
            down = cls.enterClassContext(socket.socket())
            down.bind((ADDRESSES[1], server.port))

    def sweep(self, name, event_loop, scheme, route, *operations):
        result = subprocess.run(
            [
                sys.executable, "-W", "error::ResourceWarning",
                "-m", "tests.cancellations",
                f"{name}/", event_loop, route, *operations,
            ],
            cwd=SOURCE, capture_output=True, text=True, timeout=600,
            env=self.environment | {"HOLDFAST_SERVER": self.urls[scheme]},
        )
        if result.returncode or result.stderr:
            self.fail(f"exit status {result.returncode}:\n{result.stderr}")

    def sweep_all(self, event_loop):
        setups = [
            ("https", "several"),
            ("https", "one"),
            ("http", "several"),
            ("http", "one"),
            ("http", "slow-lookup", "hold", "get"),
            ("http", "no-websocket", "hold", "wait"),
        ]
        self.do_at_once(self.sweep, [
            ("-".join((event_loop, *setup[:2])), event_loop, *setup)
            for setup in setups
        ])

    def test_cancellation_leaves_nothing_behind_under_asyncio(self):
        self.sweep_all("asyncio")

    @needs("uvloop")
    def test_cancellation_leaves_nothing_behind_under_uvloop(self):
        self.sweep_all("uvloop")

    def test_every_asynchronous_method_is_cancelled(self):
        methods = {
            name for name, method in vars(AsyncClient).items()
            if inspect.iscoroutinefunction(method)
            or inspect.isasyncgenfunction(method)
            if not name.startswith("_")
        }
        # `aclose` never suspends, so it cannot be cancelled.
        self.assertEqual(methods - set(OPERATIONS), {"aclose"})
