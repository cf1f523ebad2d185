"""Finds out whether an outage ends while retried lock requests are waiting.

A request cannot tell by itself: it may be in a queue, or on a node that is
waiting for a leader. A background thread therefore asks the server whether it
is ready, on behalf of all requests.
"""

import contextlib
import os

from . import _clock
from ._background import sleep_in_thread, start_thread
from ._retries import MAX_SILENCE
from ._service import Ping, Service

# How long a retried request waits before the first check. A server that is
# ready but cannot write rejects requests sooner than that.
_DELAY = 1.0

# The pause after a failed check. Each check needs a new connection.
_PAUSE = 2.5


def watch(service: Service, sent: float) -> None:
    """Starts the checks for an attempt that started at the time `sent`."""
    service.retried.append(sent)
    if service.recovery_turn:
        with contextlib.suppress(RuntimeError):  # no thread can be started
            start_thread(_run, service)


def unwatch(service: Service, sent: float) -> bool:
    """Stops the checks for an attempt, and returns whether one succeeded."""
    service.retried.remove(sent)
    return service.ready_at >= sent + _DELAY


def _next_check(service: Service) -> float | None:
    """Returns when the next check is due, or None if no attempt needs one."""
    if service.pid != os.getpid():  # a greenlet survives a fork
        return None
    after = max(service.ready_at, _clock.now() - MAX_SILENCE)
    times = [sent + _DELAY for sent in service.retried.copy()]
    return min((due for due in times if due > after), default=None)


def _run(service: Service) -> None:
    while (due := _next_check(service)) is not None:
        try:
            service.recovery_turn.pop()
        except IndexError:
            return  # another thread is checking
        try:
            delay = due - _clock.now()
            sleep_in_thread(delay if delay > 0 else _check(service))
        finally:
            service.recovery_turn.append(True)


def _check(service: Service) -> float:
    """Checks the current server, and returns how long to pause afterwards."""
    ping = Ping(service.server, _clock.now(), path="readyz")
    service.send_ping(service, ping)
    if ping.status != 200 or not service.has_id(ping.service_id):
        return _PAUSE
    service.ready_at = ping.began
    return _DELAY
