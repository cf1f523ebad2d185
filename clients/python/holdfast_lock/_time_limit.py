"""Limits how long the work under a lock may take.

At the limit, the work is notified as it would be of a loss, and renewals stop.
The lock itself stays valid until its lease runs out. In that grace period, the
work can clean up and a job can record its outcome.

A limit needs no timer or thread. The keeper enforces it in its rounds, and so
does the work whenever it asks about its lock.
"""

import enum
import math

from . import _clock, _logs
from ._errors import Lost, TimeLimit, escape_controls
from ._lease import Lease
from ._service import Service

_OUTLASTED = (
    'the work under the key "%s" has not stopped after its time limit of '
    "%g s, so its lock expires and another owner may start"
)


class _First(enum.Enum):
    """The events that compete to decide the result of a countdown."""

    END_OF_WORK = enum.auto()
    LIMIT = enum.auto()
    LOSS = enum.auto()  # the lock was already lost at the limit


class Countdown:
    """The time limit of one execution of the work under `lease`.

    The two leases of a scheduled run share one countdown. It keeps no
    reference to a lease, because a cycle would delay the garbage collection
    that releases an abandoned lock. Like a lease, it has no mutex.
    """

    def __init__(self, lease: Lease, seconds: float, is_watched: bool) -> None:
        self._uid = lease.uid
        self._key = escape_controls(lease.tokens[0].key)
        self._seconds = seconds
        self._deadline = _clock.now() + seconds
        # Whether the work may learn of the limit, or has done so. Such work
        # may return normally although it is incomplete.
        self.is_watched = is_watched
        self._is_running = True
        # `setdefault` is atomic, so all threads agree on the first event.
        self._decision: dict[None, _First] = {}
        self._has_expired = False  # the grace period of a lease has ended

    @property
    def has_run_out(self) -> bool:
        """Whether the work was still running at the limit."""
        return self._decision.get(None) in (_First.LIMIT, _First.LOSS)

    def enforce(self, lease: Lease) -> bool:
        """Returns whether the work is overdue, so that `lease` must not be
        renewed. If so, it notifies the work, and ends the lease once the grace
        period is over."""
        now = _clock.now()
        if now < self._deadline or not self._applies_to(lease):
            return False
        first = _First.LOSS if isinstance(lease.ended, Lost) else _First.LIMIT
        if self._decision.setdefault(None, first) is _First.END_OF_WORK:
            return False
        if lease.uid != self._uid:
            # If both locks of a run cancelled its task, the run would be
            # recorded as cancelled instead of as overdue.
            lease.detach()
        lease.interrupt()
        if now >= lease.usable:
            lease.lose("the lock was lost: it expired after its time limit")
            lease.gone = True
            if not self._has_expired:
                self._has_expired = True
                _logs.warning(_OUTLASTED, self._key, self._seconds)
        return True

    def next_event(self, lease: Lease) -> float:
        """Returns the time at which to call `enforce` again."""
        if lease.gone or not self._applies_to(lease):
            return math.inf
        return lease.usable if self.has_run_out else self._deadline

    def _applies_to(self, lease: Lease) -> bool:
        return self._is_running and not (lease.unlocked or lease.is_inherited)

    def observe(self, lease: Lease) -> bool:
        """Returns whether the work has exceeded its limit, and remembers that
        the work has found out."""
        if not self.enforce(lease):
            return False
        self.is_watched = True
        return self._decision[None] is _First.LIMIT

    def check(self, lease: Lease) -> None:
        """Raises TimeLimit if the work has exceeded its limit."""
        if self.observe(lease):
            raise self._error(lease)

    def stop(self, lease: Lease, has_failed: bool) -> TimeLimit | None:
        """Disarms the limit when the work has ended, and returns the error to
        report, if any. It is idempotent."""
        self.enforce(lease)
        first = self._decision.setdefault(None, _First.END_OF_WORK)
        self._is_running = False
        if first is not _First.LIMIT or lease.is_inherited:
            return None
        # Work that cannot have known of the limit has finished, and a failure
        # would make someone repeat it.
        if not has_failed and not self.is_watched and self._is_valid(lease):
            return None
        return self._error(lease)

    def _is_valid(self, lease: Lease) -> bool:
        return not self._has_expired and lease.left() > 0

    def _error(self, lease: Lease) -> TimeLimit:
        expiry = "" if self._is_valid(lease) else ", and its lock has expired"
        error = TimeLimit(
            f'the work under the key "{self._key}" has exceeded its time '
            f"limit of {self._seconds:g} s{expiry}"
        )
        error.work_began = True
        return error


def start_countdown(
    service: Service, leases: list[Lease], seconds: float, is_watched: bool
) -> None:
    """Starts the time limit of the work under `leases`, which lists the
    innermost lease first. `is_watched` is true if the work will be notified
    without asking, through a callback or a cancellation."""
    countdown = Countdown(leases[0], seconds, is_watched)
    for lease in leases:
        lease.countdown = countdown
    service.keeper.watch(leases[0])


def stop_countdown(
    lease: Lease, error: BaseException | None, cancelled: bool = False
) -> TimeLimit | None:
    """Disarms the limit at the end of a block, and returns the TimeLimit that
    the block must raise, if any.

    `error` is the block's exception, and `cancelled` is true if the client
    itself has cancelled the block. An exception such as KeyboardInterrupt
    takes precedence over the limit.
    """
    if lease.countdown is None:
        return None
    overrun = lease.countdown.stop(lease, has_failed=error is not None)
    if overrun is None or error is None:
        return overrun
    if isinstance(error, TimeLimit) and error.args == overrun.args:
        return error  # it comes from `check`, and needs no wrapper
    return overrun if cancelled or isinstance(error, Exception) else None
