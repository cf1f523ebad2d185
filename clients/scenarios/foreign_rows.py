"""The rows of foreign.py: what a gateway says instead of the server."""

import json
from typing import NamedTuple

# The clients' access token. The server does not require it.
TOKEN = "hf-7c1d0b9e52f84a63-billing"


class Page(NamedTuple):
    """An HTTP response. The gateway replaces PORT with its own port."""

    status: int
    body: str = ""
    location: str = ""
    retry_after: int = 0  # in seconds
    # "all" requests get the page; or only the "calls" of a gateway that drops
    # the Upgrade header; or only the "handshakes" of streams.
    to: str = "all"
    # Whether it has the server's headers, because only the body is replaced.
    is_rewritten: bool = False


class Message(NamedTuple):
    """The response to each request on a WebSocket. The gateway replaces ID
    with the request's ID, and REQUEST with the whole request. Plain HTTP still
    reaches the server."""

    text: str


class Handshake(NamedTuple):
    """A TLS handshake that fails."""

    has_certificate: bool  # an untrusted one; otherwise, it is aborted


class Row(NamedTuple):
    name: str
    response: Page | Message | Handshake
    cause: str  # a regular expression that a client's error must contain
    is_temporary: bool = False  # it must end no waiting call and no standby
    is_permanent: bool = False  # a new client must not wait for its patience

    @property
    def quotes_token(self) -> bool:
        return TOKEN in str(self.response)


def _page(name: str, page: Page, cause: str = "", **more: bool) -> Row:
    is_temporary = page.status in (429, 502, 503, 504)
    cause = cause or rf"\b{page.status}\b"
    return Row(f"{page.status} {name}", page, cause, is_temporary, **more)


def _message(name: str, text: str) -> Row:
    return Row(f"WebSocket: {name}", Message(text), _UNEXPECTED)


def _json(**fields: object) -> str:
    return json.dumps(fields)


_HTML = "<html><body><h1>We will be back soon</h1></body></html>"
_UNEXPECTED = (
    "not from a lock service|malformed|unexpected|invalid|not JSON|"
    "not understand|no status|tokens"
)

ROWS = [
    # A maintenance page, a catch-all route, or another service.
    _page("HTML", Page(200, _HTML), _UNEXPECTED),
    _page("JSON", Page(200, _json(status="ok")), _UNEXPECTED),
    _page("JSON to calls", Page(200, _json(ok=True), to="calls"), _UNEXPECTED),
    _page("null to calls", Page(200, "null", to="calls"), _UNEXPECTED),
    _page("without a body", Page(204, to="calls"), f"204|{_UNEXPECTED}"),
    _page(
        "grant without tokens",
        Page(200, _json(tokens=[], exp=60000), to="calls", is_rewritten=True),
        _UNEXPECTED,
    ),

    # Redirects. Their targets are the gateway itself.
    _page(
        "to HTTPS", Page(308, location="https://localhost:PORT/lock"),
        "https://localhost", is_permanent=True,
    ),
    _page(
        "to a login page",
        Page(302, location=f"http://localhost:PORT/sign-in?token={TOKEN}"),
        "localhost",
    ),

    # A gateway that rejects the request.
    _page(
        "of OAuth", Page(401, _json(error="invalid_token")),
        "401|invalid_token",
    ),
    _page(
        "that quotes the access token",
        Page(401, _json(error="unauthorized", message=f"{TOKEN} is expired")),
        "401|is expired",
    ),
    _page(
        "that quotes the request",
        Page(400, f"Bad header\nAuthorization: Bearer {TOKEN}\n"),
    ),
    _page("to handshakes", Page(403, _HTML, to="handshakes")),
    _page("JSON", Page(404, _json(error="Not Found")), "404|Not Found"),

    # A gateway that is overloaded, or has no server.
    _page("HTML, Retry-After", Page(429, _HTML, retry_after=3600)),
    _page(
        "JSON", Page(429, _json(error="rate_limited", message="slow down")),
        "429|slow down",
    ),
    _page("HTML to calls", Page(502, _HTML, to="calls")),
    _page("JSON", Page(502, _json(error="Bad Gateway")), "502|Bad Gateway"),
    _page("HTML", Page(503, _HTML)),
    _page(
        "JSON to calls", Page(503, _json(error={"code": 503}), to="calls"),
    ),
    _page(
        "JSON", Page(504, _json(error="timeout", message="no upstream")),
        "504|no upstream",
    ),

    # A proxy that has restarted, and has not loaded its certificate yet.
    Row("TLS: default certificate", Handshake(True), "certificate", True),
    Row("TLS: aborted", Handshake(False), "tls|ssl|eof|closed|reset", True),

    # Another service's WebSocket, or a gateway that handles the messages.
    _message("text", "Service restarting"),
    _message("null", "null"),
    _message("JSON", _json(message="Internal server error")),
    _message("array", "[null, 1]"),
    _message("echo", "REQUEST"),
    _message("grant without tokens", '{"id":ID,"status":200,"tokens":[]}'),
    _message("status only", '{"id":ID,"status":200}'),
]
