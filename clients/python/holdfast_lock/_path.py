"""Maps files and directories in a tree to keys."""

import os
from collections.abc import Iterator
from pathlib import PurePath

from ._arguments import text as read_text
from ._types import Key

# The approximate number of characters that the list of paths may take up in a
# lock's note. The first path is listed even if it is longer.
_MAX_NAMED = 256


class Path:
    """Files or directories in a tree, to pass as the keys of `hold` or `lock`.

    A lock on a directory conflicts with locks on everything below it: the
    paths are locked in exclusive mode, and their parent directories in shared
    mode.

    `root` is the key that identifies the tree, such as `repo-7/`, and the
    paths are relative to it. A path that contains a `*` locks the directory
    before the `*`, and `.` locks the whole tree. To rename a file, lock both
    names.
    """

    def __init__(self, root: str, *paths: str | os.PathLike[str]) -> None:
        if not root:
            raise ValueError("path: the key of the root must not be empty")
        if not paths:
            raise ValueError("path: at least one path is needed")
        cleaned = dict.fromkeys(map(_clean, paths))
        self._paths = [
            path
            for path in cleaned
            if not any(above in cleaned for above in _above(path))
        ]
        tree = read_text("root", root).rstrip("/") + "/"
        shared = dict.fromkeys(
            above for path in self._paths for above in _above(path)
        )
        self.keys = (
            *(Key(tree + path) for path in self._paths),
            *(Key(tree + directory, "shared") for directory in shared),
        )

    def __iter__(self) -> Iterator[Key]:
        return iter(self.keys)

    def note(self, purpose: str = "") -> str:
        """Returns the note for the lock: the paths, followed by `purpose`."""
        note = self._paths[0] or "."
        for i, path in enumerate(self._paths[1:], 1):
            if len(note) + len(path) > _MAX_NAMED:
                note += f" and {len(self._paths) - i} more"
                break
            note += f", {path}"
        return f"{note}: {purpose}" if purpose else note


def _clean(path: str | os.PathLike[str]) -> str:
    """Normalizes a path: it resolves empty, "." and ".." components, and cuts
    the path before the first component that contains a `*`. The root becomes
    the empty string."""
    text = path if isinstance(path, str) else PurePath(path).as_posix()
    if not text:
        raise ValueError('path: must not be empty; "." is the whole tree')
    if text.startswith("/"):
        raise ValueError(f'path: "{text}" must be relative to the root')
    parts: list[str] = []
    wildcard = False
    for part in text.split("/"):
        if part in ("", "."):
            continue
        if part != "..":
            wildcard = wildcard or "*" in part
            if not wildcard:
                parts.append(part)
        elif wildcard:
            raise ValueError(f'path: "{text}" has ".." after a *')
        elif not parts:
            raise ValueError(f'path: "{text}" leaves the root')
        else:
            parts.pop()
    return "/".join(parts)


def _above(path: str) -> Iterator[str]:
    """Yields the parent directories of a path, from the innermost to the
    root."""
    while path:
        path = path.rpartition("/")[0]
        yield path
