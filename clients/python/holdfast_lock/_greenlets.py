"""Protects a child process that a gevent greenlet has forked.

The fork also copies the main greenlet. An exception there ends the process,
so Lost would kill a worker that has nothing to do with the lock.
"""

import os
import sys
from typing import Any

_POLL = 0.1

# The greenlet that has forked this process, unless it was the main greenlet.
_forker: Any = None


def wait_for_forker() -> None:
    """Pauses a copied main greenlet until the greenlet that has forked this
    process ends. In any other greenlet or thread, it returns immediately."""
    gevent = sys.modules.get("gevent")
    if gevent and _forker is not None and gevent.getcurrent().parent is None:
        while not _forker.dead:
            gevent.sleep(_POLL)


def _remember_forker() -> None:
    global _forker
    gevent = sys.modules.get("gevent")
    _forker = None
    if gevent and isinstance(gevent.getcurrent(), gevent.Greenlet):
        _forker = gevent.getcurrent()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_remember_forker)
