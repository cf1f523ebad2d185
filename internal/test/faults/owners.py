"""A client process of the faults test that uses the Python client.

Threads and coroutines acquire keys, and give up at random moments through a
timeout, a cancelled task or Ctrl-C. The history is written to stdout for
package lincheck. HOLDFAST_PROOF_CLIENT contains the same configuration as for
the Go client processes.
"""

import asyncio
import json
import os
import random
import signal
import ssl
import threading
import time

from holdfast_lock import Client, Error
from holdfast_lock._lease import Lease
from holdfast_lock._registry import service_of

WORK = json.loads(os.environ["HOLDFAST_PROOF_CLIENT"])
KEYS_LAST = 2_000_000_000  # ns; must match lincheck's keyRotation
TASKS = 6

# The client retries an unlock for 3 to 5 s before it gives up. So if it stops
# retrying within the time below, it must have received a response.
ANSWERED = 2_000_000_000  # ns

stopping = threading.Event()
writing = threading.Lock()
written = 0  # number of calls


def now():
    return time.clock_gettime_ns(time.CLOCK_MONOTONIC)


def write(op):
    """Writes a new call, or the response to a call that was written before."""
    global written
    with writing:
        if "id" not in op:
            op["id"] = written
            written += 1
        os.write(1, json.dumps(op).encode() + b"\n")


class Session:
    """One hold, as observed by the application."""

    def __init__(self, name, number, chance):
        self.name = name
        self.uid = f"{name}.{WORK['Generation']}.{number}"
        period, n = now() // KEYS_LAST, chance.randrange(3)
        self.key = f"{WORK['Name']}-given-up/{period}/{n}"
        self.mode = chance.choice(["exclusive", "exclusive", "shared"])
        # Short TTLs can expire during a fault; long ones expose leaked holds.
        self.exp = chance.choice([0.3, 0.3, 60])
        self.wait = chance.uniform(0.01, 2)
        self.work = chance.uniform(0, 0.3) + chance.choice([0, 1.5])
        self.patience = chance.uniform(0, 3)
        self.tokens = self.lease = self.service = None
        # The first and last times at which the hold was seen to be valid.
        self.first = self.last = 0
        self.call = self.op("lock", call=now(), wait=int(self.wait * 1000) + 1)
        write(self.call)

    def op(self, kind, **fields):
        asks = [{"key": self.key, "mode": self.mode}]
        return {
            "client": self.name,
            "kind": kind,
            "uid": self.uid,
            "outcome": "open",
            **({} if kind == "unlock" else {"asks": asks}),
            **fields,
        }

    def hold(self, locks):
        hold = locks.hold(
            self.key, mode=self.mode, exp=self.exp, wait=self.wait
        )

        def lease(service):
            self.service = service
            self.lease = Lease(self.uid, hold._request)
            service.lease(self.lease)
            service.keeper.start()
            return self.lease

        # Choose the uid now, so that it is recorded even if the request fails.
        hold._lease = lease
        return hold

    def is_told(self, held):
        """Records that the hold is still valid, or raises Lost."""
        # Read the clock before the check. If the process were paused after the
        # check, a later reading could fall after the end of the hold.
        at = now()
        held.check()
        if not self.first:
            self.tokens = [
                {"key": t.key, "version": t.version} for t in held.tokens
            ]
            self.first = at
        self.last = at

    def unlock_is_pending(self) -> bool:
        """Reports whether the keeper thread has taken over an interrupted
        unlock, and no server has responded to it yet."""
        return self.lease.given_up and (
            self.uid in self.service.leases
            or any(
                uid == self.uid and turn == 0
                for uid, turn, _ in list(self.service.keeper._sweeps)
            )
        )

    def end(self):
        """Writes the outcome to the history. The client must release an
        abandoned request, regardless of why it was abandoned."""
        if not self.tokens:
            write({**self.call, "return": now(), "gave_up": True})
            return
        held = {"held": self.tokens, "outcome": "done"}
        write({**self.call, **held, "return": self.first})
        held["return"] = self.last
        write(self.op("holding", call=self.first, **held))
        ended = False
        while held and not ended:
            ended = self.lease.unlocked and not self.unlock_is_pending()
            # Check the time even if the unlock has ended, because this process
            # may have been paused in the meantime.
            if now() >= self.last + ANSWERED:
                held = {}
            time.sleep(0.005)
        unlock = self.op("unlock", call=self.last + 1, tokens=self.tokens)
        write({**unlock, **held, "return": now()})


async def hold_in_task(session, locks):
    async with session.hold(locks) as held:
        end = time.monotonic() + session.work
        session.is_told(held)
        while time.monotonic() < end:
            await asyncio.sleep(0.005)
            session.is_told(held)


async def run_tasks(locks):
    async def work(number):
        chance = random.Random(f"{WORK['Seed']} {WORK['Generation']} {number}")
        count = 0
        while not stopping.is_set():
            count += 1
            session = Session(f"{WORK['Name']}-python-{number}", count, chance)
            try:
                async with asyncio.timeout(session.patience):
                    await hold_in_task(session, locks)
            except (Error, TimeoutError):
                pass
            await asyncio.to_thread(session.end)
            await asyncio.sleep(chance.uniform(0, 0.1))

    await asyncio.gather(*map(work, range(TASKS)))


class Interrupts:
    """Sends Ctrl-C to this process. Each session is interrupted at most
    once."""

    def __init__(self):
        self.allowed = False
        signal.signal(signal.SIGINT, self._interrupt)
        signal.signal(signal.SIGTERM, self._stop)

    def _interrupt(self, *_):
        if self.allowed:
            self.allowed = False
            raise KeyboardInterrupt

    def _stop(self, *_):
        self.allowed = False  # keep Ctrl-C from interrupting this handler
        stopping.set()

    def after(self, delay):
        timer = threading.Timer(delay, os.kill, [os.getpid(), signal.SIGINT])
        timer.daemon = True
        timer.start()


def run_interrupted(locks, interrupts):
    chance = random.Random(f"{WORK['Seed']} {WORK['Generation']}")
    count = 0
    while not stopping.is_set():
        count += 1
        session = Session(f"{WORK['Name']}-python-main", count, chance)
        interrupts.after(chance.choice([0.01, 1]) * session.patience)
        try:
            interrupts.allowed = True
            with session.hold(locks) as held:
                end = time.monotonic() + session.work
                session.is_told(held)
                while time.monotonic() < end:
                    time.sleep(0.005)
                    session.is_told(held)
        except (Error, KeyboardInterrupt):
            pass
        interrupts.allowed = False
        held = None  # an application would drop its reference, too
        session.end()


def refuse_streams(client):
    """Makes client use plain HTTP, as behind a proxy without WebSockets."""
    service = service_of(client._settings)
    for server in service.servers:
        service._plain[server] = float("inf")


def main():
    interrupts = Interrupts()
    tls = ssl.create_default_context(cafile=WORK["CA"]) if WORK["CA"] else None
    access = {"token": WORK["Token"] or None, "tls": tls}
    stream = Client(WORK["Servers"], **access)
    # Clients with the same settings share their connections.
    plain = Client(WORK["Servers"], patience=29, **access)
    refuse_streams(plain)
    tasks = threading.Thread(target=asyncio.run, args=[run_tasks(stream)])
    tasks.start()
    run_interrupted(plain, interrupts)
    tasks.join()


if __name__ == "__main__":
    main()
