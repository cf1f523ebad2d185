"""Reports a fork that has copied a leader.

Under gevent and eventlet, a fork copies the leader's threads, such as those of
a scheduler. The client cannot stop them, so it tells the user.
"""

import _thread
import logging
import os
import sys
import threading
import time
from collections.abc import Callable

_log = logging.getLogger("holdfast_lock")

# A child counts as running once its greenlets have had this many turns. Unlike
# a single long sleep, a stall or a computation cannot use them up, so a child
# that only starts a program or rarely yields stays quiet.
_TURNS = 10
_TURN_TIME = 0.1

_COPIED = (
    'a fork has copied the leader of "%s" into process %d, where the threads '
    "and schedulers that it has started keep running without the lock. Call "
    "lead() after the fork, such as in Gunicorn's post_worker_init hook, or "
    'use multiprocessing\'s "spawn" start method'
)


class _Term:
    """One call of a leader's function."""

    def __init__(self, key: str) -> None:
        self.key = key
        self.thread = threading.get_ident()


# The current terms in patched threads. A fork leaves native threads behind.
_terms: set[_Term] = set()


def run_term(key: str, work: Callable[[], object]) -> None:
    """Calls `work`, which leads the election for `key`."""
    term = _Term(key)
    greenlet = sys.modules.get("greenlet")
    try:
        # A patched thread's identifier is the id of its greenlet.
        if greenlet and term.thread == id(greenlet.getcurrent()):
            _terms.add(term)
        work()
    finally:
        _terms.discard(term)


def _watch_child() -> None:
    # A leader that forks by itself is not a copy.
    copies = {t for t in _terms.copy() if t.thread != threading.get_ident()}
    if copies:
        # This starts a greenlet. `start_thread` would wait for it at exit, and
        # so run the copies in a child that has never yielded to them.
        _thread.start_new_thread(_report, (copies, os.getpid()))


def _report(copies: set[_Term], pid: int) -> None:
    """Logs one error if the process `pid` keeps running with any of the terms
    in `copies`."""
    for _ in range(_TURNS):
        time.sleep(_TURN_TIME)
    keys = sorted({term.key for term in copies & _terms})
    if keys and pid == os.getpid():
        _log.error(_COPIED, '", "'.join(keys), pid)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_watch_child)
