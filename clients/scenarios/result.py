"""The result of a scenario."""

from typing import NamedTuple


class Result(NamedTuple):
    failure: str = ""  # the step that failed and the reason; empty if none did
    unsupported: bool = False  # the reason is a command that a driver lacks
