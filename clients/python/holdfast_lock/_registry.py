"""The services of this process, and their cleanup at a fork and at exit."""

import atexit
import os
import threading
import weakref

from ._errors import Error
from ._flows import Flow, ask
from ._keeper import Keeper
from ._lease import Lease
from ._service import Service, Settings
from ._sockets import EXIT_PATIENCE, Threads
from ._types import json_tokens

# A program may have a client for each request: they do not pile up.
_services: weakref.WeakValueDictionary[Settings, Service]
_services = weakref.WeakValueDictionary()
_inherited: list[Service] = []  # kept, so that their destructors do not run


def service_of(settings: Settings) -> Service:
    """Returns the service of this process for some settings."""
    service: Service | None = settings.__dict__.get("service")
    if service is None or service.pid != os.getpid():
        leave_parent()
        service = _services.get(settings)
        if service is None:
            new = Service(settings)
            new.keeper = Keeper(new)
            service = _services.setdefault(settings, new)
        settings.__dict__["service"] = service
    return service


def services() -> list[Service]:
    """Returns those of this process."""
    return [s for s in _services.values() if s.pid == os.getpid()]


def leave_parent() -> None:
    """Closes the connections of the parent in a child process. Only the file
    descriptors: anything that is sent would reach the server as a message of
    the parent."""
    for settings, service in list(_services.items()):
        if service.pid != os.getpid():
            _inherited.append(_services.pop(settings))
            service.keeper.close_inherited()


if hasattr(os, "register_at_fork"):
    # Nothing relies on it: it closes the connections of the parent at once,
    # and not only before the first call.
    os.register_at_fork(after_in_child=leave_parent)


@atexit.register
def _release_rest() -> None:
    """Releases what the program has left open at its end. Daemon threads may
    still work under their holds."""
    daemons = {t.ident for t in threading.enumerate() if t.daemon}
    for service in services():
        found = [reference() for reference in list(service.leases.values())]
        left = [
            e for e in found
            if e and (e.thread not in daemons or e.uid in service.finishing)
        ]
        for lease in left:
            lease.end()
        for lease in left:
            flow = _release(service, lease)
            try:
                Threads(service, priority=True).run(flow)
            except Error:
                break  # the next one would wait as long
        service.close_links()


def _release(service: Service, lease: Lease) -> Flow[None]:
    """Unlocks a hold at exit, after recording the success of its job."""
    server = service.server
    if lease.success and lease.success.pending:
        body = lease.success.body()
        yield from ask(service, server, "lock", body, EXIT_PATIENCE)
    body = {"uid": lease.uid, "tokens": json_tokens(lease.tokens)}
    yield from ask(service, server, "unlock", body, EXIT_PATIENCE)
