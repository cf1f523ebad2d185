"""The manual's FastAPI applications, served by Uvicorn."""

import os
import socket
import subprocess
import sys
import tempfile
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path

from .harness import SOURCE, TestCase, eventually, needs, release_only
from .test_frameworks import example

SERVE = """
import socket, sys, uvicorn
server = uvicorn.Server(uvicorn.Config(app, log_level="warning"))
server.run([socket.socket(fileno=int(sys.argv[1]))])
"""

# FastAPI before 0.93, as in Debian 12, ignores the argument `lifespan`.
USE_LIFESPAN = "app.router.lifespan_context = lifespan\n"

# Keeps a stream open after its first word, until the file "go" exists.
PAUSE_STREAM = """
            import asyncio, os
            while not os.path.exists("go"):
                await asyncio.sleep(0.01)
"""

MIDDLEWARE = """
@app.middleware("http")
async def pass_through(request, call_next):
    return await call_next(request)
"""


def replace(code, old, new):
    assert old in code, f"the example no longer contains {old!r}"
    return code.replace(old, new)


def await_response(port):
    """Waits until Uvicorn serves requests. If SIGTERM arrives before that,
    older versions exit without running the shutdown code of the lifespan."""
    with closing(HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        connection.request("GET", "/")
        connection.getresponse().read()


@needs("fastapi")
@needs("uvicorn")
class FastAPIExamplesTest(TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def serve(self, code):
        """Returns the process of a new service, its port and its log."""
        with socket.create_server(("127.0.0.1", 0)) as listener:
            port, fd = listener.getsockname()[1], listener.fileno()
            log = self.directory / f"{port}.log"
            with log.open("w") as output:
                process = subprocess.Popen(
                    [sys.executable, "-u", "-c", code + SERVE, str(fd)],
                    cwd=self.directory,
                    env={
                        **os.environ,
                        "HOLDFAST_SERVER": self.server.url,
                        "PYTHONPATH": str(SOURCE),
                    },
                    pass_fds=[fd],
                    stdout=output,
                    stderr=output,
                )
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process, port, log

    def await_owners(self, key, holders, waiters):
        def counts():
            lock = self.locks.get(key)
            return len(lock.holders), len(lock.waiters)

        eventually(lambda: counts() == (holders, waiters), 60)

    def election(self, key):
        """Returns the example with a TTL that outlasts the test."""
        arguments = f'"{key}", schedule, exp=600'
        code = example("lifespan=") + USE_LIFESPAN
        return replace(code, '"scheduler", schedule', arguments)

    def test_shutdown_hands_the_leadership_over(self):
        first, port, first_log = self.serve(self.election("handover"))
        await_response(port)
        eventually(lambda: "leading" in first_log.read_text(), 60)
        second, port, second_log = self.serve(self.election("handover"))
        await_response(port)
        self.await_owners("handover", 1, 1)
        self.assertEqual(second_log.read_text(), "")
        first.terminate()
        first.wait(60)
        eventually(lambda: "leading" in second_log.read_text(), 60)
        second.terminate()
        second.wait(60)
        self.assertFalse(self.locks.check("handover"))
        for log in first_log, second_log:
            self.assertRegex(
                log.read_text(), r"\A(leading with fencing token \d+\n)+\Z"
            )

    def test_leader_survives_the_errors_that_it_catches(self):
        code = replace(self.election("failing"), "print(", "1 / 0 or print(")
        _, _, log = self.serve(code)
        eventually(lambda: log.read_text().count("cannot run") >= 2, 60)
        self.assertTrue(self.locks.check("failing"))

    def test_service_logs_that_it_is_no_longer_a_candidate(self):
        _, _, log = self.serve(self.election("k" * 1000))
        eventually(lambda: "has stopped campaigning" in log.read_text(), 60)

    def test_semaphore_limits_streamed_responses(self):
        code = example("StreamingResponse").rstrip()
        code = replace(code, "limit=2", "limit=2, exp=600")
        last = 'yield f"{word}\\n"\n'
        _, port, _ = self.serve(replace(code, last, last + PAUSE_STREAM))
        connections = []
        for count in range(1, 6):
            connection = HTTPConnection("127.0.0.1", port, timeout=60)
            self.addCleanup(connection.close)
            connection.request("GET", "/answer")
            connections.append(connection)
            self.await_owners("model", min(count, 2), max(count - 2, 0))

        # A client that disconnects gives up its permit or its queue position.
        connections.pop().close()
        connections.pop(0).close()
        self.await_owners("model", 2, 1)

        (self.directory / "go").touch()
        for connection in connections:
            body = connection.getresponse().read()
            self.assertEqual(body, b"one\ntwo\nthree\n")
        self.assert_free("model")

    def disconnect_readers(self, key, middleware=""):
        """Disconnects two readers that hold both permits of a long stream."""
        code = replace(example("StreamingResponse"), '"model"', f'"{key}"')
        code = replace(code, "limit=2", "limit=2, exp=600")
        # The stream fills the socket's buffers, and then waits at its `yield`.
        words = '["word" * 250_000] * 200'
        code = replace(code, '"one", "two", "three"', words)
        _, port, _ = self.serve(code + middleware)
        with ExitStack() as readers:
            for _ in range(2):
                connection = HTTPConnection("127.0.0.1", port, timeout=60)
                readers.callback(connection.close)
                connection.request("GET", "/answer")
                response = readers.enter_context(connection.getresponse())
                self.assertEqual(response.read(4), b"word")
            self.await_owners(key, 2, 0)

    @release_only
    def test_disconnect_releases_the_permit(self):
        self.disconnect_readers("plain")
        self.await_owners("plain", 0, 0)

    @release_only
    def test_disconnect_behind_a_middleware_releases_the_permit(self):
        self.disconnect_readers("middleware", MIDDLEWARE)
        self.await_owners("middleware", 0, 0)
