"""A gateway that can respond in place of the server behind it."""

import base64
import contextlib
import hashlib
import itertools
import json
import socket
import threading
from collections.abc import Callable
from dataclasses import dataclass

from .harness import close_after, reserve, shut_down

GUID = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"


def page(status, body="", **headers):
    """Returns an HTTP response. A body that is not a str is sent as JSON."""
    text = (body if isinstance(body, str) else json.dumps(body)).encode()
    headers |= {"Content-Length": len(text), "Connection": "close"}
    lines = [f"{k.replace('_', '-')}: {v}\r\n" for k, v in headers.items()]
    return f"HTTP/1.1 {status} Status\r\n{''.join(lines)}\r\n".encode() + text


@dataclass
class WebSocket:
    """Accepts the upgrade, and responds to every frame with this text."""

    text: str


@dataclass
class Stream:
    """Accepts the upgrade, and responds to every call with `reply(call)`."""

    reply: Callable[[dict], object]


@dataclass
class Request:
    path: str  # without the query
    headers: dict
    raw: bytes


class Gateway:
    """`rule` returns a response, a WebSocket, a Stream, or None to forward a
    request. The gateway forwards no upgrades, and removes the service ID."""

    def __init__(self, port, rule=lambda request: None, tls=None):
        self.target, self.rule, self.tls = port, rule, tls
        self.requests = []
        self.closing = False
        self.listener = socket.create_server(("127.0.0.1", 0))
        scheme = "https" if tls else "http"
        self.url = f"{scheme}://127.0.0.1:{self.listener.getsockname()[1]}"
        self.connections = []
        self.threads = [threading.Thread(target=self._accept, daemon=True)]
        self.threads[0].start()

    def _accept(self):
        while True:
            client, _ = self.listener.accept()
            if self.closing:
                client.close()
                return
            if self.tls:
                client = self.tls.wrap_socket(
                    client, server_side=True, do_handshake_on_connect=False
                )
            self.connections.append(client)
            thread = threading.Thread(target=self._serve, args=[client])
            self.threads.append(thread)
            thread.start()

    def _serve(self, client):
        with contextlib.suppress(OSError):
            if self.tls:
                client.do_handshake()
            if raw := client.recv(1 << 16):
                self._respond(client, raw)
        shut_down([client])

    def _respond(self, client, raw):
        first, *lines = raw.partition(b"\r\n\r\n")[0].decode().split("\r\n")
        headers = dict(line.split(": ", 1) for line in lines)
        request = Request(first.split()[1].partition("?")[0], headers, raw)
        self.requests.append(request)
        response = self.rule(request)
        if isinstance(response, WebSocket):
            _upgrade(client, request)
            while client.recv(1 << 16):
                _send_text(client, response.text)
        elif isinstance(response, Stream):
            _upgrade(client, request)
            for call in _read_calls(client):
                _send_text(client, json.dumps(response.reply(call)))
        elif response or request.path == "/stream":
            client.sendall(response or page(400))
        else:
            client.sendall(self._forward(raw))

    def _forward(self, raw):
        server = socket.create_connection(("127.0.0.1", self.target))
        self.connections.append(server)
        # The server closes an HTTP/1.0 connection after its response.
        server.sendall(raw.replace(b"HTTP/1.1", b"HTTP/1.0", 1))
        response = b"".join(iter(lambda: server.recv(1 << 16), b""))
        return response.replace(b"Holdfast-Service:", b"Removed:")

    def cut(self):
        """Closes the existing connections, as a restart does."""
        shut_down(list(self.connections))

    def close(self):
        self.closing = True
        address = self.listener.getsockname()
        socket.create_connection(address).close()
        self.threads[0].join()
        self.cut()
        close_after([self.listener, *self.connections], self.threads)
        reserve(address)


def _upgrade(client, request):
    key = request.headers["Sec-WebSocket-Key"].encode()
    accept = base64.b64encode(hashlib.sha1(key + GUID).digest())
    client.sendall(
        b"HTTP/1.1 101 Switching Protocols\r\n"
        b"Sec-WebSocket-Accept: %s\r\n\r\n" % accept
    )


def _send_text(client, text):
    payload = text.encode()
    client.sendall(b"\x81\x7e" + len(payload).to_bytes(2) + payload)


def _read_calls(client):
    """Yields the calls in text frames below 64 KiB, and skips other frames."""
    with client.makefile("rb") as file:
        while len(head := file.read(2)) == 2:
            size = head[1] & 0x7F
            if size == 126:
                size = int.from_bytes(file.read(2))
            mask = itertools.cycle(file.read(4))
            payload = bytes(a ^ b for a, b in zip(file.read(size), mask))
            if head[0] == 0x81:
                calls = json.loads(payload)
                yield from calls if isinstance(calls, list) else [calls]
