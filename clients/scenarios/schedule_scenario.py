"""Executes the steps of a scenario in schedules.txt.

These scenarios set the server's clock, so they need the binary that
internal/test/faults/clockserver builds, in $HOLDFAST_TEST_CLOCK_SERVER. The
first line is `clock TIME`, optionally followed by one of these words:

    skewed          adds a second node, whose clock is two minutes ahead, and
                    sends each schedule's requests to the two nodes in turn
    guarded         gives the drivers an access token that may lock and check
                    report/, and only lock export/

All times are in UTC. A driver needs one more command:

    NAME schedule JOB CRON [exp=MS] [late=MS] [catchup=MS]
                    starts a schedule; CRON has plus signs instead of spaces.
                    Each run reports NAME works:KEY@TIME, with the key of its
                    lock token, and NAME interrupted if it is cancelled. The
                    end is reported as NAME stopped, or as an error code.

`give-up` stops the schedule. `finish`, `fail` and `finish-late` end a run as
they end a job of `once`, but report nothing. The owner `run` is `holdfast run
--schedule`. The runner executes these steps, besides some of run.py's:

    NAME works TIME waits for the run of the job `report` at that time
    one NAME… works TIME
                    waits for one of these owners, who is then called `one`
    clock TIME      sets the first node's clock
    idle N          waits until N schedules have looked for a run several
                    times, which shows that none of them has started one
    standby N       waits until N owners wait for the job
    job HEALTH      waits until the job is ok, failed or late
    done TIME       waits until the run of that time has succeeded
    due TIME        waits until the next success is due at that time
    cli ARGUMENT…   runs the CLI, which must succeed
    logged TEXT…    waits until a driver has logged the text
    timers real     lets the schedules sleep for as long as the server says
    requests N      checks that at most N requests have followed `timers real`
    relay down      starts an outage at both of the driver's URLs
    relay up        ends the outage
    peer kill       kills the peer's process
"""

import json
import os
import subprocess
import tempfile
import time
from collections import Counter
from datetime import datetime
from pathlib import Path
from typing import Any

from holdfast_lock import Client
from owners import Command, Driver
from result import Result
from scenario import Scenario
from schedule_relay import Relay
from tests.harness import BINARY, Server, reserve

# The variable that names the file with a clock's offset in seconds.
OFFSET = "HOLDFAST_PROOF_WALL_CLOCK"
SKEW = 120

# Taking a turn at a run needs two requests, so more of them show that a
# schedule has moved on. One more may have started before the step.
IDLE_REQUESTS = 5


class ScheduledCommand(Command):
    """A `holdfast run --schedule` process."""

    def __init__(
        self, url: str, job: str, cron: str, env: dict[str, str]
    ) -> None:
        script = (
            'time=$(date -u -d "$HOLDFAST_SCHEDULED_TIME" +%FT%R); '
            f'echo "run works:{job}/running@$time"; read status; exit $status'
        )
        binary = os.environ["HOLDFAST_TEST_CLOCK_SERVER"]
        options = ["-q", "-k", job, "--schedule", cron.replace("+", " ")]
        command = [binary, "run", *options, "--", "sh", "-c", script]
        Driver.__init__(self, command, url, env=env)


class ScheduleScenario(Scenario):
    """One run of a scenario, with its own nodes, relays and processes."""

    def __init__(
        self, command: list[str], peer: list[str], lines: list[str]
    ) -> None:
        _, start, *options = lines[0].split()
        self.lines, self.peer = lines, peer
        self.files = tempfile.TemporaryDirectory()
        self.directory = Path(self.files.name)
        self.offsets = [self.directory / "offset", self.directory / "ahead"]
        self.write_offsets(start)
        self.token, self.env = "", {}
        self.nodes = self.start_nodes(options)
        self.server = self.nodes[0]
        self.locks = Client(self.server.url, token=self.token or None)
        ports = [node.port for node in self.nodes]
        self.relays = [Relay(ports), Relay(ports)]
        self.proxy = self.relays[0]
        self.log = (self.directory / "log").open("a")
        self.connections = [self.relays[1], self.log]
        self.driver = self.start_driver(command)
        self.others = {}
        self.one = ""
        self.requests_before = 0

    def start_nodes(self, options: list[str]) -> list[Server]:
        def start(number: int, *arguments: str) -> Server:
            binary = os.environ["HOLDFAST_TEST_CLOCK_SERVER"]
            env = {OFFSET: str(self.offsets[number])}
            return Server(*arguments, binary=binary, env=env)

        def as_node(name: str) -> list[str]:
            port = reserve(("127.0.0.1", 0)).getsockname()[1]
            return ["--node-id", name, "--peer-addr", f"127.0.0.1:{port}"]

        if "guarded" in options:
            self.token = self.new_token("ops", "=lock,check,list")
            grants = "report/=lock,check", "export/=lock"
            self.env = {"HOLDFAST_TOKEN": self.new_token("jobs", *grants)}
            return [start(0, "-N", "--auth-file", f"{self.directory}/auth")]
        if "skewed" not in options:
            return [start(0, "-N")]
        first = start(0, *as_node("a"))
        return [first, start(1, *as_node("b"), "--join", first.url)]

    def new_token(self, name: str, *grants: str) -> str:
        flags = [f"--grant={grant}" for grant in grants]
        command = [BINARY, "token", "new", "--auth-file=auth", *flags, name]
        return subprocess.run(
            command, cwd=self.directory, capture_output=True, text=True,
            check=True,
        ).stdout.strip()

    def start_driver(self, command: list[str]) -> Driver:
        urls = ",".join(relay.url for relay in self.relays)
        return Driver(command, urls, env=self.env, log=self.log)

    def run(self) -> Result:
        try:
            result = super().run()
            if result.failure:
                log = (self.directory / "log").read_text()
                return Result(f"{result.failure}\n{log}", result.unsupported)
            return result
        finally:
            for node in self.nodes[1:]:
                node.remove()
            self.files.cleanup()

    def step(self, subject: str, verb: str = "", *arguments: str) -> None:
        if subject == "one" and "works" not in arguments:
            subject = self.one
        if (subject, verb) == ("run", "schedule"):
            env = {OFFSET: str(self.offsets[0])}
            url = self.server.url
            self.others["run"] = ScheduledCommand(url, *arguments, env)
        elif (subject, verb) == ("peer", "kill"):
            self.others["peer"].process.kill()
        elif verb == "schedule":
            line = " ".join([subject, verb, *arguments])
            self.process_of(subject).write(line)
        elif verb == "works":
            word = f"works:report/running@{arguments[0]}"
            self.process_of(subject).expect(subject, word)
        else:
            super().step(subject, verb, *arguments)

    def process_of(self, subject: str) -> Driver:
        if subject == "peer" and subject not in self.others:
            self.others[subject] = self.start_driver(self.peer)
        return super().process_of(subject)

    def do_one(self, *words: str) -> None:
        *names, verb, when = words

        def reporting() -> list[str]:
            return [n for n in names if self.process_of(n).of(n).qsize()]

        self.wait_until(lambda: bool(reporting()))
        self.one = reporting()[0]
        self.step(self.one, verb, when)

    def write_offsets(self, when: str) -> float:
        """Sets the clocks to at most a second after `when`, and returns it."""
        goal = datetime.fromisoformat(when + "Z").timestamp()
        offset = int(goal) - int(time.time())
        for number, file in enumerate(self.offsets):
            new = file.with_suffix(".new")
            new.write_text(str(offset + number * SKEW))
            new.replace(file)
        return goal

    def do_clock(self, when: str, *_: str) -> None:
        goal = self.write_offsets(when)

        def is_set() -> bool:
            now = self.get("/jobs").get("now", "1970-01-01")
            return 0 <= datetime.fromisoformat(now).timestamp() - goal < 60

        self.wait_until(is_set)
        for node in self.nodes[1:]:
            Client(node.url).check("report")  # waits until it has joined

    def get(self, path: str) -> dict[str, Any]:
        connection = self.request("GET", path)
        body = json.load(connection.getresponse())
        connection.close()
        return body

    def request(self, method: str, path: str, body: object = None) -> Any:
        headers = {"Authorization": f"Bearer {self.token}"}
        return super().request(method, path, body, headers)

    def asked(self) -> Counter[str]:
        return sum((relay.asked.copy() for relay in self.relays), Counter())

    def do_idle(self, count: str) -> None:
        before = self.asked()

        def reached() -> bool:
            more = (self.asked() - before).values()
            return sum(n >= IDLE_REQUESTS for n in more) >= int(count)

        self.wait_until(reached)

    def do_standby(self, count: str) -> None:
        """A standby either waits in the queue, or polls."""
        before = self.count_requests("check", "ok")

        def reached() -> bool:
            time.sleep(0.1)  # reading the metrics takes much CPU time
            waiters = len(self.locks.get("report/running").waiters)
            assert waiters <= int(count), f"{waiters} runs have piled up"
            checks = self.count_requests("check", "ok") - before
            return waiters == int(count) or checks > 2 * int(count)

        self.wait_until(reached)

    def job(self) -> dict[str, Any]:
        jobs = self.get("/jobs?prefix=report/")["jobs"]
        return jobs[0] if jobs else {}

    def do_job(self, health: str) -> None:
        self.wait_until(lambda: self.job().get("health") == health)
        status = self.cli("jobs", "--check").returncode
        assert (status == 0) == (health == "ok"), f"--check exits {status}"

    def do_done(self, when: str) -> None:
        self.wait_until(lambda: self.locks.check(f"report/{when}Z/done"))

    def do_due(self, when: str) -> None:
        self.wait_until(lambda: self.job().get("due", "").startswith(when))

    def cli(self, *arguments: str) -> "subprocess.CompletedProcess[bytes]":
        command = [BINARY, *arguments, "--server", self.server.url]
        return subprocess.run(command, capture_output=True)

    def do_cli(self, *arguments: str) -> None:
        self.cli(*arguments).check_returncode()

    def do_logged(self, *words: str) -> None:
        log = self.directory / "log"
        self.wait_until(lambda: " ".join(words) in log.read_text())

    def do_timers(self, _: str) -> None:
        self.requests_before = self.asked().total()
        for relay in self.relays:
            relay.shortens = False

    def do_requests(self, limit: str) -> None:
        count = self.asked().total() - self.requests_before
        assert count <= int(limit), f"there were {count} requests"

    def do_relay(self, verb: str) -> None:
        for relay in self.relays:
            if verb == "down":
                relay.go_down()
            else:
                relay.is_down = False
