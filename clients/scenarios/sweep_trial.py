"""Runs one cell of sweep.py."""

import contextlib
import itertools
import math
import tempfile
import time
import traceback
from dataclasses import dataclass, field
from typing import IO, Any

import sweep_rules
from sweep_cells import SERVER_FAULTS, Cell
from sweep_lag import LagMeter
from sweep_owners import Owner, Program
from sweep_relay import Outage
from sweep_servers import RIVAL, Deployment, PastHold

# How long a program works after both its grant and the outage, in seconds. The
# cleanups of earlier attempts end within this time.
_WORK_TIME = 15

_OUTER_TTL = 30
_WAIT_OPTIONS = {"zero": ["wait=0"], "finite": ["wait=2000"], "endless": []}

# The checker's own locks and a job's done marker outlast every cell.
_LONG_MS = 600_000

# The traffic that starts the outage at each moment.
_EVENTS = {
    "connection": "connection",
    "request": "call",
    "response": "response",
    "renewal": "call",
    "unlock": "call",
}

_keys = (f"cell-{number:06}" for number in itertools.count())


@dataclass
class Setup:
    """What all cells share."""

    drivers: dict[str, list[str]]  # the command for each client
    env: dict[str, str]  # of the drivers
    deployments: dict[str, Deployment]  # for the cells with network faults
    redis_port: int
    meter: LagMeter


@dataclass
class Outcome:
    violations: list[str] = field(default_factory=list)
    notes: set[str] = field(default_factory=set)  # sweep.py describes them
    details: list[str] = field(default_factory=list)  # to explain a violation
    # The period in which a stall of the checker distorts the result.
    began: float = 0
    ended: float = math.inf


def run_cell(cell: Cell, setup: Setup) -> Outcome:
    outcome = Outcome(began=time.time())
    with tempfile.TemporaryFile("a+") as log:
        try:
            with contextlib.ExitStack() as stack:
                Trial(cell, setup, stack, log, outcome).run()
        except Exception:
            outcome.violations.append(traceback.format_exc())
        log.seek(0)
        outcome.details += log.read().splitlines()
    return outcome


class Trial:
    """One run of a cell, with its own key, relays and driver process."""

    def __init__(
        self, cell: Cell, setup: Setup, stack: contextlib.ExitStack,
        log: IO[str], outcome: Outcome,
    ) -> None:
        self.cell, self.setup, self.outcome = cell, setup, outcome
        self.stack, self.log = stack, log
        self.key = next(_keys)
        self.programs: list[Program] = []
        self.rival_tokens: list[Any] = []  # of the checker's own lock
        self.history: dict[str, PastHold] = {}
        if cell.fault in SERVER_FAULTS:
            own = Deployment(cell.deployment, setup.redis_port)
            self.deployment = stack.enter_context(own)
        else:
            self.deployment = setup.deployments[cell.deployment]
        self.outage = Outage(cell, self.deployment.servers)
        stack.callback(self.outage.close)
        stack.callback(self.describe)
        urls = [relay.url for relay in self.outage.relays]
        if cell.scope == "last":
            urls.reverse()
        self.program = self.start_program(cell.client, urls)

    def start_program(self, client: str, urls: list[str]) -> Program:
        command = self.setup.drivers[client]
        program = Program(command, ",".join(urls), self.setup.env, self.log)
        self.stack.callback(program.end)
        self.programs.append(program)
        return program

    @property
    def owners(self) -> list[Owner]:
        return [o for p in self.programs for o in p.owners.values()]

    def run(self) -> None:
        self.take_rival_lock()
        self.arm("connection")
        if self.prepare():
            self.make_calls()
        self.outage.wait_until_over()
        self.program.let_work(_WORK_TIME)
        for program in self.programs:
            for owner in reversed(program.owners.values()):
                program.finish(owner)
        self.outcome.ended = time.time()
        self.check()

    def arm(self, *moments: str) -> None:
        if self.cell.moment in moments:
            self.outage.arm(_EVENTS[self.cell.moment])

    def take_rival_lock(self) -> None:
        request = {
            "queued": {"keys": self.key},
            "shared": {"keys": self.key, "mode": "shared", "limit": 2},
            "slot": {"keys": f"{self.key}/0"},
            "abandoned": {"keys": f"{self.key}-busy"},
        }.get(self.cell.call)
        if request:
            self.rival_tokens = self.deployment.call(
                "/lock", uid=RIVAL, exp=_LONG_MS, **request
            )["tokens"]

    def prepare(self) -> bool:
        """Connects the client, and acquires the outer lock of a nested call.
        Returns False if the outage has prevented that."""
        if self.cell.moment != "connection":
            warm_up = self.program.call("warm-up", "hold", f"{self.key}-warm")
            self.program.finish(warm_up)
        if self.cell.call != "nested":
            return True
        key = f"{self.key}-outer"
        outer = self.program.call("outer", "hold", key, f"exp={_OUTER_TTL}000")
        if not self.program.await_grant(outer):
            return False
        if self.cell.moment == "renewal":
            # Let the outer lock be the first that is renewed. Python's first
            # renewal comes early, so ask the server for the time after that.
            time.sleep(3)
            (lock,) = self.deployment.call(f"/locks?key={key}")["locks"]
            time.sleep(max(0, lock["holders"][0]["due"] / 1000 - 0.7))
        return True

    def call(self, name: str, suffix: str = "") -> Owner:
        verb, *words = {
            "nested": ["hold", "within=outer"],
            "shared": ["hold", "mode=shared", "limit=2"],
            "once": ["once", str(_LONG_MS)],
            "slot": ["hold", "slots=2"],
        }.get(self.cell.call, ["hold"])
        words += [f"exp={self.cell.ttl}000", *_WAIT_OPTIONS[self.cell.wait]]
        return self.program.call(name, verb, self.key + suffix, *words)

    def make_calls(self) -> None:
        """Returns once the outage has started, and no call is waiting."""
        cell, program = self.cell, self.program
        self.arm("request", "response")
        if cell.call == "abandoned":
            self.call("waiter", "-busy")
        first = self.call("first")
        if cell.call == "queued":
            self.let_rival_leave()
        if cell.moment in ("renewal", "unlock") and program.await_grant(first):
            self.arm("renewal", "unlock")
        if cell.moment == "unlock" and first.is_granted:
            program.stop(first)
        elif cell.call == "once" and program.await_grant(first):
            urls = [server.url for server in self.deployment.servers]
            machine = self.start_program("run", urls)
            machine.call("other-machine", "once", self.key, str(_LONG_MS))
        self.outage.started.wait(cell.ttl + 5)
        if cell.call in ("cancelled", "abandoned"):
            time.sleep(cell.length / 2)
            program.give_up(program.owners.get("waiter", first))
        # The first call's late messages must not end the lock of the second.
        if cell.call == "cancelled" or cell.moment == "unlock":
            program.await_grant(self.call("second"))
        program.await_grant(first)

    def let_rival_leave(self) -> None:
        """Frees the key while the call waits: during the outage, unless that
        starts only with the grant or later."""
        if self.cell.moment in ("connection", "request"):
            self.outage.started.wait(10)
            time.sleep(self.cell.length / 4)
        else:
            time.sleep(0.5)
        self.deployment.call("/unlock", uid=RIVAL, tokens=self.rival_tokens)

    def check(self) -> None:
        violations = self.outcome.violations
        violations += sweep_rules.leftovers(
            self.deployment, self.key, self.cell.fault == "blackhole"
        )
        self.history = self.deployment.history(self.key)
        violations += sweep_rules.overlaps(self.owners)
        # If the checker has stalled, the client and the servers may have
        # stalled for longer, so no rule may demand that they were fast.
        outcome, outage = self.outcome, self.outage.duration
        has_stalled = self.setup.meter.lag(outcome.began, outcome.ended) > 0
        for owner in self.owners:
            violations += sweep_rules.early_ends(owner, self.history)
            if not has_stalled:
                violations += sweep_rules.needless_losses(owner, outage)
                violations += sweep_rules.short_margins(owner, self.history)
            if self.cell.deployment != "redis":
                violations += sweep_rules.unrecorded(owner, self.history)
        self.take_notes()

    def take_notes(self) -> None:
        notes, history = self.outcome.notes, self.history
        if not self.outage.started.is_set():
            notes.add("missed")
        lost: set[str] = set()
        for owner in self.owners:
            if owner.told < owner.stopped:
                notes.add("lost")
                lost.update(owner.tokens)
            if any(sweep_rules.unrecorded(owner, history)):
                notes.add("unknown")
        for token in history.keys() - lost:
            is_marker = sweep_rules.is_done_marker(token.rpartition("@")[0])
            if history[token].end in ("", "expired") and not is_marker:
                notes.add("orphan")

    def describe(self) -> None:
        """Records a timeline, in seconds since the start of the outage."""
        started = self.outage.started.is_set()
        zero = self.outage.start if started else self.outcome.began
        for o in self.owners:
            self.outcome.details.append(
                f"{o.name} {o.tokens}: began {o.began - zero:.2f}, "
                f"told {o.told - zero:.2f}, stopped {o.stopped - zero:.2f}, "
                f"result {o.result!r}"
            )
        for token, (end, until) in sorted(self.history.items()):
            state = f"{end} at {until - zero:.2f}" if end else "still held"
            self.outcome.details.append(f"{token}: {state}")
