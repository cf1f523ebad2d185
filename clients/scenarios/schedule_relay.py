"""A proxy that controls the responses to GET /schedule."""

import contextlib
import json
import socket
import socketserver
import threading
from collections import Counter
from http.client import HTTPConnection
from urllib.parse import parse_qs, urlsplit

from tests.harness import shut_down

# A client cannot notice that the server's clock has been set. Unless
# `shortens` is false, it is therefore told to ask again after this many ms.
NEXT = 100


class Relay:
    """Forwards connections to the first of `ports`. Each schedule's requests
    go to all of the ports in turn, as they would through a load balancer."""

    def __init__(self, ports: list[int]) -> None:
        self.ports = ports
        self.is_down = False
        self.shortens = True
        self.asked: Counter[str] = Counter()  # by the schedule's uid
        self._connections: list[socket.socket] = []
        serve = self._serve

        class Handler(socketserver.BaseRequestHandler):
            def handle(self) -> None:
                with contextlib.suppress(OSError):
                    serve(self.request)

        self._listener = socketserver.ThreadingTCPServer(
            ("127.0.0.1", 0), Handler
        )
        self._listener.daemon_threads = True
        self._listener.socket.listen(128)
        self.url = "http://%s:%d" % self._listener.socket.getsockname()
        threading.Thread(
            target=self._listener.serve_forever, args=(0.02,), daemon=True
        ).start()

    def go_down(self) -> None:
        self.is_down = True
        shut_down(list(self._connections))

    def close(self) -> None:
        self._listener.shutdown()
        self._listener.server_close()
        self.go_down()

    def _serve(self, client: socket.socket) -> None:
        self._connections.append(client)
        if self.is_down:
            return
        with socket.create_connection(("127.0.0.1", self.ports[0])) as server:
            responses = threading.Thread(
                target=_copy, args=(server, client), daemon=True
            )
            responses.start()
            try:
                while data := client.recv(1 << 16):
                    if data.startswith(b"GET /schedule?"):
                        client.sendall(self._resolve(data.decode()))
                    else:
                        server.sendall(data)
            finally:
                shut_down([server])
                responses.join()

    def _resolve(self, request: str) -> bytes:
        first, *lines = request.strip().split("\r\n")
        path = first.split()[1]
        (uid,) = parse_qs(urlsplit(path).query)["uid"]
        shortens = self.shortens
        port = self.ports[self.asked[uid] % len(self.ports)]
        with contextlib.closing(HTTPConnection("127.0.0.1", port)) as node:
            headers = dict(line.split(": ", 1) for line in lines)
            node.request("GET", path, headers=headers)
            response = node.getresponse()
            status, body = response.status, json.load(response)
        if status == 200 and shortens:
            body["next"] = min(body["next"], NEXT)
        self.asked[uid] += 1
        text = json.dumps(body)
        return (
            f"HTTP/1.1 {status} Relayed\r\nContent-Length: {len(text)}\r\n"
            f"Holdfast-Service: {response.headers['Holdfast-Service']}\r\n"
            f"Content-Type: application/json\r\n\r\n{text}"
        ).encode()


def _copy(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            target.sendall(data)
    shut_down([target])
