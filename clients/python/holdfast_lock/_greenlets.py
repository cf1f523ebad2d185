"""Tracks the greenlets that a fork has copied into this process.

A fork leaves other threads behind, but copies greenlets. A copy still acts for
the parent: if it sees a lock as held, it repeats the parent's work, and if it
sees a loss, its cleanup can stop the parent's subprocesses, or send an error
response to the parent's client.

The fork also copies the main greenlet. An exception there ends the process,
so Lost would kill a worker that has nothing to do with the lock.
"""

import contextlib
import gc
import os
import sys
import weakref
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any

_POLL = 0.1

# While `lead` runs: its thread, and a function that starts a new campaign.
campaign: ContextVar[tuple[int, Callable[[], object]] | None]
campaign = ContextVar("holdfast_lock.campaign", default=None)

# The greenlet that has forked this process, and its thread's main greenlet.
_forker: Any = None
_main: Any = None
# The processes that have started an ancestor through multiprocessing.
_worker_parents: set[int | None] = set()
# The gevent greenlets that the child's own code has started.
_started: "weakref.WeakSet[Any]" = weakref.WeakSet()
# The eventlet greenlets that existed at the fork.
_eventlet_copies: "weakref.WeakSet[Any]" = weakref.WeakSet()


def is_copy() -> bool:
    """Whether the caller is a greenlet that another one's fork has copied."""
    if _forker is None or _current() is _forker:
        return False
    current = _current()
    if _is_from_gevent(current):
        return current not in _started
    return current is _main or current in _eventlet_copies


def _is_worker_of(pid: int) -> bool:
    """Whether `pid` has started this process or an ancestor through
    multiprocessing. A worker never returns to the code that has forked it."""
    return pid == _worker_parent() or pid in _worker_parents


def _worker_parent() -> int | None:
    multiprocessing = sys.modules.get("multiprocessing")
    parent = multiprocessing.parent_process() if multiprocessing else None
    return parent.pid if parent else None


def is_needed(pid: int, thread: int) -> bool:
    """Whether the child may need the calling copy in order to exit. The copy
    watches a lock that `thread` has acquired in the process `pid`. If the
    child continues that lock's block, the block may join the copy."""
    if _is_worker_of(pid):
        return False
    # A patched thread's identifier is the id of its greenlet.
    return id(_main if _forker.dead else _forker) in (thread, id(_current()))


def pause(pid: int) -> None:
    """Pauses a greenlet that was copied from the process `pid` for a moment.

    A copy of `lead` campaigns from here, because returning to its loop would
    run the leader's cleanup. The parent may exit or stop running greenlets,
    and the program would otherwise be left without a candidate.
    """
    found = campaign.get()
    if found and not (_is_main() or _is_worker_of(pid)):
        thread, lead = found
        campaign.set(None)
        if thread == id(_current()):
            with contextlib.suppress(Exception):  # `lead` logs it
                lead()
    _sleep()


def _is_main() -> bool:
    """Whether the caller is the main greenlet of a forked child."""
    return _main is not None and _current() is _main


def _sleep() -> None:
    """Lets other greenlets run for a moment."""
    uses_gevent = _is_from_gevent(_current()) or _is_from_gevent(_forker)
    library = None if uses_gevent else sys.modules.get("eventlet")
    (library or sys.modules["gevent"]).sleep(_POLL)


def wait_for_forker() -> None:
    """Pauses a copy until the greenlet that has forked this process ends. If
    the main greenlet has forked, the pause is only long enough for it to start
    a program. A caller that is not a copy continues immediately."""
    if not is_copy():
        return
    _sleep()
    if _is_from_gevent(_forker) or _forker in _eventlet_copies:
        while not _forker.dead:
            _sleep()


def _current() -> Any:
    return sys.modules["greenlet"].getcurrent()


def _is_from_gevent(greenlet: object) -> bool:
    gevent = sys.modules.get("gevent")
    return gevent is not None and isinstance(greenlet, gevent.Greenlet)


def _remember_start(greenlet: object) -> None:
    if not is_copy():  # a greenlet that a copy starts also acts for the parent
        _started.add(greenlet)


def _remember_fork() -> None:
    global _forker, _main
    gevent, eventlet = sys.modules.get("gevent"), sys.modules.get("eventlet")
    if not (gevent or eventlet):
        return
    _worker_parents.add(_worker_parent())
    _forker = _main = _current()
    while _main.parent is not None:
        _main = _main.parent
    if gevent:
        _started.clear()
        gevent.Greenlet.add_spawn_callback(_remember_start)


def find_eventlet_copies() -> None:
    """Records the eventlet greenlets that a fork has just copied. Eventlet has
    no hook for new greenlets, so this scans the heap, which is slow."""
    if _forker is not None and "eventlet" in sys.modules:
        # Eventlet's threads are plain greenlets, as is its hub, which must
        # never pause.
        kind = sys.modules["greenlet"].greenlet
        found = [o for o in gc.get_objects() if issubclass(type(o), kind)]
        _eventlet_copies.update(
            g for g in found if g.parent not in (None, _main)
        )


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_remember_fork)
