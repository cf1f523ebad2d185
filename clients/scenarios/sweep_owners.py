"""The programs that lock keys for sweep.py and foreign.py, and what they
report."""

import contextlib
import math
import subprocess
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import IO
from urllib.parse import unquote

from owners import Driver

# A call may have to wait for the outage, its patience and a leftover lock.
_CALL_TIMEOUT = 120


@dataclass
class Owner:
    """One call of a program. All times are Unix times, as in the history."""

    name: str
    is_job: bool
    ttl: float  # in seconds; 0 if the call leaves it to the driver
    tokens: list[str] = field(default_factory=list)  # each as KEY@VERSION
    began: float = math.inf  # when its work started
    told: float = math.inf  # when the library interrupted the work
    stopped: float = math.inf  # when the checker ended the work
    result: str = ""  # the last report of the call, such as "unlocked"
    error: str = ""  # the message of the error that has ended the call
    details: str = ""  # that error's traceback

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
        self, command: list[str], url: str, env: dict[str, str], log: IO[str],
        timeout: float = _CALL_TIMEOUT,
    ) -> None:
        self._timeout = timeout  # for each call
        self.owners: dict[str, Owner] = {}
        self._changed = threading.Condition()  # also guards `write`
        super().__init__(command, url, env=env, log=log)

    def call(
        self, name: str, verb: str, *words: str,
        client: tuple[str, int] | None = None,
    ) -> Owner:
        """Starts a call. `client` is the URL and the patience, in ms, of a new
        client for this call and the later ones."""
        with self._changed:
            if client:
                self.write("{} connect {} {}".format(name, *client))
            options = dict(word.split("=") for word in words if "=" in word)
            ttl = int(options.get("exp", 0)) / 1000
            owner = self.owners[name] = Owner(name, verb == "once", ttl)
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

    def await_result(self, owner: Owner, seconds: float) -> bool:
        """Returns whether the call has returned within this time."""
        return self._wait_for(lambda: bool(owner.result), seconds)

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

    def end(self) -> None:
        self.process.terminate()  # lets driver_run.py end its processes
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(self._timeout)
        super().end()

    def _read(self) -> None:
        super()._read()
        self.process.wait()
        with self._changed:
            self._changed.notify_all()

    def _await(self, owner: Owner, condition: Callable[[], bool]) -> None:
        if not self._wait_for(condition, self._timeout):
            raise AssertionError(f"the call of {owner.name} is stuck")

    def _wait_for(self, condition: Callable[[], bool], seconds: float) -> bool:
        def is_over() -> bool:
            status = self.process.returncode
            assert status is None, f"the driver has exited with {status}"
            return condition()

        with self._changed:
            return self._changed.wait_for(is_over, seconds)

    def _on_report(self, name: str, word: str = "") -> None:
        now = time.time()
        name, _, topic = name.partition("/")
        with self._changed:
            owner = self.owners[name]
            if topic == "tokens":
                owner.tokens = word.split(",") if word else []
            elif topic == "error":
                owner.error = unquote(word)
            elif topic == "details":
                owner.details = unquote(word)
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
