"""Logs from a background thread, so that a slow or blocked log handler cannot
delay a renewal or a failover."""

import atexit
import contextlib
import logging
import os
import sys
import time
from collections import deque
from typing import Any, NamedTuple

from ._background import start_thread

_log = logging.getLogger("holdfast_lock")

# While a handler is blocked, only this many of the newest messages are kept.
_MAX_QUEUED = 1000

# For how many seconds an exiting program waits for the queued messages.
_EXIT_TIMEOUT = 1.0


class _Message(NamedTuple):
    created: float
    level: int
    text: str
    arguments: tuple[object, ...]
    error: Any  # a result of sys.exc_info, or None

    def emit(self) -> None:
        if _log.isEnabledFor(self.level):
            record = _log.makeRecord(
                _log.name, self.level, __file__, 0, self.text, self.arguments,
                self.error,
            )
            # Show the time of the event, however late the handler runs.
            record.relativeCreated += (self.created - record.created) * 1000
            record.created = self.created
            record.msecs = int(self.created % 1 * 1000)
            _log.handle(record)


class _Queue:
    """The messages of one process. It has no mutex, because a signal could
    leave a mutex locked."""

    def __init__(self) -> None:
        self.pid = os.getpid()
        self.is_closed = False
        self._messages: deque[_Message] = deque(maxlen=_MAX_QUEUED)
        self._turn = [True]  # empty while a thread is emitting

    def add(self, message: _Message) -> None:
        self._messages.append(message)
        if self._turn:
            with contextlib.suppress(RuntimeError):  # no thread can be started
                start_thread(self._emit_all)

    def close(self) -> None:
        """Waits briefly until all messages are emitted."""
        self.is_closed = True
        if self.pid != os.getpid():
            return
        self._emit_all()
        deadline = time.monotonic() + _EXIT_TIMEOUT
        while not self._turn and time.monotonic() < deadline:
            time.sleep(0.005)

    def _emit_all(self) -> None:
        # A greenlet survives a fork, so check the process ID.
        while self._messages and self.pid == os.getpid():
            try:
                self._turn.pop()
            except IndexError:
                return  # another thread is emitting
            try:
                if self._messages:
                    self._messages.popleft().emit()
            finally:
                self._turn.append(True)


_queue = _Queue()


def debug(text: str, *arguments: object) -> None:
    _add(logging.DEBUG, text, arguments)


def warning(text: str, *arguments: object) -> None:
    _add(logging.WARNING, text, arguments)


def exception(text: str) -> None:
    """Logs the exception that is being handled."""
    _add(logging.ERROR, text, (), sys.exc_info())


def _add(
    level: int, text: str, arguments: tuple[object, ...], error: Any = None
) -> None:
    global _queue
    # Unlike isEnabledFor, this method takes none of the logging module's
    # mutexes.
    if level < _log.getEffectiveLevel():
        return
    if _queue.pid != os.getpid():
        _queue = _Queue()
    message = _Message(time.time(), level, text, arguments, error)
    if not _queue.is_closed:
        _queue.add(message)
    elif level > logging.DEBUG:
        message.emit()


@atexit.register
def _close_at_exit() -> None:
    # Python aborts if a daemon thread is writing to stderr while it finalizes.
    _queue.close()
