"""The deployments against which sweep.py and foreign.py run."""

import contextlib
import itertools
import json
import socket
import subprocess
import time
from collections.abc import Iterator
from datetime import datetime
from http.client import HTTPConnection, HTTPException
from typing import Any, NamedTuple

from owners import TIMEOUT
from tests.harness import Server, eventually, reserve

# The uid of the checker's own locks.
RIVAL = "rival"

# How long the checker waits for one server before it tries the next.
_ATTEMPT_TIMEOUT = 5

_redis_prefixes = (f"sweep-{number}" for number in itertools.count())


class PastHold(NamedTuple):
    """A lock in the history."""

    end: str  # how it ended; empty if it is still held
    until: float  # when it ended, as a Unix time


def free_port() -> int:
    """Returns a port that the system does not assign to anyone else."""
    return reserve(("127.0.0.1", 0)).getsockname()[1]


@contextlib.contextmanager
def redis_server() -> Iterator[int]:
    """Runs Redis, and yields its port."""
    port = free_port()
    options = "--bind", "127.0.0.1", "--port", str(port), "--save", ""
    command = "redis-server", *options

    def listens() -> bool:
        with socket.socket() as sock:
            return sock.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as redis:
        try:
            eventually(listens, TIMEOUT)
            yield port
        finally:
            redis.kill()


class Deployment:
    """One server with the disk store ("single") or the memory store, three
    nodes, or two servers on Redis."""

    def __init__(self, kind: str, redis_port: int) -> None:
        self.kind = kind
        self.servers: list[Server] = []
        self._redis_port = redis_port

    def __enter__(self) -> "Deployment":
        try:
            self._start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for server in self.servers:
            server.remove()

    def _start(self) -> None:
        if self.kind == "single":
            self._add("--store=disk")
        elif self.kind == "memory":
            self._add("--store=memory")
        elif self.kind == "cluster":
            for node in "a", "b", "c":
                peer = f"--peer-addr=127.0.0.1:{free_port()}"
                join = [f"--join={first.url}" for first in self.servers[:1]]
                self._add(f"--node-id={node}", peer, *join)
        else:
            url = f"--redis-url=redis://127.0.0.1:{self._redis_port}"
            prefix = f"--redis-prefix={next(_redis_prefixes)}"
            for _ in range(2):
                self._add(url, prefix)

    def _add(self, *flags: str) -> None:
        # The port stays reserved, so no other cell takes it during a restart.
        flags = "--host=127.0.0.1", "--busy-poll=0", *flags
        server = Server(*flags, port=free_port())
        self.servers.append(server)
        _request([server], "/readyz")

    def call(self, path: str, **body: object) -> Any:
        """Returns the response to a request that bypasses the relays."""
        return json.loads(_request(self.servers, path, body))

    def history(self, prefix: str) -> dict[str, PastHold]:
        """Returns the clients' locks under a prefix, by their KEY@VERSION."""
        # Each server on Redis has only a part of the history. A follower's
        # history may lag, or start late if it had to copy the leader's state.
        holds: dict[str, PastHold] = {}
        for server in self.servers:
            page = _request([server], f"/history?prefix={prefix}&limit=1000")
            for hold in json.loads(page)["holds"]:
                if hold["uid"] == RIVAL:
                    continue
                token = "{key}@{version}".format(**hold)
                if token in holds and holds[token].end not in ("", "unknown"):
                    continue
                if "end" in hold:
                    until = datetime.fromisoformat(hold["until"]).timestamp()
                    holds[token] = PastHold(hold["end"], until)
                else:
                    holds.setdefault(token, PastHold("", float("inf")))
        return holds


def _request(
    servers: list[Server], path: str, body: dict[str, object] | None = None
) -> bytes:
    """Tries the servers in turn until one of them returns status 200."""
    method, text = ("POST", json.dumps(body)) if body else ("GET", None)
    deadline = time.monotonic() + TIMEOUT
    failure: object = None
    for server in itertools.cycle(servers):
        if time.monotonic() > deadline:
            break
        connection = HTTPConnection("127.0.0.1", server.port, _ATTEMPT_TIMEOUT)
        try:
            connection.request(method, path, text)
            response = connection.getresponse()
            if response.status == 200:
                return response.read()
            failure = response.read()
        except (OSError, HTTPException) as error:
            failure = error
        finally:
            connection.close()
        time.sleep(0.2)
    raise AssertionError(f"{method} {path} has failed: {failure!r}")
