"""Flows that read the state of locks and the stream of events."""

# This import keeps nested functions from evaluating their annotations each
# time the enclosing function runs.
from __future__ import annotations

import contextlib
from typing import Any
from urllib.parse import quote, urlencode

from ._arguments import query_text, query_texts
from ._calls import call, http, retry
from ._errors import Unavailable
from ._flows import Flow
from ._retries import uniform
from ._service import Service
from ._types import Event, Lock, Sort, query_of
from ._wire import Server

# The read timeout of an event stream. Servers send a heartbeat every 15 s.
_EVENT_READ_TIMEOUT = 45.0

INHERITED = "this watch belongs to the parent process: start a new one"

_PAGE = 1000  # entries per page


def check(
    service: Service, keys: list[str], patience: float | None = None
) -> Flow[bool]:
    reply, _ = yield from call(
        service, "check", lambda: {"keys": keys}, patience
    )
    return bool(reply["locked"])


def get(service: Service, key: str) -> Flow[Lock]:
    key = query_text("key", key)
    # These two keys cannot appear in a URL path, because a proxy would resolve
    # them as directories. Find them by listing instead.
    if key in (".", ".."):
        locks, _ = yield from page(service, {"prefix": key}, None)
        found = [lock for lock in locks if lock.key == key]
        return found[0] if found else Lock(key, (), ())
    path = f"locks/{quote(key, safe='')}"
    return Lock.read((yield from http(service, "GET", path)))


def list_query(
    prefix: str, uid: str | None, waited: bool, search: str, sort: Sort
) -> dict[str, Any]:
    """Returns the query parameters for `Client.list`."""
    return query_of(
        **query_texts(prefix=prefix, uid=uid, search=search or None),
        waited="true" if waited else None,
        sort=None if sort == "key" else sort,
        limit=_PAGE,
    )


def page(
    service: Service, query: dict[str, Any], after: str | None
) -> Flow[tuple[list[Lock], str | None]]:
    """Returns one page of locks and the cursor for the next page, if any."""
    path = f"locks?{urlencode(query | query_of(after=after))}"
    reply = yield from http(service, "GET", path)
    return [Lock.read(lock) for lock in reply["locks"]], reply.get("next")


class EventReader:
    """Parses server-sent events, and remembers the ID from which to resume."""

    def __init__(self, prefix: str, uid: str | None) -> None:
        query = query_texts(prefix=prefix or None, uid=uid)
        self._path = f"events?{urlencode(query)}"
        self._fields: dict[str, str] = {}
        self._last = ""

    def open(self, service: Service) -> Flow[Any]:
        """Connects to a server and returns an iterator over the lines of its
        event stream."""
        headers = {"Accept": "text/event-stream"}
        if self._last:
            headers["Last-Event-ID"] = self._last

        def attempt(server: Server) -> Flow[Any]:
            return (
                yield "lines", server, self._path, headers, _EVENT_READ_TIMEOUT
            )

        reply, _ = yield from retry(service, attempt)
        return reply["lines"]

    def read(self, line: str) -> Event | None:
        """Consumes one line, and returns the event that it completes, if
        any."""
        name, _, value = line.rstrip("\r").partition(":")
        if name:
            self._fields[name] = value.removeprefix(" ")
            return None
        fields, self._fields = self._fields, {}
        self._last = fields.get("id", self._last)
        if "event" not in fields:
            return None
        with contextlib.suppress(ValueError, AttributeError):
            return Event.read(fields["event"], fields.get("data", "{}"))
        raise Unavailable("the event stream is not from a lock service")

    def end(self) -> tuple[float, list[Event]]:
        """Handles the end of an event stream. Returns the delay before
        reconnecting, and a list of events to report.

        The list is normally empty. If there is no event ID to resume from,
        events may be missed, so it contains a "gap" event.
        """
        self._fields = {}
        known = [] if self._last else [Event("gap")]
        return uniform(0, 0.2), known
