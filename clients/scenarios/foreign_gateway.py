"""The gateway of foreign.py, which can respond instead of the server."""

import asyncio
import base64
import contextlib
import hashlib
import itertools
import json
import ssl
import struct
import threading
from asyncio import StreamReader, StreamWriter
from collections.abc import Coroutine
from typing import Any, NamedTuple

from foreign_rows import Handshake, Message, Page

# RFC 6455 defines these values.
_ACCEPT_SUFFIX = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
_TEXT, _CLOSE, _PING, _PONG = 0x81, 0x88, 0x89, 0x8A

# All gateways share one thread.
_loop = asyncio.new_event_loop()
threading.Thread(target=_loop.run_forever, daemon=True).start()


def _run(coroutine: Coroutine[Any, Any, None]) -> None:
    asyncio.run_coroutine_threadsafe(coroutine, _loop).result()


class Upstream(NamedTuple):
    """The server behind the gateways, and their certificates."""

    port: int
    service: str  # the value of its header Holdfast-Service
    trusted: tuple[str, str]  # the paths of a certificate and its key
    untrusted: tuple[str, str]


class Request(NamedTuple):
    line: str
    headers: dict[str, str]  # by their names in lowercase
    body: bytes

    @property
    def is_handshake(self) -> bool:
        return "upgrade" in self.headers

    def encode(self) -> bytes:
        return _head(self.line, self.headers) + self.body


class Gateway:
    """Forwards requests to the server, except between `fail` and `recover`.
    Each HTTP connection carries one request."""

    def __init__(
        self, upstream: Upstream, response: Page | Message | Handshake
    ) -> None:
        self._upstream, self._response = upstream, response
        self._is_failing = False
        self._forwarding: set[asyncio.Task[Any]] = set()
        self._connections: set[asyncio.Task[Any]] = set()
        self.has_responded = threading.Event()  # instead of the server
        _run(self._listen())

    def fail(self) -> None:
        _run(self._fail())

    def recover(self) -> None:
        self._is_failing = False

    def close(self) -> None:
        _run(self._close())

    async def _listen(self) -> None:
        tls = None
        if isinstance(self._response, Handshake):
            tls = _tls_context(self._upstream.trusted)
            tls.sni_callback = self._choose_certificate
        self._listener = await asyncio.start_server(
            self._serve, "127.0.0.1", 0, ssl=tls
        )
        self._port = self._listener.sockets[0].getsockname()[1]
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self._port}"

    async def _fail(self) -> None:
        self._is_failing = True
        if not isinstance(self._response, Message):
            for task in self._forwarding:
                task.cancel()

    async def _close(self) -> None:
        self._listener.close()
        for task in self._connections:
            task.cancel()

    def _choose_certificate(self, sock: ssl.SSLObject, *_: Any) -> int | None:
        if not self._is_failing:
            return None
        self.has_responded.set()
        if not self._response.has_certificate:
            return ssl.ALERT_DESCRIPTION_INTERNAL_ERROR
        sock.context = _tls_context(self._upstream.untrusted)
        return None

    async def _serve(self, reader: StreamReader, writer: StreamWriter) -> None:
        self._connections.add(asyncio.current_task())
        ends = OSError, EOFError, asyncio.CancelledError
        with contextlib.closing(writer), contextlib.suppress(*ends):
            request = await _read_request(reader)
            if page := self._page_for(request):
                self._send_page(page, writer)
            else:
                await self._pass_on(request, reader, writer)

    def _page_for(self, request: Request) -> Page | None:
        page = self._response
        if not (self._is_failing and isinstance(page, Page)):
            return None
        is_affected = {
            "all": True,
            "calls": request.line.startswith("POST "),
            "handshakes": request.is_handshake,
        }[page.to]
        return page if is_affected else None

    def _send_page(self, page: Page, writer: StreamWriter) -> None:
        is_html = page.body.startswith("<")
        headers = {
            "Content-Type": "text/html" if is_html else "application/json",
            "Content-Length": str(len(page.body)),
            "Connection": "close",
        }
        if page.location:
            port = str(self._port)
            headers["Location"] = page.location.replace("PORT", port)
        if page.retry_after:
            headers["Retry-After"] = str(page.retry_after)
        if page.is_rewritten:
            headers["Holdfast-Service"] = self._upstream.service
        line = f"HTTP/1.1 {page.status} Gateway"
        writer.write(_head(line, headers) + page.body.encode())
        self.has_responded.set()

    async def _pass_on(
        self, request: Request, reader: StreamReader, writer: StreamWriter
    ) -> None:
        """Serves a request that gets no page, unless the gateway fails while
        the request is waiting."""
        response = self._response
        if isinstance(response, Page) and response.to == "calls":
            request.headers.pop("upgrade", None)
        if not request.is_handshake:
            request.headers["connection"] = "close"
        elif self._is_failing and isinstance(response, Message):
            writer.write(_accept(request))
            await self._read_messages(reader, writer, None)
            return
        task = asyncio.create_task(self._forward(request, reader, writer))
        self._forwarding.add(task)
        await task

    async def _forward(
        self, request: Request, reader: StreamReader, writer: StreamWriter
    ) -> None:
        source, sink = await asyncio.open_connection(
            "127.0.0.1", self._upstream.port
        )
        sink.write(request.encode())
        if request.is_handshake:
            sending = self._read_messages(reader, writer, sink)
        else:
            sending = _copy(reader, sink)
        sender = asyncio.create_task(sending)
        sender.add_done_callback(lambda _: sink.close())
        head = b""
        try:
            head = await source.readuntil(b"\r\n\r\n")
            writer.write(head)
            # The gateway's own frames must not split those of the server.
            while head.startswith(b"HTTP/1.1 101"):
                writer.write(_frame(*await _read_frame(source)))
            await _copy(source, writer)
        except asyncio.CancelledError:
            if not head and (page := self._page_for(request)):
                self._send_page(page, writer)
            raise
        finally:
            sender.cancel()

    async def _read_messages(
        self, reader: StreamReader, writer: StreamWriter,
        server: StreamWriter | None,
    ) -> None:
        """Handles a client's frames. Without a server, the gateway itself has
        accepted the stream, and closes it when it has recovered."""
        with contextlib.suppress(OSError, EOFError):
            while server or self._is_failing:
                kind, payload = await _read_frame(reader)
                if kind == _TEXT and self._is_failing:
                    self._reply(payload, writer)
                elif server:
                    server.write(_frame(kind, payload, is_masked=True))
                elif kind == _PING:
                    writer.write(_frame(_PONG, payload))
                elif kind == _CLOSE:
                    return

    def _reply(self, payload: bytes, writer: StreamWriter) -> None:
        if not isinstance(self._response, Message):
            return  # the connection is closing
        calls = json.loads(payload)
        for call in calls if isinstance(calls, list) else [calls]:
            text = self._response.text.replace("ID", str(call["id"]))
            text = text.replace("REQUEST", json.dumps(call))
            writer.write(_frame(_TEXT, text.encode()))
        self.has_responded.set()


def _tls_context(files: tuple[str, str]) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*files)
    context.num_tickets = 0  # a resumed session would skip the certificate
    return context


def _head(line: str, headers: dict[str, str]) -> bytes:
    fields = [f"{name}: {value}" for name, value in headers.items()]
    return "\r\n".join([line, *fields, "", ""]).encode("latin-1")


async def _read_request(reader: StreamReader) -> Request:
    head = await reader.readuntil(b"\r\n\r\n")
    line, *fields = head.decode("latin-1").strip().split("\r\n")
    headers = {}
    for field in fields:
        name, _, value = field.partition(":")
        headers[name.lower()] = value.strip()
    body = await reader.readexactly(int(headers.get("content-length", 0)))
    return Request(line, headers, body)


async def _copy(source: StreamReader, sink: StreamWriter) -> None:
    with contextlib.suppress(OSError):
        while data := await source.read(1 << 16):
            sink.write(data)


def _accept(handshake: Request) -> bytes:
    key = handshake.headers["sec-websocket-key"] + _ACCEPT_SUFFIX
    digest = hashlib.sha1(key.encode()).digest()
    return _head("HTTP/1.1 101 Switching Protocols", {
        "Upgrade": "websocket",
        "Connection": "Upgrade",
        "Sec-WebSocket-Accept": base64.b64encode(digest).decode(),
    })


async def _read_frame(reader: StreamReader) -> tuple[int, bytes]:
    """Returns a frame's first byte and its unmasked payload."""
    kind, second = await reader.readexactly(2)
    size = second & 0x7F
    if size >= 126:
        extended = await reader.readexactly(2 if size == 126 else 8)
        size = int.from_bytes(extended, "big")
    mask = await reader.readexactly(4) if second & 0x80 else bytes(4)
    payload = await reader.readexactly(size)
    return kind, bytes(a ^ b for a, b in zip(payload, itertools.cycle(mask)))


def _frame(kind: int, payload: bytes, is_masked: bool = False) -> bytes:
    """Encodes a payload below 64 KiB. A mask of zeros leaves it unchanged."""
    flag, mask = (0x80, bytes(4)) if is_masked else (0, b"")
    if len(payload) < 126:
        return bytes([kind, flag | len(payload)]) + mask + payload
    return struct.pack("!BBH", kind, flag | 126, len(payload)) + mask + payload
