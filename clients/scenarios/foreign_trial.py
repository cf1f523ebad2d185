"""Tests one client with one row of foreign.py."""

import contextlib
import itertools
import re
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

import sweep_rules
from foreign_gateway import Gateway, Upstream
from foreign_rows import TOKEN, Handshake, Row
from owners import TIMEOUT
from sweep_lag import LagMeter
from sweep_owners import Owner, Program
from sweep_servers import RIVAL, Deployment
from tests.harness import eventually

# How long a brief failure lasts after its first response, in seconds.
_BRIEF = 1.5

# The patience of a call that must give up, and of one that must not, in ms.
# The second exceeds TIMEOUT, so a call that waits for it counts as stuck.
_SHORT, _LONG = 1_000, 300_000

# The TTL of the lock whose renewals fail, in seconds. If the machine is so
# slow that the lock ends before its work starts, or if a stall may have
# delayed the report of the loss, the next TTL is tried.
_TTLS = 3, 10, 30

# The option for the other locks, which need no renewal during a trial.
_LONG_TTL = f"exp={_LONG}"

# How often a call that must give up is made while the machine keeps stalling.
_ATTEMPTS = 5

# How the drivers report an error that is not one of the library's own.
_CRASHES = "crashed", "gave-up", "status-2"

# What a crash in a background thread or task leaves in the log.
_CRASH_LOG = re.compile(
    "^panic: |^Exception in thread|^Exception ignored|^unexpected error|"
    "was never retrieved",
    re.MULTILINE,
)

_keys = (f"invoice-{number:04}" for number in itertools.count())


class Setup(NamedTuple):
    """What all trials share."""

    drivers: dict[str, list[str]]  # the command for each client
    env: dict[str, str]  # of the drivers
    deployment: Deployment
    upstream: Upstream
    meter: LagMeter


class Violation(Exception):
    """The client has broken a rule."""


def run_trial(row: Row, client: str, setup: Setup) -> list[str]:
    """Returns the violations, followed by the driver's log if it has any."""
    # A local variable may hold the response, which no client can prevent.
    show_locals = "" if row.quotes_token else "1"
    env = {**setup.env, "HOLDFAST_TOKEN": TOKEN, "SHOW_LOCALS": show_locals}
    command, url = setup.drivers[client], setup.deployment.servers[0].url
    with contextlib.ExitStack() as stack:
        log = stack.enter_context(tempfile.NamedTemporaryFile("a"))
        gateways = stack.enter_context(contextlib.ExitStack())
        program = Program(command, url, env, log, TIMEOUT)
        stack.callback(program.end)
        trial = Trial(row, setup, program, log.name, gateways)
        violations = trial.run()
        if violations:
            violations += [f"log: {t}" for t in trial.log().splitlines()[:20]]
        return violations


class Trial:
    """One driver process. Its checks run side by side, each with its own
    gateway, key and instance of the client."""

    def __init__(
        self, row: Row, setup: Setup, program: Program, log_path: str,
        gateways: contextlib.ExitStack,
    ) -> None:
        self.row, self.setup, self.program = row, setup, program
        self.log_path, self.gateways = log_path, gateways
        self.prefix = next(_keys)

    def run(self) -> list[str]:
        checks = [self.new_lock, self.new_job, self.renewal, self.success]
        if self.row.is_temporary:
            checks += [self.waiter, self.standby]
            # A new client cannot tell a TLS error from wrong settings.
            if not isinstance(self.row.response, Handshake):
                checks.append(self.newcomer)
        with ThreadPoolExecutor(len(checks)) as pool:
            results = list(pool.map(self.attempt, checks))
        if (status := self.program.process.poll()) is not None:
            return [f"crash: the process has exited with status {status}"]
        return [*filter(None, results), *self.check_output()]

    def attempt(self, check: Callable[[str, Gateway], None]) -> str:
        gateway = self.new_gateway()
        try:
            check(check.__name__, gateway)
        except (Violation, AssertionError, BrokenPipeError) as error:
            return f"{check.__name__}: {error}"
        return ""

    def new_gateway(self) -> Gateway:
        gateway = Gateway(self.setup.upstream, self.row.response)
        self.gateways.callback(gateway.close)
        return gateway

    def new_lock(self, name: str, gateway: Gateway) -> None:
        """A new client takes no foreign response for a grant."""
        self.meet_failure(name, gateway, "hold")

    def new_job(self, name: str, gateway: Gateway) -> None:
        """A new client neither runs nor skips a job without the server."""
        self.meet_failure(name, gateway, "once", str(_LONG))

    def renewal(self, name: str, gateway: Gateway) -> None:
        """If its renewals no longer reach the server, the program is told
        before its lock expires."""
        for ttl in _TTLS:
            began, words = time.time(), ("hold", f"exp={ttl}000")
            owner = self.call(f"{name}-{ttl}", gateway, _LONG, *words)
            if not self.program.await_grant(owner):
                continue
            violations = self.fail_renewals(gateway, owner)
            if not violations:
                return
            has_stalled = self.setup.meter.lag(began, owner.relied_until) > 0
            if not has_stalled or ttl == _TTLS[-1]:
                raise Violation("; ".join(violations))
            gateway = self.new_gateway()
        self.expect_grant(owner)

    def success(self, name: str, gateway: Gateway) -> None:
        """A job's success is recorded, or the program learns that it is not.
        """
        owner = self.call(name, gateway, _LONG, "once", str(_LONG), _LONG_TTL)
        self.expect_grant(owner)
        gateway.fail()
        self.program.stop(owner)
        self.recover_soon(gateway, owner)
        self.program.finish(owner)
        if self.state(f"{name}/done")["holders"] and owner.result == "did":
            return
        # No other job of this trial can succeed while its gateway fails.
        has_warned = re.search("run (it )?again|repeat", self.log())
        if owner.result != "did" and not self.row.is_temporary:
            self.expect_cause(owner)
        elif self.row.is_temporary or not has_warned:
            raise Violation(f"no success is recorded: {_describe(owner)}")

    def waiter(self, name: str, gateway: Gateway) -> None:
        """A waiting call outlasts a brief failure."""
        self.wait_through_failure(name, gateway, "hold")

    def standby(self, name: str, gateway: Gateway) -> None:
        """A candidate that has never led outlasts a brief failure."""
        self.wait_through_failure(name, gateway, "lead")

    def newcomer(self, name: str, gateway: Gateway) -> None:
        """A call that starts during a brief failure outlasts it."""
        gateway.fail()
        owner = self.call(name, gateway, _LONG, "hold", _LONG_TTL)
        self.recover_soon(gateway, owner)
        self.expect_grant(owner)

    def meet_failure(self, name: str, gateway: Gateway, *call: str) -> None:
        gateway.fail()
        patience = _LONG if self.row.is_permanent else _SHORT
        words = *call, _LONG_TTL, "wait=0"
        # After a stall of the machine, a timeout is the true cause.
        for attempt in range(_ATTEMPTS):
            began = time.time()
            owner = self.call(f"{name}-{attempt}", gateway, patience, *words)
            if self.program.await_grant(owner):
                self.expect_grant(owner)  # over the transport that works
                return
            if owner.result != "unavailable" or self.names_cause(owner):
                break
            if not self.setup.meter.lag(began, time.time()):
                break
        self.expect_cause(owner)

    def fail_renewals(self, gateway: Gateway, owner: Owner) -> list[str]:
        """Returns the violations that a stall of the machine could explain,
        and raises the others."""
        gateway.fail()
        self.program.await_result(owner, 2 * owner.ttl)
        if not owner.result and self.is_held(owner):
            return []  # the client has switched to the transport that works
        if not self.program.await_result(owner, TIMEOUT):
            raise Violation("the lock has expired, but the work continues")
        if owner.result not in ("lost", "unlocked"):
            raise Violation(f"expected a loss, got {_describe(owner)}")
        history = self.setup.deployment.history(f"{self.prefix}/{owner.name}")
        if missing := list(sweep_rules.unrecorded(owner, history)):
            raise Violation("; ".join(missing))
        return list(sweep_rules.early_ends(owner, history))

    def wait_through_failure(
        self, name: str, gateway: Gateway, verb: str
    ) -> None:
        server, key = self.setup.deployment, f"{self.prefix}/{name}"
        tokens = server.call("/lock", uid=RIVAL, keys=key, exp=_LONG)["tokens"]
        owner = self.call(name, gateway, _LONG, verb, _LONG_TTL)
        eventually(
            lambda: owner.result or self.state(name)["waiters"], TIMEOUT, 0.25
        )
        gateway.fail()
        self.recover_soon(gateway, owner)
        server.call("/unlock", uid=RIVAL, tokens=tokens)
        self.expect_grant(owner)

    def call(
        self, name: str, gateway: Gateway, patience: int, verb: str,
        *words: str,
    ) -> Owner:
        key, client = f"{self.prefix}/{name}", (gateway.url, patience)
        return self.program.call(name, verb, key, *words, client=client)

    def recover_soon(self, gateway: Gateway, owner: Owner) -> None:
        def is_noticed() -> bool:
            return gateway.has_responded.is_set() or bool(owner.result)

        eventually(is_noticed, TIMEOUT, 0.1)
        time.sleep(_BRIEF)
        gateway.recover()

    def expect_grant(self, owner: Owner) -> None:
        if not self.program.await_grant(owner):
            raise Violation(f"expected a grant, got {_describe(owner)}")
        if not self.is_held(owner):
            raise Violation(f"the server has not granted {owner.tokens}")

    def expect_cause(self, owner: Owner) -> None:
        if owner.result in ("did", "done"):
            raise Violation(f"the job counts as {owner.result!r}")
        if owner.result in _CRASHES:
            raise Violation(f"crash: {_describe(owner)}")
        if not self.names_cause(owner):
            raise Violation(
                f"expected the cause {self.row.cause!r}, "
                f"got {_describe(owner)}"
            )

    def names_cause(self, owner: Owner) -> bool:
        return bool(re.search(self.row.cause, owner.error, re.IGNORECASE))

    def check_output(self) -> Iterator[str]:
        texts = {"the log": self.log()}
        for owner in self.program.owners.values():
            texts[f"the error of {owner.name}"] = owner.error + owner.details
        for place, text in texts.items():
            if lines := [line for line in text.split("\n") if TOKEN in line]:
                yield f"{place} contains the access token: {lines[0][:300]}"
        if _CRASH_LOG.search(self.log()):
            yield "crash: the log has an unhandled error"

    def state(self, name: str) -> Any:
        """Returns the holders and waiters of a check's key at the server."""
        page = self.setup.deployment.call(f"/locks?key={self.prefix}/{name}")
        return (page["locks"] or [{"holders": [], "waiters": []}])[0]

    def is_held(self, owner: Owner) -> bool:
        tokens = [
            f"{self.prefix}/{owner.name}@{holder['version']}"
            for holder in self.state(owner.name)["holders"]
        ]
        return bool(tokens) and tokens == owner.tokens

    def log(self) -> str:
        with open(self.log_path, errors="replace") as file:
            return file.read()


def _describe(owner: Owner) -> str:
    return f"{owner.result!r} with the message {owner.error[:400]!r}"
