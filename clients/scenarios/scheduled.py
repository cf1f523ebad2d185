"""The command `schedule` of driver.py; schedule_scenario.py describes it."""

import asyncio
import queue
import sys
import threading
from datetime import UTC, datetime

from holdfast_lock import AsyncClient, Client, Error, Held, Lost


def say(name: str, word: str) -> None:
    sys.stdout.write(f"{name} {word}\n")  # one write, because of threads
    sys.stdout.flush()


def announce(name: str, held: Held, time: datetime) -> None:
    key, utc = held.tokens[0].key, time.astimezone(UTC)
    say(name, f"works:{key}@{utc:%Y-%m-%dT%H:%M}")


def options_of(**given: str) -> dict[str, float]:
    names = {"exp": "exp", "late": "late_after", "catchup": "catch_up"}
    return {names[name]: int(ms) / 1000 for name, ms in given.items()}


class InTask:
    """A schedule of AsyncClient."""

    def __init__(self, name: str, job: str, cron: str, **options: str) -> None:
        self.name = name
        self.commands: asyncio.Queue[str] = asyncio.Queue()
        running = self.run(job, cron.replace("+", " "), options_of(**options))
        self.task = asyncio.create_task(running)

    async def run(self, job: str, cron: str, more: dict[str, float]) -> None:
        try:
            await AsyncClient().schedule(job, cron, self.work, **more)
        except asyncio.CancelledError:
            say(self.name, "stopped")
        except Error as error:
            say(self.name, error.code)

    async def work(self, held: Held, time: datetime) -> None:
        announce(self.name, held, time)
        try:
            command = await self.commands.get()
        except asyncio.CancelledError:
            say(self.name, "interrupted")
            raise
        if command == "fail":
            raise RuntimeError("the job has failed")
        if command == "finish-late":
            self.task.cancel()  # takes effect at the next await

    def do(self, verb: str) -> None:
        if verb == "give-up":
            self.task.cancel()
        else:
            self.commands.put_nowait(verb)


class InThread:
    """A schedule of Client."""

    def __init__(self, name: str, job: str, cron: str, **options: str) -> None:
        self.name = name
        self.commands: queue.Queue[str] = queue.Queue()
        cron, more = cron.replace("+", " "), options_of(**options)
        try:
            self.job = Client().schedule(job, cron, self.work, **more)
        except Error as error:
            say(name, error.code)
        else:
            threading.Thread(target=self.report_end, daemon=True).start()

    def report_end(self) -> None:
        try:
            self.job.wait()
            say(self.name, "stopped")
        except Error as error:
            say(self.name, error.code)

    def work(self, held: Held, time: datetime) -> None:
        announce(self.name, held, time)
        while self.commands.empty():
            if held.lost.wait(0.02):
                say(self.name, "interrupted")
                raise Lost("the run was interrupted")
        command = self.commands.get()
        if command == "fail":
            raise RuntimeError("the job has failed")
        if command == "finish-late":
            self.job.stop()

    def do(self, verb: str) -> None:
        if verb == "give-up":
            self.job.stop()
        else:
            self.commands.put(verb)
