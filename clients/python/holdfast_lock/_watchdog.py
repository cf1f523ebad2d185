"""Pings a quiet stream, and starts a race if the stream stays silent.

clients/FAILOVER.md explains the rules and their constants. Nothing here
blocks, so both threads and coroutines can use this module.
"""

import math
from collections.abc import Callable

from . import _clock, _health
from ._race import Dial, Race
from ._service import Service
from ._wire import PING, Server

# A stream with calls in flight is pinged after QUIET seconds without data.
# After a pong, the calls are known to be waiting, and PING_INTERVAL applies.
QUIET, PING_INTERVAL = 0.5, 1.0

# A race starts if nothing arrives for PONG_TIMEOUT seconds after a ping. Each
# race multiplies that time by two, so that a slow link cannot cause endless
# races. A pong or a response within _PROMPT seconds resets the factor.
PONG_TIMEOUT, _MAX_PONG_FACTOR = 0.5, 8
_PROMPT = PONG_TIMEOUT / 2


class Watchdog:
    """Watches one stream, whose owner reports what it sends and receives."""

    def __init__(self, service: Service, server: Server, dial: Dial) -> None:
        self.race = Race(service, dial)
        # When a ping was sent after which nothing has arrived, or infinity.
        self.pinged = math.inf
        # When the last ping that has received its pong was sent.
        self.alive_at = -math.inf
        self._service = service
        self._server = server
        self._ping_at = self._race_at = math.inf
        self._pong_factor = 1  # the factor that applies to the last ping
        self._last_ping = b"", -math.inf  # its payload and its time
        self._recovered = -math.inf  # when data last ended a race
        self._down: _health.DownCheck | None = None  # set while pinged

    def call_sent(self, now: float, was_idle: bool = True) -> None:
        if was_idle or now + QUIET < self._ping_at:
            self._ping_at = now + QUIET

    def data_received(self, now: float) -> None:
        self._ping_at = now + QUIET
        if self.pinged < math.inf:
            if self.race.is_active:
                self._recovered = now
            self.race.close("the silent stream has recovered")
            self._down = None
            self.pinged = self._race_at = math.inf

    def pong_received(self, payload: bytes) -> None:
        expected, sent = self._last_ping
        if payload == expected:
            self.alive_at = sent
            self._ping_at = _clock.now() + PING_INTERVAL
            self.round_trip_ended(sent)

    def round_trip_ended(self, sent: float) -> None:
        """Records the response to a call or ping from the time `sent`."""
        service = self._service
        if service.pong_factor > 1 and _clock.now() - sent < _PROMPT:
            service.pong_factor = 1

    def excuses(self, sent: float) -> bool:
        """Whether a call from the time `sent` has met a silence that is over,
        or that a race is still handling."""
        return self.race.is_active or self._recovered >= sent

    def check(self, send: Callable[[int, bytes], None]) -> float:
        """Works like `Race.check`. Call it only while calls are in flight. It
        sends pings by calling `send` with an opcode and a payload."""
        now = _clock.now()
        if self.pinged == math.inf:
            if now < self._ping_at:
                return self._ping_at - now
            payload = b"%.3f" % now
            send(PING, payload)
            # Time spent paused or blocked before now is not the server's.
            now = self.pinged = _clock.now()
            self._last_ping = payload, now
            self._pong_factor = self._service.pong_factor
            self._race_at = now + PONG_TIMEOUT * self._pong_factor
        if now >= self._race_at:
            self._race_at = math.inf
            factor = min(2 * self._pong_factor, _MAX_PONG_FACTOR)
            self._service.pong_factor = factor
            self.race.after_silence(self._server)
        return min(self._race_at - now, self.race.check())

    def check_server(self) -> float:
        """Works like `DownCheck.check`, but only while a pong is overdue and
        races are paused or another server rejects streams. Waiting requests
        then still move in time to keep their queue positions."""
        if self.pinged == math.inf:
            return math.inf
        self._down = self._down or _health.DownCheck(
            self._service, self._server, _health.STREAM
        )
        may_win = self.race.is_active and not self.race.http_server
        is_paused = _clock.now() < self._service.no_race_until
        will_race = self._race_at < math.inf and not is_paused
        return math.inf if may_win or will_race else self._down.check()
