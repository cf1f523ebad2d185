"""Opens connections without blocking, and without helper threads.

A thread can therefore make handshakes while it waits for a response on its old
connection. Each generator yields whenever it would block. Closing a generator
cancels its work.
"""

import contextlib
import os
import selectors
import socket
import ssl
from collections.abc import Callable, Generator
from typing import Any, TypeVar

from ._names import look_up
from ._service import Service
from ._wire import Response, Server

T = TypeVar("T")
Steps = Generator[None, None, T]

_WOULD_BLOCK = BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError


def addresses(
    service: Service, server: Server, priority: bool
) -> list[tuple[int, Any]]:
    """Returns the address families and socket addresses of a server. The
    caller must have refreshed the server's name, if it has one."""
    name = service.names.get(server)
    try:
        found = name.result() if name else look_up(server)
    except OSError:
        if not priority or server.netloc not in service.peers:
            raise
        return [service.peers[server.netloc]]
    return [(entry[0], entry[4]) for entry in found]


def new_socket(service: Service, family: int, priority: bool) -> socket.socket:
    """Returns a socket. With `priority`, it may come from the reserve."""
    if service.pid != os.getpid():  # a greenlet survives a fork
        raise ConnectionError("the request belongs to the parent process")
    # Refill the reserve of spare sockets first, so that this connection does
    # not take a file descriptor that the reserve needs.
    service.reserve.refill()
    sock = service.reserve.open(family) if priority else socket.socket(family)
    service.track(sock)
    return sock


def wrap(
    service: Service, sock: socket.socket, server: Server
) -> socket.socket:
    """Prepares a connected socket for TLS, if `server` uses it. The caller
    must make the TLS handshake."""
    if context := server.tls_context():
        sock = context.wrap_socket(
            sock, server_hostname=server.name, do_handshake_on_connect=False
        )
        service.track(sock)
    return sock


def new_selector() -> selectors.BaseSelector:
    try:
        return selectors.DefaultSelector()
    except OSError:
        # The default selector (epoll or kqueue) needs a file descriptor, and
        # none is free. poll needs none.
        return selectors.PollSelector()


def connect(
    service: Service, server: Server, priority: bool
) -> Steps[socket.socket]:
    """Connects to a server, and returns a non-blocking socket."""
    if name := service.names.get(server):
        name.refresh()
        while name.poll():
            yield
    failure = OSError("the name has no address")
    for family, address in addresses(service, server, priority):
        try:
            sock = new_socket(service, family, priority)
            sock = yield from _establish(service, sock, server, address)
        except OSError as error:
            failure = error
            continue
        service.connected(server, family, address)
        return sock
    raise failure


def finish_tls(sock: socket.socket) -> Steps[None]:
    """Makes `sock` non-blocking, and completes its TLS handshake, if any."""
    sock.setblocking(False)
    if do_handshake := getattr(sock, "do_handshake", None):
        yield from _when_ready(do_handshake)


def exchange(sock: socket.socket, request: bytes) -> Steps[Response]:
    """Sends an HTTP request, and returns the response."""
    while request:
        sent = yield from _when_ready(sock.send, request)
        request = request[sent:]
    response = Response()
    while not response.ended:
        response.collect((yield from _when_ready(sock.recv, 1 << 16)))
    return response


def _establish(
    service: Service, sock: socket.socket, server: Server, address: Any
) -> Steps[socket.socket]:
    """Makes the TCP and TLS handshakes. It closes `sock` if they fail."""
    try:
        start_connecting(sock, address)
        while not is_connected(sock):
            yield
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock = wrap(service, sock, server)
        yield from finish_tls(sock)
        return sock
    except BaseException:
        sock.close()
        raise


def start_connecting(sock: socket.socket, address: Any) -> None:
    """Makes `sock` non-blocking, and starts the TCP handshake."""
    sock.setblocking(False)
    with contextlib.suppress(BlockingIOError):
        sock.connect(address)


def is_connected(sock: socket.socket, timeout: float = 0) -> bool:
    """Returns whether the TCP handshake succeeds within `timeout` seconds.
    Raises OSError if it has failed."""
    with new_selector() as selector:
        selector.register(sock, selectors.EVENT_WRITE)
        if not selector.select(timeout):
            return False
    if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
        raise OSError(code, os.strerror(code))
    return True


def _when_ready(operation: Callable[..., T], *arguments: Any) -> Steps[T]:
    while True:
        with contextlib.suppress(*_WOULD_BLOCK):
            return operation(*arguments)
        yield
