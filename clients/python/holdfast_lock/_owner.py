"""Tells a forked child whether its parent still works under a lock."""

import contextlib
import mmap
import os


class Owner:
    """The process and the thread that have requested a lock."""

    def __init__(self, pid: int, thread: int) -> None:
        self.pid = pid
        self.thread = thread
        # One byte that forked children can read. It is 1 after the block.
        self._left: memoryview | None = None

    def leave_block(self) -> None:
        if self._left is not None and self.pid == os.getpid():
            self._left[0] = 1

    def has_left_block(self) -> bool:
        return self._left is not None and self._left[0] == 1

    def has_exited(self) -> bool:
        try:
            os.kill(self.pid, 0)
        except OSError as error:  # a child may have dropped its privileges
            return isinstance(error, ProcessLookupError)
        return False


def share_with_children(owners: list[Owner]) -> None:
    """Makes `has_left_block` work in the children of later forks."""
    new = [owner for owner in owners if owner._left is None]
    if new:
        with contextlib.suppress(OSError):
            flags = memoryview(mmap.mmap(-1, len(new)))
            for i, owner in enumerate(new):
                owner._left = flags[i:i + 1]
