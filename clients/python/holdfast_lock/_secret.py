"""Values that may contain the access token. Error trackers record the `repr`
of the local variables in a traceback, so theirs omits the content."""

from typing import Any


class SecretBytes(bytes):
    def __repr__(self) -> str:
        return f"<{len(self)} bytes>"


class SecretText(str):
    def __repr__(self) -> str:
        return f"<{len(self)} characters>"

    def __reduce__(self) -> tuple[Any, ...]:
        return str, (str(self),)  # a client up to 1.9 lacks this class
