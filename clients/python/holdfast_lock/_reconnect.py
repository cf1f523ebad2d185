"""Decides when a client with one address opens a new connection.

That address may be a load balancer, which keeps each connection on one node
even after the node is cut off from its cluster.
"""

import math

from . import _clock
from ._errors import Error, Unavailable

# If the whole service is unavailable, new connections only cost handshakes.
# The minimum interval between reconnects therefore doubles up to the maximum.
# It starts over after _MEMORY seconds without a reconnect.
_MIN_INTERVAL, _MAX_INTERVAL = 1.0, 8.0
_MEMORY = 2 * _MAX_INTERVAL


def cannot_serve(error: Error) -> bool:
    """Whether a server responded that it is unavailable, or timed out."""
    return isinstance(error, Unavailable) and (error.refused or error.silent)


class ReconnectLimit:
    """Limits how often connections are replaced. It needs no mutex, because a
    race costs at most one more reconnect."""

    def __init__(self) -> None:
        self.last = -math.inf  # when the connections were last replaced
        self._interval = 0.0

    def allow(self, sent: float) -> bool:
        """Returns whether to abandon the connection of a failed attempt that
        started at `sent`. Attempts that were in flight together count as one
        reconnect."""
        if sent < self.last:
            return True
        now = _clock.now()
        if now - self.last < self._interval:
            return False
        if now - self.last > _MEMORY:
            self._interval = _MIN_INTERVAL
        else:
            self._interval = min(2 * self._interval, _MAX_INTERVAL)
        self.last = now
        return True
