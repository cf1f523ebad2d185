"""Simulates a suspend of the machine for this process. Import this module
before the client, which keeps a reference to `time.clock_gettime`."""

import time

_real_clock = time.clock_gettime
_suspended = 0.0  # in seconds


def _clock_gettime(clock: int) -> float:
    keeps_running = clock in (time.CLOCK_BOOTTIME, time.CLOCK_REALTIME)
    return _real_clock(clock) + (_suspended if keeps_running else 0)


def simulate(ms: int) -> None:
    """Advances the boot clock and the wall clock, but neither the monotonic
    clock nor any timer."""
    global _suspended
    _suspended += ms / 1000


time.clock_gettime = _clock_gettime
time.time = lambda: _clock_gettime(time.CLOCK_REALTIME)
