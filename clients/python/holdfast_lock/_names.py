"""Resolves host names, without letting a slow name server delay renewals.

If the first of two name servers is down, every lookup takes 5 s. Lookups
therefore run in background threads, and a connection uses a name's previous
addresses if the new ones are late.
"""

import codecs
import contextlib
import copy
import encodings.idna  # noqa: F401, since a signal may interrupt its import
import math
import socket
import sys
from collections.abc import Callable
from typing import Any

from . import _clock
from ._background import poll_interval, start_thread
from ._wire import Server

# How long to wait for a lookup if the name's previous addresses are known.
_REFRESH_WAIT = 0.1

# How long to wait for a name's first lookup if another server has an address.
_FIRST_WAIT = 2.0

# The minimum interval between lookups that nobody waits for.
_BACKGROUND_INTERVAL = 0.5

# A lookup that takes longer than this counts as failed.
_LOOKUP_TIMEOUT = 30.0

# getaddrinfo needs this codec. Python cannot look up a codec for the first
# time while it finalizes, so a destructor could not make the first connection.
codecs.lookup("idna")


def look_up(server: Server) -> list[Any]:
    """Resolves a server's host, and returns getaddrinfo's result."""
    host = server.address or server.host
    # The arguments are positional because Eventlet names them differently.
    return _resolver(server)(host, server.port, 0, socket.SOCK_STREAM)


def _resolver(server: Server) -> Callable[..., list[Any]]:
    """Returns the getaddrinfo function to use.

    After gevent's patch_all(thread=False), lookups run in real threads.
    gevent's getaddrinfo would leak the descriptors of an event loop in each.

    A host that needs no name server also bypasses gevent, because the caller
    itself would wait for gevent's thread pool. If the process forked at that
    moment, the caller's copy would wait forever.
    """
    resolver: Callable[..., list[Any]] = socket.getaddrinfo
    if monkey := sys.modules.get("gevent.monkey"):
        uses_dns = server.has_name and not server.address
        # If another thread is still importing gevent, nothing is patched yet.
        with contextlib.suppress(AttributeError):
            if not (uses_dns and monkey.is_module_patched("threading")):
                resolver = monkey.get_original("socket", "getaddrinfo")
    return resolver


def addresses_in(found: list[Any]) -> list[str]:
    """Returns the distinct addresses in a getaddrinfo result."""
    return list(dict.fromkeys(str(address[0]) for *_, address in found))


class Name:
    """A server's host name, and the addresses that it last resolved to."""

    def __init__(self, server: Server) -> None:
        self.found: list[Any] = []  # the last good result of getaddrinfo
        self._server = server
        self._error: Exception | None = None  # from the last failed lookup
        self._began = 0.0  # when the lookup in flight started; 0 if none
        self._next_background = -math.inf  # see `refresh_in_background`

    def refresh_in_background(self) -> None:
        """Like `refresh`, but never blocks, and may be called often."""
        now = _clock.now()
        if now >= self._next_background:
            self._next_background = now + _BACKGROUND_INTERVAL
            self.refresh(may_block=False)

    def refresh(self, may_block: bool = True) -> None:
        """Starts a lookup, unless one is in flight. If no thread can be
        started and `may_block` is true, the caller makes the lookup itself."""
        if self._poll_until(_LOOKUP_TIMEOUT):
            return
        try:
            self._began = _clock.now()
            start_thread(self._look_up)
        except RuntimeError:  # the process cannot start a thread
            if may_block:
                self._look_up()
            else:
                self._began = 0.0
        except BaseException:
            self._began = 0.0
            raise

    def poll(self, needed: bool = True) -> float:
        """A `Poll` that waits for the lookup. If `needed` is false, the caller
        can do without this name."""
        if self.found or (self._error and not needed):
            return self._poll_until(_REFRESH_WAIT)
        return self._poll_until(_LOOKUP_TIMEOUT if needed else _FIRST_WAIT)

    @property
    def is_being_looked_up(self) -> bool:
        return bool(self._began)

    def result(self) -> list[Any]:
        """Returns `found`, or raises the reason why it is empty."""
        if found := self.found:
            return found
        # Raise a copy, because several threads may add to the traceback.
        raise copy.copy(self._error) or OSError("no name server responds")

    def _poll_until(self, limit: float) -> float:
        began = self._began
        age = _clock.now() - began
        return poll_interval(age) if began and age < limit else 0

    def _look_up(self) -> None:
        try:
            self.found = look_up(self._server)
        except Exception as error:
            self._error = error
            if getattr(error, "errno", None) == socket.EAI_NONAME:
                self.found = []  # the addresses may now belong to another host
        finally:
            self._began = 0.0


def poll_all(names: list[Name | None]) -> float:
    """A `Poll` that waits for the lookups of all servers. None stands for a
    server that needs no lookup."""
    needed = all([name and not name.found for name in names])
    return max([name.poll(needed) for name in names if name], default=0)
