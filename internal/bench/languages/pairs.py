"""Locks and unlocks keys in a loop, using either the Holdfast client or the
redis-py lock:

    pairs.py CLIENT ADDRESS CALLERS SECONDS

Each caller has its own key. With the CLIENT holdfast or redis, callers are
threads; with holdfast-async or redis-async, they are coroutines. With bare,
each thread sends raw Holdfast messages on its own connection. The output is
the number of pairs per second and the CPU time per pair in µs.
"""

import asyncio
import json
import secrets
import socket
import sys
import threading
import time
from collections.abc import Awaitable, Callable
from typing import Any

import redis
import redis.asyncio

from holdfast_lock import AsyncClient, Client

EXP = 30


def in_threads(pair: Callable[[str], None], callers: int, end: float) -> int:
    counts = [0] * callers

    def caller(i: int) -> None:
        while time.monotonic() < end:
            pair(f"orders/{i}")
            counts[i] += 1

    threads = [
        threading.Thread(target=caller, args=[i]) for i in range(callers)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return sum(counts)


async def in_coroutines(
    pair: Callable[[str], Awaitable[None]], callers: int, end: float
) -> int:
    async def caller(i: int) -> int:
        count = 0
        while time.monotonic() < end:
            await pair(f"orders/{i}")
            count += 1
        return count

    return sum(await asyncio.gather(*(caller(i) for i in range(callers))))


class Bare:
    """A minimal stream client (docs/websocket-protocol.md) for one call at a time."""

    def __init__(self, url: str) -> None:
        address = url.removeprefix("http://")
        host, _, port = address.partition(":")
        self.socket = socket.create_connection((host, int(port)))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(
            f"GET /stream HTTP/1.1\r\nHost: {address}\r\n"
            "Connection: Upgrade\r\nUpgrade: websocket\r\n"
            "Sec-WebSocket-Version: 13\r\n"
            "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n".encode()
        )
        while not self.socket.recv(4096).endswith(b"\r\n\r\n"):
            pass

    def ask(self, request: dict[str, Any]) -> Any:
        text = json.dumps(request).encode()
        # A masking key of zero leaves the payload unchanged.
        head = bytes((0x81, 0xFE)) + len(text).to_bytes(2, "big") + bytes(4)
        self.socket.sendall(head + text)
        answer = self.socket.recv(4096)
        return json.loads(answer[answer.index(b"{"):])


def report(count: int, began: float, used: float) -> str:
    took, cpu = time.monotonic() - began, time.process_time() - used
    return f"{count / took:.0f} {cpu / count * 1e6:.0f}"


def main(client: str, address: str, callers: int, seconds: float) -> str:
    if client == "holdfast":
        locks = Client(address)

        def pair(key: str) -> None:
            locks.unlock(locks.lock(key, exp=EXP))

    elif client == "redis":
        host, _, port = address.partition(":")
        server = redis.Redis(host, int(port))

        def pair(key: str) -> None:
            lock = server.lock(key, timeout=EXP)
            lock.acquire()
            lock.release()

    elif client == "bare":
        streams = threading.local()

        def pair(key: str) -> None:
            if not hasattr(streams, "own"):
                streams.own = Bare(address)
            call = {"id": 1, "uid": secrets.token_hex(10)}
            lock = {**call, "op": "lock", "keys": key, "exp": EXP * 1000}
            tokens = streams.own.ask(lock)["tokens"]
            streams.own.ask({**call, "op": "unlock", "tokens": tokens})

    else:
        return asyncio.run(main_async(client, address, callers, seconds))

    in_threads(pair, callers, time.monotonic() + min(0.5, seconds))
    began, used = time.monotonic(), time.process_time()
    count = in_threads(pair, callers, began + seconds)
    return report(count, began, used)


async def main_async(
    client: str, address: str, callers: int, seconds: float
) -> str:
    if client == "holdfast-async":
        locks = AsyncClient(address)

        async def pair(key: str) -> None:
            await locks.unlock(await locks.lock(key, exp=EXP))

    else:
        host, _, port = address.partition(":")
        server = redis.asyncio.Redis(host=host, port=int(port))

        async def pair(key: str) -> None:
            lock = server.lock(key, timeout=EXP)
            await lock.acquire()
            await lock.release()

    await in_coroutines(pair, callers, time.monotonic() + min(0.5, seconds))
    began, used = time.monotonic(), time.process_time()
    count = await in_coroutines(pair, callers, began + seconds)
    return report(count, began, used)


if __name__ == "__main__":
    print(main(sys.argv[1], sys.argv[2], int(sys.argv[3]), float(sys.argv[4])))
