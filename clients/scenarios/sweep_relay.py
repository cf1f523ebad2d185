"""The outage of a cell of sweep.py, and the relays that start and apply it."""

import contextlib
import math
import os
import socket
import struct
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor

from balancer import MESSAGE
from sweep_cells import FADE, SERVER_FAULTS, Cell
from sweep_servers import free_port
from tests.harness import Proxy, Server, close_after

# With the fault "late", old connections recover this many seconds later.
_LATE = 5

# With the fault "fade", the slow response takes this share of the TTL, but at
# most this many seconds. That is longer than a client's safety margin, and
# shorter than its timeout for a renewal.
_SLOW_SHARE, _SLOW_LIMIT = 0.15, 4

# The rest of a slow response may follow its first bytes for this many seconds.
_SLOW_REST = 0.1

# A cluster may need this many seconds for an election after a server's fault.
_ELECTION = 4

# The first bytes of a call and of a response, but not of a WebSocket ping.
_CALL = b"POST ", MESSAGE
_RESPONSE = b"HTTP/", MESSAGE


class Outage:
    """One fault, which the client's own traffic starts. A slow machine can
    therefore not miss the moment."""

    def __init__(self, cell: Cell, servers: list[Server]) -> None:
        self.cell = cell
        self.started = threading.Event()
        self.start = self.end = math.inf
        self._recovered = 0.0  # when the last relay and its server were back
        self._slow_client: socket.socket | None = None
        self._slow_time = 0.0
        if cell.fault == FADE:
            self._slow_time = min(_SLOW_SHARE * cell.ttl, _SLOW_LIMIT)
        self._mutex = threading.Lock()  # guards the start and the next two
        self._trigger = ""  # the event that starts the outage
        self._steps_left = cell.step
        self._pool = ThreadPoolExecutor(len(servers))
        self._recoveries: list[Future[None]] = []
        self.relays = [Relay(server, self) for server in servers]

    def arm(self, event: str) -> None:
        """Starts the outage at a later "connection", "call" or "response"."""
        with self._mutex:
            self._trigger = event

    def notice(
        self, event: str, relay: "Relay", client: socket.socket
    ) -> None:
        """Is called before a relay passes on an event of a connection."""
        with self._mutex:
            if event != self._trigger:
                return
            self._steps_left -= 1
            if self._steps_left == 0:
                self._slow_client = client if self._slow_time else None
                self._begin(relay)

    def _begin(self, in_use: "Relay") -> None:
        self.start = time.time()
        self.end = self.start + self._slow_time + self.cell.length
        for relay in self.relays if self.cell.scope == "all" else [in_use]:
            relay.fail()
            self._recoveries.append(self._pool.submit(self._recover, relay))
        self.started.set()

    def _recover(self, relay: "Relay") -> None:
        time.sleep(max(0, self.end - time.time()))
        relay.recover()
        self._recovered = time.time()

    @property
    def duration(self) -> float:
        """How long the clients may have been without the service, in seconds.
        It is valid after `wait_until_over`."""
        if not self.started.is_set():
            return 0
        duration = self._recovered - self.start
        if self.cell.fault == "late":
            duration += _LATE
        is_cluster = self.cell.deployment == "cluster"
        if is_cluster and self.cell.fault in SERVER_FAULTS:
            duration += _ELECTION
        return duration

    def held_until(
        self, client: socket.socket, is_old: bool, is_response: bool
    ) -> float:
        """Returns the time until which a failed relay holds data back."""
        end = self.end
        if client is self._slow_client:
            arrival = self.start + self._slow_time
            if is_response and time.time() < arrival + _SLOW_REST:
                return arrival
            if time.time() < arrival:
                return 0
        old, new = {
            "stall": (end, end),
            FADE: (end, end),
            "responses": (end, end) if is_response else (0, 0),
            "blackhole": (math.inf, end),
            "reset": (math.inf, 0),
            "late": (end + _LATE, end),
            "old": (end, 0),
            "ghost": (end, 0),
            # The server stops before it has sent the response in the relay.
            "pause": (end if is_response else 0, 0),
            "restart": (math.inf, 0),
        }[self.cell.fault]
        return old if is_old else new

    def wait_until_over(self) -> None:
        """Disarms the outage, and waits for its end if it has started. Raises
        the error of a recovery that has failed."""
        self.arm("")
        for recovery in self._recoveries:
            recovery.result()
        if self.started.is_set() and self.cell.fault == "late":
            time.sleep(max(0, self.end + _LATE - time.time()))

    def close(self) -> None:
        try:
            self.wait_until_over()
        finally:
            self._pool.shutdown()
            for relay in self.relays:
                relay.close()


class Relay(Proxy):
    """A proxy in front of one server that takes part in an outage."""

    def __init__(self, server: Server, outage: Outage) -> None:
        self._server = server
        self._outage = outage
        self._fault = outage.cell.fault
        self._clients: list[socket.socket] = []
        self._calling: set[socket.socket] = set()  # they await a response
        # The sockets that were open at the outage's start, once it has failed.
        self._old: set[socket.socket] | None = None
        self._closed = threading.Event()
        # A listener keeps its port after a shutdown only if it has chosen it.
        super().__init__(server.port, ("127.0.0.1", free_port()))

    def fail(self) -> None:
        self._old = set(self._clients)
        if self._fault == "pause":
            self._server.pause()
        if self._fault == "restart":
            self._server.kill()
        if self._fault in ("reset", "restart"):
            self.listener.shutdown(socket.SHUT_RDWR)
            _reset(self.connections)
        if self._fault == "ghost":
            _reset(self._clients)

    def recover(self) -> None:
        if self._fault == "pause":
            self._server.resume()
        if self._fault == "restart":
            self._server.start()
        if self._fault in ("reset", "restart"):
            self.listener.listen()
            self._start(self._accept)

    def close(self) -> None:
        self._closed.set()
        with contextlib.suppress(OSError):  # its recovery may have failed
            self.listener.shutdown(socket.SHUT_RDWR)
        while alive := [t for t in self.threads if t.is_alive()]:
            self.cut()  # a thread may just have opened another connection
            alive[0].join(0.1)
        close_after([self.listener, *self.connections], self.threads)

    def _accept(self) -> None:
        with contextlib.suppress(OSError):  # the listener was shut down
            while True:
                client, _ = self.listener.accept()
                self._clients.append(client)
                self.connections.append(client)
                self._start(self._connect, client)

    def _connect(self, client: socket.socket) -> None:
        self._outage.notice("connection", self, client)
        # The server would close a connection on which no request arrives.
        self._hold_back(client, is_response=False)
        try:
            server = socket.create_connection(("127.0.0.1", self.target))
        except OSError:
            _reset([client])
            return
        self.connections.append(server)
        self._start(self._forward, server, client, client)
        self._forward(client, server, client)

    def _forward(
        self, source: socket.socket, sink: socket.socket, client: socket.socket
    ) -> None:
        is_response = sink is client
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                if not is_response and data.startswith(_CALL):
                    self._calling.add(client)
                    self._outage.notice("call", self, client)
                elif client in self._calling and data.startswith(_RESPONSE):
                    self._calling.discard(client)
                    self._outage.notice("response", self, client)
                self._hold_back(client, is_response)
                sink.sendall(data)
        self._hold_back(client, is_response)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_WR)

    def _hold_back(self, client: socket.socket, is_response: bool) -> None:
        if self._old is not None:
            is_old = client in self._old
            until = self._outage.held_until(client, is_old, is_response)
            delay = None if until == math.inf else until - time.time()
            self._closed.wait(delay)


def _reset(sockets: list[socket.socket]) -> None:
    """Closes connections with a TCP reset. Their file descriptors stay in use,
    so that no thread can read from a new connection by mistake."""
    no_linger = struct.pack("ii", 1, 0)
    with open(os.devnull) as placeholder:
        for sock in list(sockets):
            with contextlib.suppress(OSError):  # it may be closed already
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, no_linger)
                sock.shutdown(socket.SHUT_RD)  # wakes the thread that reads
                os.dup2(placeholder.fileno(), sock.fileno(), inheritable=False)
