"""Finds a file again after a deployment."""

import contextlib
import os


class Location:
    """The place of a file. It stays valid if the program changes its
    directory, or if a deployment replaces links or deletes directories on the
    way to the file."""

    def __init__(self, path: str) -> None:
        if os.name == "nt":  # which resolves ".." as text
            self._paths = [os.path.abspath(path)]
        elif os.path.isabs(path):
            self._paths = [path, _resolve_dot_dot(path)]
        else:
            # Unlike os.path.abspath, join keeps "..", which may follow a link.
            physical = os.path.join(os.getcwd(), path)
            logical = os.path.join(_logical_directory(), path)
            self._paths = [physical, logical, _resolve_dot_dot(logical)]

    def current(self) -> str:
        """Returns the path under which to read the file."""
        return next(filter(os.path.exists, self._paths), self._paths[0])


def _resolve_dot_dot(path: str) -> str:
    """Removes each ".." from an absolute path, because the directory in front
    of it may be deleted. It follows a symbolic link only if ".." leaves that
    link. All other links stay in the path, because a renewal may replace them.
    """
    for _ in range(255):  # links can form a cycle
        before, found, after = path.partition("/../")
        if not found:
            break
        directory = os.path.normpath(before or "/")
        parent = os.path.dirname(directory)
        if os.path.islink(directory):
            target = os.path.join(parent, os.readlink(directory))
            path = f"{target}/../{after}"
        else:
            path = f"{parent}/{after}"
    return path


def _logical_directory() -> str:
    """Unlike os.getcwd, keeps the links through which the shell entered it."""
    named = os.environ.get("PWD", "")
    with contextlib.suppress(OSError):
        if os.path.isabs(named) and os.path.samefile(named, "."):
            return named
    return os.getcwd()
