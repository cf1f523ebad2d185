"""The rules that every cell of sweep.py must keep. Each function that checks a
rule returns its violations."""

import itertools
import time
from collections.abc import Iterator

from sweep_owners import Owner
from sweep_servers import RIVAL, Deployment, PastHold

# A client unlocks right after it has reported a loss, so the unlock may reach
# the server before the report reaches the checker.
_REPORT_DELAY = 0.25

# The history's times are rounded.
_ROUNDING = 0.01

# With a shorter TTL, in seconds, a client's margins are so small that the
# delays of a busy machine could use them up.
_MIN_TTL = 10

# A lock is sure to survive an outage of a third of its TTL. The rule demands
# this share, and leaves the rest for delays.
_SURVIVED_SHARE = 1 / 4

# The clients report a loss this share of the TTL before the lock expires.
_SAFETY_MARGIN = 1 / 10

# The clients' cleanups end within 9 s, and may renew a lock to list it. A lock
# that a client still keeps is renewed at least every 10 s.
_CLEANUP_TIME = 9
_RENEWAL_INTERVAL = 11

# A `cancel` that is sent on a dead stream never arrives. The server closes the
# stream after up to 45 s, and then reserves the queue position for 5 s.
_DEAD_STREAM_TIME = 55


def early_ends(owner: Owner, history: dict[str, PastHold]) -> Iterator[str]:
    """No unlock or revocation ends a lock on which the program relies, and the
    program is told before its lock expires."""
    for token in history.keys() & owner.tokens:
        end, until = history[token]
        follows_report = owner.told < owner.stopped and end != "expired"
        gap = owner.relied_until - until
        if gap > (_REPORT_DELAY if follows_report else _ROUNDING):
            rule = "told late" if end == "expired" else "released"
            yield (
                f"{rule}: {owner.name} relied on its lock for {gap:.2f} s "
                f"after the lock's end ({end})"
            )


def needless_losses(owner: Owner, outage: float) -> Iterator[str]:
    """A lock survives an outage well below a third of its TTL."""
    is_short = outage <= _SURVIVED_SHARE * owner.ttl
    if owner.ttl >= _MIN_TTL and is_short and owner.told < owner.stopped:
        yield (
            f"dropped: {owner.name} lost a lock with a TTL of {owner.ttl:g} s "
            f"in an outage of {outage:.2f} s"
        )


def short_margins(
    owner: Owner, history: dict[str, PastHold]
) -> Iterator[str]:
    """At least half of the safety margin is left when the program is told."""
    if owner.ttl < _MIN_TTL:
        return
    margin = _SAFETY_MARGIN * owner.ttl
    for token in history.keys() & owner.tokens:
        end, until = history[token]
        left = until - owner.relied_until
        if end == "expired" and left < margin / 2:
            yield (
                f"short margin: {owner.name} had {left:.2f} s of {margin:g} s "
                "left to stop its work"
            )


def unrecorded(owner: Owner, history: dict[str, PastHold]) -> Iterator[str]:
    """The history has every lock of the program, or `early_ends` would check
    nothing. Only servers on Redis may fail to record a lock's end."""
    if owner.is_granted and not owner.tokens:
        yield f"unrecorded: {owner.name} has reported no lock tokens"
    for token in owner.tokens:
        if token not in history or history[token].end == "unknown":
            yield f"unrecorded: the history lacks the end of {token}"


def overlaps(owners: list[Owner]) -> Iterator[str]:
    """No two runs of a job overlap."""
    runs = [owner for owner in owners if owner.is_job and owner.is_granted]
    for one, other in itertools.combinations(runs, 2):
        both_began = max(one.began, other.began)
        gap = min(one.relied_until, other.relied_until) - both_began
        if gap > _REPORT_DELAY:
            yield f"overlap: {one.name} and {other.name} ran for {gap:.2f} s"


def leftovers(
    deployment: Deployment, prefix: str, has_dead_streams: bool
) -> Iterator[str]:
    """After the last call has returned, nothing is renewed or queued. A lock
    may stay until its TTL ends, and a request until the server has noticed
    that its stream is dead."""
    began = time.monotonic()
    while True:
        locks = deployment.call(f"/locks?prefix={prefix}")["locks"]
        locks = [lock for lock in locks if not is_done_marker(lock["key"])]
        waiters = [waiter for lock in locks for waiter in lock["waiters"]]
        holders = [holder for lock in locks for holder in lock["holders"]]
        holders = [holder for holder in holders if holder["uid"] != RIVAL]
        limit = _CLEANUP_TIME + _RENEWAL_INTERVAL
        if waiters and has_dead_streams:
            limit = _DEAD_STREAM_TIME
        if not (waiters or holders) or time.monotonic() - began > limit:
            break
        time.sleep(2)
    for waiter in waiters:
        yield f"still queued: {waiter}"
    for holder in holders:
        if holder.get("heard", 0) < _RENEWAL_INTERVAL * 1000:
            yield f"still renewed: {holder}"


def is_done_marker(key: str) -> bool:
    return key.endswith("/done")
