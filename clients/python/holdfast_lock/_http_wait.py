"""The flow of a lock request that waits over plain HTTP."""

# This import keeps nested functions from evaluating their annotations each
# time the enclosing function runs.
from __future__ import annotations

from typing import Any

from . import _clock, _health
from ._background import poll_interval
from ._errors import Unavailable, unavailable
from ._flows import Flow, Pending
from ._service import Service
from ._types import milliseconds
from ._wire import Reply, Server

# The shortest wait limit that a server or a proxy is assumed to have.
MIN_WAIT = 1.0

# A lock request that waits over plain HTTP is resent at this interval, in
# seconds, so that no proxy times it out. Most proxies time out after 60 s.
RESEND_INTERVAL = 30.0

# The shortest resend interval, used behind a proxy with a shorter timeout.
_MIN_RESEND_INTERVAL = 3.0

# While an HTTP request waits, the server is probed at least at this interval.
PROBE_INTERVAL = 4.0

# Waiting requests share a probe that started less than this long ago.
_PROBE_AGE = 0.1


class HTTPWait:
    """A lock request that waits in a queue over plain HTTP.

    A proxy would time out one long request, so the wait is sent as a series of
    HTTP requests that share one queue position. A busy server may reject a new
    request. Each request therefore stays open until the server has accepted
    the next one.
    """

    def __init__(
        self, service: Service, server: Server, headers: dict[str, str],
        body: dict[str, Any], timeout: float,
    ) -> None:
        self._service = service
        self._server = server
        self._headers = headers
        self._body = body
        # How long the server may take to respond, in addition to the time that
        # the request waits in the queue.
        self._timeout = timeout
        self._end = _clock.now() + body["wait"] / 1000
        # The open HTTP requests: the current one and, during a resend, its
        # replacement.
        self._requests: list[Pending] = []
        self._sent = 0.0  # when the current request was sent
        self._down = _health.DownCheck(service, server, _health.HTTP_WAIT)

    def run(self) -> Flow[Reply]:
        try:
            yield from self._probe()  # send nothing to a stalled server
            self._sent = yield from self._send()
            while True:
                reply = yield from self._step()
                if reply:
                    return reply
        except Unavailable as error:
            if self._sent:
                error.outcome_unknown = True
            if error.silent:
                for request in self._requests:
                    request.reset_on_close()
            raise
        finally:
            while self._requests:
                self._requests.pop().close()

    def _step(self) -> Flow[Reply | None]:
        """Waits a few seconds for the response, and returns it. If none
        arrives, this probes the server and, when it is time, resends the
        request. Returns None if the request is still waiting."""
        cut_off = self._service.proxy_timeout()
        interval = min(RESEND_INTERVAL, max(_MIN_RESEND_INTERVAL, cut_off / 3))
        seconds = min(PROBE_INTERVAL, interval / 2)
        try:
            reply = yield from self._receive(self._requests[0], seconds)
        except Unavailable as error:
            yield from self._replace_cut_off(error)
            return None
        if reply:
            return reply
        self._service.has_worked = True  # a gateway would have responded
        if _clock.now() > self._end + self._timeout:
            raise unavailable(self._server, TimeoutError())
        try:
            yield from self._probe_unless_down()
        except Unavailable as error:
            # Give up only if the probe timed out. Its other failures say
            # nothing about the waiting request: for example, this process may
            # have had no file descriptor left for the probe.
            if error.silent:
                raise
        if self._sent + interval <= _clock.now() < self._end - seconds:
            return (yield from self._resend(seconds))
        return None

    def _receive(self, request: Pending, seconds: float) -> Flow[Reply | None]:
        """Waits up to `seconds` for the response to `request`. Raises
        Unavailable if the server turns out to be down."""
        reply: Reply | None = None
        while reply is None and seconds > 0:
            step = min(seconds, self._check_down())
            reply = yield "receive", request, step
            seconds -= step
        return reply

    def _resend(self, overlap: float) -> Flow[Reply | None]:
        """Replaces the waiting HTTP request with a new copy, before a proxy
        times it out.

        Both requests stay open for up to `overlap` seconds. If the copy is
        still waiting then, the old request is closed. If the copy fails, the
        old request is kept. Returns the reply if the copy is granted, and
        otherwise None.
        """
        try:
            sent = yield from self._send()
            reply = yield from self._receive(self._requests[1], overlap)
        except Unavailable as error:
            if error.silent and len(self._requests) > 1:
                self._requests[1].reset_on_close()
        else:
            if reply is None:
                self._requests.pop(0).close()
                self._sent = sent
            elif reply["status"] == 200:
                return reply
        if len(self._requests) > 1:
            self._requests.pop().close()
        return None

    def _replace_cut_off(self, error: Unavailable) -> Flow[None]:
        """Handles the failure of the waiting HTTP request. If a proxy seems to
        have timed the request out, it sends the request again. Otherwise it
        raises `error`.

        The new request keeps the old one's queue position, which the server
        reserves for a moment after a disconnect.
        """
        waited = _clock.now() - self._sent
        if not error.outcome_unknown or waited < MIN_WAIT:
            raise error
        self._requests.pop().close()
        yield from self._probe()
        self._service.set_proxy_timeout(waited)
        self._sent = yield from self._send()

    def _send(self) -> Flow[float]:
        """Sends a request for the remaining wait, and returns the time at
        which it was sent."""
        now = _clock.now()
        body = {**self._body, "wait": max(1, milliseconds(self._end - now))}
        arguments = "POST", "lock", self._headers, body, self._timeout
        self._requests.append((yield "send", self._server, *arguments))
        return now

    def _check_down(self) -> float:
        try:
            return self._down.check()
        except TimeoutError as error:
            raise unavailable(self._server, error) from None

    def _probe_unless_down(self) -> Flow[None]:
        """Like `_probe`, but gives up early if the server is down."""
        if len(self._service.servers) > 1:
            ping = _health.recent_ping(self._service, self._server, _PROBE_AGE)

            def poll() -> float:
                self._check_down()
                age = _clock.now() - ping.began
                return 0 if ping.done else poll_interval(age)

            yield "wait", poll
            if ping.timed_out:
                raise unavailable(self._server, TimeoutError())
            if ping.status:
                return
        yield from self._probe()

    def _probe(self) -> Flow[None]:
        arguments = "GET", "healthz", dict[str, str](), None, self._timeout
        reply = yield "request", self._server, *arguments
        if self._server.tls and reply["status"] == 200:
            # The waiting request may get no response for days. Without TLS,
            # this may be a proxy that redirects all other paths to HTTPS.
            self._service.has_worked = True
