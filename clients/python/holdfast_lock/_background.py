"""Starts the client's background threads.

Python before 3.11.6, and 3.12.0, crash with a segmentation fault if a new
thread is first scheduled after the interpreter has begun to finalize
(https://github.com/python/cpython/issues/108987). That can happen to a short
program on a busy machine. This module therefore delays the program's exit
until each of its threads has begun to run. It does not wait for them to end.

Two cases remain unprotected:

- A daemon thread starts another thread just as the last exit function returns.
  Refusing to start that thread would be worse, because an exit function may
  still depend on renewals and notifications.
- The program first imports the client in an exit function. Python then does
  not call this module's exit function.
"""

import _thread
import atexit
import contextlib
import functools
import os
import sys
import threading
import time
from collections.abc import Callable

# A function that checks on the work of a background thread. It returns 0 when
# the caller can continue, and otherwise the number of seconds until the next
# call. Unlike a mutex, polling is safe with signals and works in coroutines.
Poll = Callable[[], float]

# The longest time, in seconds, to wait for new threads at exit.
_START_TIMEOUT = 5.0

# One entry for each thread that was created but has not run yet. The value is
# the process ID, because a forked child inherits the entries but no threads.
_unstarted: dict[object, int] = {}

_exit_has_begun = False

# Python terminates a daemon thread that wakes up during finalization, and
# glibc needs libgcc_s for that. glibc would load the library only then, and
# abort the process if no file descriptor is free. Load it in advance.
if sys.platform == "linux":
    with contextlib.suppress(ImportError, OSError):
        import ctypes  # some builds of Python do not include it

        ctypes.CDLL("libgcc_s.so.1")


def poll_interval(age: float) -> float:
    """Returns the delay of a `Poll` for work that is `age` seconds old."""
    return min(max(age / 4, 0.0002), 0.05)


def start_thread(function: Callable[..., object], *arguments: object) -> None:
    """Calls `function` in a new daemon thread. Raises RuntimeError if no
    thread can be started.

    It uses `_thread` instead of threading.Thread. A signal handler that raises
    an exception could leave Thread's internal mutex locked.
    """
    _start(
        lambda run: _thread.start_new_thread(run, ()),
        functools.partial(function, *arguments),
    )


def sleep_in_thread(seconds: float) -> None:
    """Like time.sleep, for a short-lived thread of `start_thread`.

    After gevent's patch_all(thread=False), that thread is a native one, and
    time.sleep would create an event loop in it, which needs descriptors. A
    mutex of `_thread` is patched only if the threads are.
    """
    mutex = _thread.allocate_lock()
    mutex.acquire()
    mutex.acquire(True, seconds)


def start_callback_thread(callback: Callable[[], object]) -> None:
    """Like `start_thread`, but for a user's callback. It uses
    threading.Thread, so that threading.excepthook sees its exceptions."""
    _start(
        lambda run: threading.Thread(target=run, daemon=True).start(), callback
    )


def run_thread(function: Callable[[], object]) -> None:
    """Calls `function`, which does all the work of the current thread.

    If gevent or eventlet has left threads unpatched, a socket or a sleep
    creates a hub (an event loop) in a native thread. Its descriptors would
    stay open after the thread has ended.
    """
    try:
        function()
    finally:
        current = getattr(sys.modules.get("greenlet"), "getcurrent", None)
        # A patched thread is a greenlet with a parent, and shares its hub.
        if current and current().parent is None and not _exit_has_begun:
            _stop_hubs()


def _stop_hubs() -> None:
    """Ends the greenlets of the current thread's hubs, so that the hubs can be
    garbage collected.

    gevent's Hub.destroy would break the sockets that outlive the thread, such
    as one in the reserve or in a log handler: closing them would fail.
    """
    # Neither library has a public function that returns only an existing hub.
    gevent = sys.modules.get("gevent.hub")
    get_hub = getattr(gevent, "_get_hub", None)
    destroyed = getattr(gevent, "HubDestroyed", None)
    if gevent and get_hub and destroyed and (hub := get_hub()) is not None:
        with contextlib.suppress(gevent.LoopExit):
            hub.throw(destroyed(False))  # leaves the event loop
        hub.throw()
    local = getattr(sys.modules.get("eventlet.hubs"), "_threadlocal", None)
    hub = getattr(local, "hub", None)
    if hub is not None and hub.running:
        hub.abort(wait=True)


def _start(
    create_thread: Callable[[Callable[[], None]], object],
    function: Callable[[], object],
) -> None:
    if sys.is_finalizing():
        # Python 3.11 would create a thread that can never run.
        raise RuntimeError("the interpreter is shutting down")
    entry = object()

    def run() -> None:
        _unstarted.pop(entry, None)
        run_thread(function)

    try:
        _unstarted[entry] = os.getpid()
        create_thread(run)
    except BaseException:
        _unstarted.pop(entry, None)
        raise
    if _exit_has_begun:
        # This module's exit function has already run, so wait here.
        _wait_for_new_threads()


def _wait_for_new_threads() -> None:
    deadline = time.monotonic() + _START_TIMEOUT
    while os.getpid() in _unstarted.copy().values():
        if time.monotonic() > deadline:
            return
        time.sleep(0.001)


@atexit.register
def _wait_at_exit() -> None:
    global _exit_has_begun
    _exit_has_begun = True
    _wait_for_new_threads()
