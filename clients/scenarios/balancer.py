"""A load balancer whose nodes can fail; run.py describes its steps."""

import contextlib
import socket
import socketserver
import threading
import time

from owners import TIMEOUT
from tests.harness import eventually, shut_down

# The first byte of a WebSocket message, and of a pong.
MESSAGE, PONG = b"\x81", b"\x8a"

# The response of a node that is cut off from the quorum.
CUT_OFF = (
    b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 45\r\n"
    b"Retry-After: 1\r\nConnection: close\r\n\r\n"
    b'{"error":"unavailable","message":"no quorum"}'
)


class Balancer:
    """Forwards connections from `addresses` ports to the server at `port`."""

    def __init__(self, port, addresses):
        self.port = port
        self.mutex = threading.Lock()  # guards the two counters below
        self.unlucky = 0  # how many more handshakes reach the failed node
        self.calm_pongs = 0  # pongs since the last handshake
        self.rejects = False  # whether the failed node responds
        self.delay = 0  # of each response, in seconds
        self.stalls = False  # whether the next call starts a stall
        self.running = threading.Event()
        self.running.set()
        self.clients, self.servers = [], []
        self.listeners = [self._listen() for _ in range(addresses)]
        self.url = ",".join(
            "http://%s:%d" % listener.server_address
            for listener in self.listeners
        )

    def hang(self):
        self.unlucky = float("inf")

    def silence(self, unlucky):
        self.unlucky = int(unlucky)
        shut_down(list(self.servers))

    def reject(self, unlucky):
        self.unlucky, self.rejects = int(unlucky), True
        shut_down(self.servers + self.clients)

    def stall(self, ms):
        self.stalls = True
        eventually(lambda: not self.running.is_set(), TIMEOUT)
        self.hang()
        time.sleep(int(ms) / 1000)
        self.running.set()

    def slow(self, ms):
        self.delay = int(ms) / 1000

    def calm(self, pongs):
        with self.mutex:
            self.calm_pongs = 0
        eventually(lambda: self.calm_pongs >= int(pongs), TIMEOUT)

    def close(self):
        self.stalls = False
        self.running.set()
        for listener in self.listeners:
            listener.shutdown()
            listener.server_close()
        shut_down(self.servers + self.clients)

    def _listen(self):
        listener = socketserver.ThreadingTCPServer(
            ("127.0.0.1", 0), lambda client, *_: self._serve(client)
        )
        listener.daemon_threads = True
        threading.Thread(target=listener.serve_forever, daemon=True).start()
        return listener

    def _serve(self, client):
        self.clients.append(client)
        with contextlib.suppress(OSError):
            request = client.recv(1 << 16)
            if not self._reaches_failed_node(request):
                self._forward(client, request)
            elif self.rejects:
                client.sendall(CUT_OFF)
            while client.recv(1 << 16):
                pass  # a failed node closes no connection

    def _reaches_failed_node(self, request):
        with self.mutex:
            failed = self.unlucky > 0
            if request.startswith(b"GET /stream"):
                self.unlucky = max(0, self.unlucky - 1)
                self.calm_pongs = 0
            return failed

    def _forward(self, client, data):
        with socket.create_connection(("127.0.0.1", self.port)) as server:
            self.servers.append(server)
            responses = threading.Thread(
                target=self._respond, args=(server, client), daemon=True
            )
            responses.start()
            with contextlib.suppress(OSError):
                while data:
                    if self.stalls and data.startswith(MESSAGE):
                        self.stalls = False
                        self.running.clear()
                    self.running.wait()
                    server.sendall(data)
                    data = client.recv(1 << 16)
            shut_down([server])
            responses.join()

    def _respond(self, server, client):
        with contextlib.suppress(OSError):
            while data := server.recv(1 << 16):
                time.sleep(self.delay)
                self.running.wait()
                client.sendall(data)
                if data.startswith(PONG):
                    with self.mutex:
                        self.calm_pongs += 1
