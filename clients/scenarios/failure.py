"""How the Python drivers report the exception that has ended a call."""

import os
import sys
from traceback import TracebackException
from urllib.parse import quote

from holdfast_lock import Error


def report(name: str, error: Exception) -> str:
    """Reports the message and the traceback, and returns the word for the
    result. With $SHOW_LOCALS, the traceback has the local variables, as it
    does in an error tracker."""
    has_locals = bool(os.environ.get("SHOW_LOCALS"))
    trace = TracebackException.from_exception(error, capture_locals=has_locals)
    for topic, text in (
        ("error", f"{type(error).__name__}: {error}"),
        ("details", "".join(trace.format())),
    ):
        # This is one write, because threads share the output.
        sys.stdout.write(f"{name}/{topic} {quote(text, errors='replace')}\n")
    return error.code if isinstance(error, Error) else "crashed"
