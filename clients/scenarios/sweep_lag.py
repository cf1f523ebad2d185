"""Measures the stalls that distort the times in sweep.py and foreign.py."""

import threading
import time

# The longest stall of the checker that leaves a cell valid, in seconds. With a
# TTL of 3 s, a client reports a loss only 0.3 s before the lock expires.
MAX_LAG = 0.2


class LagMeter:
    """Records when this process, which also runs the relays, has stalled."""

    INTERVAL = 0.05

    def __init__(self) -> None:
        self._stalls: list[tuple[float, float]] = []  # each from and until
        threading.Thread(target=self._measure, daemon=True).start()

    def _measure(self) -> None:
        last = time.time()
        while True:
            time.sleep(self.INTERVAL)
            due, last = last + self.INTERVAL, time.time()
            if last - due > MAX_LAG:
                self._stalls.append((due, last))

    def lag(self, began: float, ended: float) -> float:
        """Returns the longest stall above MAX_LAG in this period, or 0."""
        lags = [
            end - start
            for start, end in self._stalls
            if start < ended and end > began
        ]
        return max(lags, default=0)
