"""Decodes responses, and rejects those that did not come from a lock server.

A proxy, a login page or another service may respond instead, often with JSON.
Such a response says nothing about the call, which is therefore retried.

It may also quote the request's access token. The exceptions of this module
omit the token, and their tracebacks have no frame that holds the response.
"""

import json
import re
from typing import Any
from urllib.parse import quote, urljoin, urlsplit

from ._errors import (
    Busy, ForeignMessage, NoStream, Restarting, Unavailable, escape_controls,
    parse_error,
)
from ._wire import Reply, Response, Server, decode

# A shape describes the JSON that the client relies on. It is a type, a dict of
# required fields, or a list that contains the shape of all its items.
_TOKEN = {"key": str, "version": int}
_LOCK = {"key": str, "holders": list, "waiters": list}
_LINK = {"key": str, "uid": str}

# The shapes of successful responses, by a call's operation or HTTP route.
_SUCCESSES: dict[str, Any] = {
    "lock": {"tokens": [_TOKEN]},
    "extend": {"tokens": [_TOKEN], "lost": [_TOKEN]},
    "unlock": {"unlocked": [str]},
    "check": {"locked": bool},
    "GET locks": {"locks": [_LOCK]},
    "GET locks/": _LOCK,
    "DELETE locks": {"released": [_TOKEN | _LINK]},
    "GET history": {"holds": list, "abandoned": list, "deadlocks": list},
    "GET schedule": {"superseded_by": [str], "time": str, "zone": str},
}

# The shapes of the errors that have more than a code and a message.
_DETAILS: dict[str, Any] = {
    "locked": {"blockers": [_LINK | {"mode": str, "waiting": bool}]},
    "deadlock": {"cycle": [_LINK]},
}

# The only code that a lock server sends with each of these statuses.
_CODES = {429: "limit", 501: "invalid", 503: "unavailable", 505: "invalid"}

_ERROR_FIELDS = "error", "blockers", "cycle", "busy", "outcome", "retry_after"


def route_of(method: str, path: str) -> str:
    """Returns the operation of a POST request. For other requests, it returns
    the method and the path, without a key or a query."""
    name, slash, _ = path.partition("?")[0].partition("/")
    return name if method == "POST" else f"{method} {name}{slash}"


def parse_reply(
    server: Server, response: Response, route: str, call: Reply | None = None
) -> Reply:
    """Decodes an HTTP response into a reply that includes its status, like a
    reply on a stream. `call` is the body of the request. Raises Unavailable if
    the response did not come from a lock server."""
    reply = _read_response(server, response, route, call or {})
    if reply is None:
        raise _foreign(server, response)
    return reply


def refused_stream(server: Server, response: Response) -> Exception:
    """Returns the exception for a failed upgrade: Busy if the server is
    overloaded, and otherwise NoStream or its subclass Restarting."""
    reply = _read_response(server, response, "GET stream", {})
    if reply and response.status == 503:
        return Restarting(reply)
    closes = response.headers.get("connection") == "close"
    if reply and response.status == 429 and closes:
        refused = parse_error(reply)
        if isinstance(refused, Busy):
            return refused
    return NoStream()


def parse_replies(server: Server, payload: bytes, last: int) -> list[Reply]:
    """Decodes one message of a stream whose latest call has the ID `last`.
    Each reply must still pass `accept_reply`."""
    try:
        message, _ = decode(payload.decode())
    except (ValueError, RecursionError):
        message = None
    replies = message if type(message) is list and message else [message]
    for reply in replies:
        number = reply.get("id") if type(reply) is dict else None
        if type(number) is not int or not 0 < number <= last:
            # A server uses the ID 0 for an error that ends the stream.
            error = _read_error(server, reply) if number == 0 else None
            raise ForeignMessage(error["message"] if error else "")
    return replies


def accept_reply(server: Server, reply: Reply, op: str, call: Reply) -> Reply:
    """Returns the reply to a call on a stream. Raises ForeignMessage if it did
    not come from a lock server."""
    if reply.get("status") == 200 and _is_success(reply, op, call):
        return reply
    if error := _read_error(server, reply):
        return error
    raise ForeignMessage("")


def _read_response(
    server: Server, response: Response, route: str, call: Reply
) -> Reply | None:
    """Like `parse_reply`, but returns None instead of raising."""
    status, reply = response.status, _json_object(response)
    if route == "GET healthz" and status < 500:
        # A proxy may use this path for its own health check, or block it.
        return {"status": status}
    if reply is None:
        return None
    if route in ("withdraw", "GET healthz"):
        # The client ignores these replies. If a gateway rejects the route,
        # retrying would not help.
        is_final = status == 200 or "error" in reply
        return {"status": status} if is_final else None
    seconds = response.headers.get("retry-after", "")
    retry_after = int(seconds) if re.fullmatch("[0-9]{1,9}", seconds) else 0
    reply |= {"status": status, "retry_after": retry_after}
    if status == 200:
        return reply if _is_success(reply, route, call) else None
    return _read_error(server, reply)


def _json_object(response: Response) -> Reply | None:
    try:
        found = json.loads(response.body)
    except (ValueError, RecursionError):
        return None
    return found if isinstance(found, dict) else None


def _is_success(reply: Reply, route: str, call: Reply) -> bool:
    """Returns whether `reply` is a lock server's response to a successful
    `call`."""
    if route not in _SUCCESSES or not _has_shape(reply, _SUCCESSES[route]):
        return False
    if route == "lock":
        granted = {token["key"] for token in reply["tokens"]}
        return bool(granted) and granted == {k["key"] for k in call["keys"]}
    if route == "extend" and call.get("tokens"):
        # A server lists each token of the call as either renewed or lost. It
        # also accepts a version as a string of digits.
        named = {(t["key"], int(t["version"])) for t in call["tokens"]}
        listed = reply["tokens"] + reply["lost"]
        return named == {(t["key"], t["version"]) for t in listed}
    return True


def _has_shape(value: Any, shape: Any) -> bool:
    kind = type(value)
    if kind is not type(shape):
        return kind is shape
    if kind is list:
        for item in value:
            if type(item) is not shape[0] and not _has_shape(item, shape[0]):
                return False
        return True
    for name, inner in shape.items():
        field = value.get(name)
        if type(field) is not inner and not _has_shape(field, inner):
            return False
    return True


def _read_error(server: Server, reply: Reply) -> Reply | None:
    """Returns the fields of a lock server's error, or None for anything else.
    An unknown code is accepted, because a later release may add one."""
    if not _has_shape(reply, {"status": int, "error": str, "message": str}):
        return None
    status, code = reply["status"], reply["error"]
    if status in _CODES or status >= 500:
        is_own = code == _CODES.get(status)
    else:
        is_own = status >= 400 and _is_code(server, code)
    if not is_own or not _has_shape(reply, _DETAILS.get(code, {})):
        return None
    error = {name: reply[name] for name in _ERROR_FIELDS if name in reply}
    message = _redact(server, reply["message"])
    return {**error, "status": status, "message": message}


def _is_code(server: Server, code: Any) -> bool:
    """The errors of other services have codes such as "Not Found"."""
    is_word = isinstance(code, str) and re.fullmatch("[a-z_]{1,64}", code)
    return bool(is_word) and _redact(server, code) == code


def _foreign(server: Server, response: Response) -> Unavailable:
    """Returns the error for an HTTP response from anything but a lock
    server."""
    status, hint = response.status, ""
    code = (_json_object(response) or {}).get("error")
    secure = status == 400 and not server.tls and b"HTTPS" in response.body
    target = _redirect_target(server, response)
    if secure:
        hint = "; try https:// instead"
    elif target:
        hint = f"; it redirects to {target}"
    elif _is_code(server, code):
        hint = f'; its error is "{code}"'
    return Unavailable(
        f"{server}: the response (status {status}) is not from a lock "
        f"service{hint}",
        outcome_unknown=status >= 500 or status < 300,
        hopeless=secure or (bool(target) and status in (301, 308)),
    )


def _redirect_target(server: Server, response: Response) -> str:
    """Returns the URL to which a response redirects, if any, without the parts
    that may be secret. The client never follows a redirect, because other
    addresses must not receive the access token."""
    location = response.headers.get("location")
    if not location or not 300 <= response.status < 400:
        return ""
    scheme = "https" if server.tls else "http"
    base = f"{scheme}://{server.netloc}{server.path}"
    try:
        url = urlsplit(urljoin(base, _redact(server, location)))
    except ValueError:
        return ""
    host = url.netloc.rpartition("@")[2]
    return escape_controls(f"{url.scheme}://{host}{url.path}")


def _redact(server: Server, text: str) -> str:
    """Removes the access token from a response's text."""
    for _, value in server.headers:
        token = value.removeprefix("Bearer ")
        # A very short token would also match ordinary words.
        secret = token if len(token) >= 8 else value
        for form in secret, quote(secret), quote(secret, safe=""):
            text = text.replace(form, "REDACTED")
    return text
