"""Nodes that return with new addresses; run.py describes their steps."""

import contextlib
import socket
import socketserver
import threading

import network

HOST, PORT = "nodes.test", 3000

# How long the name keeps its former addresses, like a DNS cache, in seconds.
DNS_DELAY = 5.0


def _shut_down(connection: socket.socket) -> None:
    with contextlib.suppress(OSError):  # it may be closed already
        connection.shutdown(socket.SHUT_RDWR)


class Node:
    """Forwards the connections to one address to the server at `port`."""

    def __init__(self, address: str, port: int) -> None:
        self.address = address
        self._port = port
        self._silent = False
        self._connections: list[socket.socket] = []
        self._backlog: list[socket.socket] = []
        serve = self._serve

        class Handler(socketserver.BaseRequestHandler):
            def handle(self) -> None:
                serve(self.request)

        self._listener = socketserver.ThreadingTCPServer(
            (address, PORT), Handler
        )
        self._listener.daemon_threads = True
        self._listener.socket.listen(128)
        threading.Thread(
            target=self._listener.serve_forever, args=(0.02,), daemon=True
        ).start()

    def silence(self) -> None:
        """Stops responding, like a machine that has lost power."""
        self._listener.shutdown()
        self._silent = True
        # Linux drops new connection attempts while the backlog is full.
        self._listener.socket.listen(0)
        for _ in range(2):
            filler = socket.socket()
            filler.setblocking(False)
            filler.connect_ex((self.address, PORT))
            self._backlog.append(filler)

    def disconnect(self) -> None:
        for connection in list(self._connections):
            _shut_down(connection)

    def _serve(self, client: socket.socket) -> None:
        with socket.create_connection(("127.0.0.1", self._port)) as server:
            self._connections += [client, server]
            responses = threading.Thread(
                target=self._copy, args=(server, client), daemon=True
            )
            responses.start()
            self._copy(client, server)
            responses.join()

    def _copy(self, source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                if not self._silent:
                    target.sendall(data)
        if not self._silent:
            _shut_down(target)


class Nodes:
    """Three nodes behind one host name, like the pods of a headless Kubernetes
    service. All of them lead to the server at `port`. They need a private
    network, and last until its process exits."""

    url = f"http://{HOST}:{PORT}"

    def __init__(self, port: int) -> None:
        self._port = port
        self._addresses = {n: f"127.0.1.{n}" for n in ("1", "2", "3")}
        self._nodes = {"1": Node(self._addresses["1"], port)}
        self._former: list[Node] = []  # keeps their addresses silent
        self._updates: list[threading.Timer] = []
        network.set_addresses(HOST, self._addresses.values())

    def replace(self, *numbers: str) -> None:
        for number in numbers:
            address = self._addresses[number]
            old = self._nodes.get(number) or Node(address, self._port)
            self._former.append(old)
            address = f"127.0.2.{len(self._former)}"
            self._addresses[number] = address
            self._nodes[number] = Node(address, self._port)
            old.silence()
            old.disconnect()
        current = list(self._addresses.values())
        update = threading.Timer(
            DNS_DELAY, network.set_addresses, (HOST, current)
        )
        update.start()
        self._updates.append(update)

    def silence(self, number: str) -> None:
        self._nodes[number].silence()

    def resolved(self) -> None:
        for update in self._updates:
            update.join()
