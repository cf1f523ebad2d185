"""The programs that lock keys in a cell of sweep.py, and what they report."""

import math
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import IO

from owners import Driver

# A call may have to wait for the outage, its patience and a leftover lock.
_CALL_TIMEOUT = 120


@dataclass
class Owner:
    """One call of a program. All times are Unix times, as in the history."""

    name: str
    is_job: bool
    tokens: list[str] = field(default_factory=list)  # each as KEY@VERSION
    began: float = math.inf  # when its work started
    told: float = math.inf  # when the library interrupted the work
    stopped: float = math.inf  # when the checker ended the work
    result: str = ""  # the last report of the call, such as "unlocked"

    @property
    def is_granted(self) -> bool:
        return self.began < math.inf

    @property
    def relied_until(self) -> float:
        return min(self.told, self.stopped)

    @property
    def is_working(self) -> bool:
        return self.is_granted and self.relied_until == math.inf


class Program(Driver):
    """A driver process whose reports are recorded with their times."""

    def __init__(
        self, command: list[str], url: str, env: dict[str, str], log: IO[str]
    ) -> None:
        self.owners: dict[str, Owner] = {}
        self._changed = threading.Condition()  # also guards `write`
        super().__init__(command, url, env=env, log=log)

    def call(self, name: str, verb: str, *words: str) -> Owner:
        with self._changed:
            owner = self.owners[name] = Owner(name, verb == "once")
            self.write(" ".join([name, verb, *words]))
        return owner

    def give_up(self, owner: Owner) -> None:
        with self._changed:
            owner.stopped = min(owner.stopped, time.time())
            self.write(f"{owner.name} give-up")
            if owner.is_granted:
                self.stop(owner)

    def stop(self, owner: Owner) -> None:
        """Ends the work of an owner that has its lock, without waiting."""
        with self._changed:
            owner.stopped = min(owner.stopped, time.time())
            verb = "finish" if owner.is_job else "unlock"
            self.write(f"{owner.name} {verb}")

    def await_grant(self, owner: Owner) -> bool:
        """Waits for the outcome of a call, and returns whether it is granted.
        """
        self._await(owner, lambda: owner.is_granted or bool(owner.result))
        return owner.is_granted

    def finish(self, owner: Owner) -> None:
        """Ends the work of an owner, and waits until its call has returned."""
        if self.await_grant(owner) and owner.is_working:
            self.stop(owner)
        self._await(owner, lambda: bool(owner.result))

    def let_work(self, seconds: float) -> None:
        """Waits for this long, unless all work is interrupted sooner."""

        def is_idle() -> bool:
            return not any(o.is_working for o in self.owners.values())

        with self._changed:
            self._changed.wait_for(is_idle, seconds)

    def _await(self, owner: Owner, condition: Callable[[], bool]) -> None:
        with self._changed:
            if not self._changed.wait_for(condition, _CALL_TIMEOUT):
                raise AssertionError(f"the call of {owner.name} is stuck")

    def _on_report(self, name: str, word: str) -> None:
        now = time.time()
        name, _, topic = name.partition("/")
        with self._changed:
            owner = self.owners[name]
            if topic == "tokens":
                owner.tokens = word.split(",")
            elif topic == "work":
                # A program that is told of a loss unlocks immediately.
                must_unlock = owner.is_working and not owner.is_job
                owner.told = min(owner.told, now)
                if must_unlock:
                    self.stop(owner)
            elif word in ("held", "works"):
                owner.began = now
                if owner.stopped < now:  # it has given up just too late
                    self.stop(owner)
            else:
                owner.result = owner.result or word
            self._changed.notify_all()
