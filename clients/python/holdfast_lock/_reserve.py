"""Sockets that are set aside for renewing and releasing locks."""

import errno
import socket

# The number of spare sockets: one for the keeper's stream, and the others for
# unlocking at the end of a block.
_SIZE = 3

_OUT_OF_FILES = errno.EMFILE, errno.ENFILE


class Reserve:
    """A pool of unconnected sockets for renewing and releasing locks after the
    process has run out of file descriptors.

    Every waiting thread has its own connection, so many waiters can use up all
    descriptors. Without the pool, the lock that they wait for could then be
    neither renewed nor released.

    The pool has no mutex, because a signal could leave a mutex locked. Threads
    that fill the pool concurrently may add one socket too many.
    """

    def __init__(self) -> None:
        self._spares: list[socket.socket] = []
        # Whether the reserve should be kept full. `fill` sets this, and
        # `close` clears it.
        self._in_use = False

    @property
    def is_short(self) -> bool:
        """Whether the reserve is missing sockets, and so should get the next
        file descriptor that becomes free."""
        return self._in_use and len(self._spares) < _SIZE

    def fill(self) -> bool:
        """Opens spare sockets until the reserve is full or the process reaches
        its limit on open files. Returns False if the reserve is still
        empty."""
        self._in_use = True
        return self.refill()

    def refill(self) -> bool:
        """Like `fill`, but does nothing unless the reserve is in use."""
        while self.is_short:
            try:
                self._spares.append(socket.socket(socket.AF_INET))
            except OSError as error:
                if error.errno not in _OUT_OF_FILES:
                    raise
                return bool(self._spares)
        return True

    def open(self, family: int) -> socket.socket:
        """Returns a new TCP socket, or a spare one if the process has reached
        its limit on open files."""
        while True:
            try:
                return socket.socket(family)
            except OSError as error:
                spare = self._take() if error.errno in _OUT_OF_FILES else None
                if spare is None:
                    raise
            if spare.family == family:
                # Wrap the descriptor in a new object, because a gevent socket
                # works only in the thread that created it.
                return socket.socket(family, fileno=spare.detach())
            # The spare socket has the wrong address family. Closing it frees a
            # file descriptor for the next attempt.
            spare.close()

    def close(self) -> None:
        self._in_use = False
        while spare := self._take():
            spare.close()

    def _take(self) -> socket.socket | None:
        try:
            return self._spares.pop()
        except IndexError:
            return None
