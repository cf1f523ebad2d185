"""Executes the steps of one scenario; run.py describes them."""

import json
import os
import re
import resource
import select
import signal
import socket
import sqlite3
import ssl
import subprocess
import time
from collections.abc import Callable
from http.client import HTTPConnection

import network
from balancer import Balancer
from holdfast_lock import Client
from nodes import Nodes
from owners import TIMEOUT, Command, Driver
from result import Result
from tests.harness import BINARY, Proxy, Server, eventually

# The commands that are forwarded to a driver.
COMMANDS = {
    "hold",
    "give-up",
    "check",
    "unlock",
    "block",
    "suspend",
    "lock",
    "upgrade",
    "once",
    "finish",
    "finish-late",
    "fail",
    "book",
    "text",
}

# Server flags for each setup. ONE_STREAM allows a single stream, which the
# runner's own client takes. The driver then has to use plain HTTP.
DISK = ["--data-dir", "data"]
ONE_STREAM = ["--max-streams-per-address", "1"]
BUSY = ["--max-under-way", "4", "--keep-places", "1ms"]
# A server that listens only on loopback rejects other host names.
ANY_NAME = ["-H", "0.0.0.0", "--insecure"]
SETUPS = {
    "disk": DISK,
    "tls": DISK,
    "balanced": ["-N"],
    "distant": ["-N"],
    "http": ["-N", *ONE_STREAM],
    "busy": [*DISK, *ONE_STREAM, *BUSY],
    "named": ["-N", *ANY_NAME],
    "nodes": ["-N", *ANY_NAME],
}

# The delay of each response in the `distant` setup, in ms.
DISTANCE = 50

# The response of a node that is starting.
STARTING = (
    b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 58\r\n"
    b"Retry-After: 1\r\nConnection: close\r\n\r\n"
    b'{"error":"unavailable","message":"the server is starting"}'
)

# How a library and `holdfast run` record a failure at the time limit.
TIME_LIMIT_NOTES = "failed with error TimeLimit", "failed with status 124"

SEATS = """
CREATE TABLE IF NOT EXISTS holdfast_fence (
    key text PRIMARY KEY, version bigint NOT NULL
);
CREATE TABLE IF NOT EXISTS seat (id bigint PRIMARY KEY, who text NOT NULL);
INSERT INTO seat VALUES (1, '') ON CONFLICT DO NOTHING;
"""


class Scenario:
    """One run of a scenario, with its own server, proxy and processes."""

    def __init__(self, command, peer, lines):
        self.lines = lines
        setup, *options = lines[0].split()
        self.server = Server(*SETUPS.get(setup, ["-N"]))
        self.proxy = Proxy(self.server.port)
        self.locks = Client(self.server.url)
        self.seats = os.path.join(self.server.directory, "seats.db")
        self.connections = []  # kept open until the scenario ends
        if setup in ("http", "busy"):
            self.request("GET", "/events").getresponse()
        env = self.prepare_tls() if setup == "tls" else {}
        self.run_env = {}  # overrides the settings of `holdfast run`
        if setup == "named":
            env = self.run_env = self.prepare_name(*options)
        if setup == "nodes":
            self.nodes = Nodes(self.server.port)
            self.locks = Client(f"http://127.0.0.1:{self.server.port}")
            env = {"HOLDFAST_SERVER": self.nodes.url}
        if setup == "balanced":
            self.balancer = Balancer(self.server.port, int(options[0]))
            self.connections.append(self.balancer)
            env = {"HOLDFAST_SERVER": self.balancer.url}
        if setup == "distant":
            env = self.prepare_distance(*options)
        self.driver = Driver(command, self.proxy.url, self.seats, env)
        self.peer = peer
        self.others = {}  # single-owner processes, by owner name
        self.keys = {}
        self.renewals_before_suspend = 0

    def request(self, method, path, body=None, headers=()):
        """Sends a request, and returns its connection."""
        connection = HTTPConnection("127.0.0.1", self.server.port, TIMEOUT)
        self.connections.append(connection)
        text = body and json.dumps(body)
        connection.request(method, path, text, dict(headers))
        return connection

    def prepare_tls(self, *names):
        """Creates certificates, and returns the driver's environment."""
        for arguments in ["ca"], ["server", "server", "127.0.0.1", *names]:
            subprocess.run(
                [BINARY, "cert", *arguments],
                cwd=self.server.directory,
                capture_output=True,
                check=True,
            )
        self.ca = os.path.join(self.server.directory, "certs", "ca.pem")
        secure = self.proxy.url.replace("http:", "https:")
        return {
            "HOLDFAST_SERVER": f"{secure},{self.proxy.url}",
            "HOLDFAST_CA": self.ca,
            "NODE_EXTRA_CA_CERTS": self.ca,
        }

    def prepare_name(self, host, scheme):
        """Makes the clients use a host name, and returns their environment."""
        self.host = host
        env, context = {}, None
        if scheme == "https":
            env = self.prepare_tls(host)
            self.secure()
            context = ssl.create_default_context(cafile=self.ca)
        url = self.proxy.url.replace("http://127.0.0.1", f"{scheme}://{host}")
        self.locks = Client(url, tls=context)
        return {**env, "HOLDFAST_SERVER": url}

    def prepare_distance(self, scheme: str) -> dict[str, str]:
        """Delays all responses, and returns the driver's environment."""
        env = {}
        if scheme == "https":
            env = self.prepare_tls()
            self.secure()
        self.balancer = Balancer(self.server.port, 1)
        self.balancer.slow(DISTANCE)
        self.connections.append(self.balancer)
        url = self.balancer.url.replace("http", scheme)
        return {**env, "HOLDFAST_SERVER": url}

    def run(self) -> Result:
        try:
            for number, line in enumerate(self.lines, 1):
                try:
                    self.step(*line.split())
                    self.check_support()
                except Exception as error:
                    reason = error if str(error) else type(error).__name__
                    failure = f"{number}: {line}: {reason}"
                    return Result(failure, self.is_unsupported())
            return Result()
        finally:
            for process in [self.driver, *self.others.values()]:
                process.end()
            for connection in self.connections:
                connection.close()
            self.proxy.close()
            self.server.remove()

    def is_unsupported(self) -> bool:
        processes = [self.driver, *self.others.values()]
        return any(process.unsupported for process in processes)

    def check_support(self) -> None:
        if self.is_unsupported():
            raise AssertionError("the driver has reported `unsupported`")

    def wait_until(self, condition: Callable[[], bool]) -> None:
        """Waits for a condition, but not for the effect of a command that the
        driver does not support."""

        def holds() -> bool:
            self.check_support()
            return condition()

        eventually(holds, TIMEOUT)

    def step(self, subject, verb="", *arguments):
        if subject in SETUPS:
            return
        if verb == "book":
            create_seats(self.seats)
        special = getattr(self, f"do_{subject}", None)
        if special:
            special(verb, *arguments)
        elif subject == "run" and verb == "once":
            self.others["run"] = Command(
                self.server.url, *arguments, self.run_env
            )
        elif verb in COMMANDS:
            if verb == "hold":
                self.keys[subject] = arguments[0]
            if verb == "suspend":
                self.renewals_before_suspend = self.renewals()
            line = " ".join([subject, verb, *arguments])
            self.process_of(subject).write(line)
        elif verb == "extended":
            self.extended(self.keys[subject])
        elif verb == "caught-up":
            before = self.renewals_before_suspend
            self.wait_until(lambda: self.renewals() > before)
        else:
            self.process_of(subject).expect(subject, verb)

    def process_of(self, subject):
        if subject == "peer" and subject not in self.others:
            self.others[subject] = Driver(
                self.peer, self.server.url, self.seats
            )
        return self.others.get(subject, self.driver)

    def extended(self, key):
        def left():
            holders = self.locks.get(key).holders
            assert holders, "the lock has ended"
            return holders[0].exp

        last = [left()]

        def grew():
            before, last[0] = last[0], left()
            return last[0] > before

        self.wait_until(grew)

    def do_waiters(self, key, count):
        def reached():
            return len(self.locks.get(key).waiters) == int(count)

        self.wait_until(reached)

    def do_weights(self, key: str, *weights: str) -> None:
        def reached() -> bool:
            held = [holder.weight for holder in self.locks.get(key).holders]
            return sorted(held) == sorted(map(int, weights))

        self.wait_until(reached)

    def do_free(self, key):
        def empty():
            state = self.locks.get(key)
            return not state.holders and not state.waiters

        self.wait_until(empty)

    def do_outcomes(self, key: str, *expected: str) -> None:
        def outcomes() -> tuple[str, ...]:
            connection = self.request("GET", f"/history?key={key}")
            runs = json.load(connection.getresponse())["holds"]
            connection.close()
            return tuple(
                "time_limit" if run.get("note") in TIME_LIMIT_NOTES
                else run.get("outcome", "")
                for run in reversed(runs)
            )

        try:
            self.wait_until(lambda: outcomes() == expected)
        except AssertionError:
            raise AssertionError(f"the outcomes are {outcomes()}") from None

    def do_force(self, key):
        self.locks.force(key)

    def do_other(self, verb, key):
        if verb == "hold":
            self.locks.lock(key, exp=600)
        else:
            self.wait_until(lambda: self.enqueue(key))

    def enqueue(self, key):
        """Sends a lock request that waits, and returns whether it was queued.
        A busy server may reject it, because the driver's retries compete with
        it for the server's capacity."""
        uid = f"other-{len(self.connections)}"
        body = {"uid": uid, "keys": key, "wait": 600_000, "exp": 600_000}
        connection = self.request("POST", "/lock", body)
        while uid not in [w.uid for w in self.locks.get(key).waiters]:
            rejected, _, _ = select.select([connection.sock], [], [], 0.05)
            if rejected:
                return False
        return True

    def do_crowd(self, key, count):
        for number in range(int(count)):
            self.driver.write(f"crowd-{number} hold {key}")

    def do_name(self, *addresses):
        network.set_addresses(self.host, addresses)

    def do_node(self, verb: str, *numbers: str) -> None:
        getattr(self.nodes, verb)(*numbers)

    def do_balancer(self, verb, *arguments):
        getattr(self.balancer, verb)(*arguments)

    def do_proxy(self, verb, argument=None):
        if verb == "time-out":
            self.time_out(argument)
        elif verb == "detour":
            self.detour()
        elif verb == "move":
            _, port = self.proxy.listener.getsockname()
            self.proxy.close()
            self.proxy = Proxy(self.server.port, (argument, port))
        else:
            self.proxy.cut()

    def time_out(self, key):
        def waited():
            return [waiter.waited for waiter in self.locks.get(key).waiters]

        # Clients assume a proxy timeout only after a wait of at least 1 s.
        self.wait_until(lambda: any(seconds > 1.2 for seconds in waited()))
        # A retry that inherits the queue position cannot be told apart from
        # the first request. Delay it until the server has dropped the
        # position, which the `busy` setup reserves for only 1 ms.
        self.proxy.freeze()
        self.proxy.cut()
        self.wait_until(lambda: not waited())
        self.proxy.running.set()
        self.wait_until(lambda: bool(waited()))

    def detour(self):
        paths = []
        with socket.create_server(("127.0.0.1", 0)) as node:
            node.settimeout(TIMEOUT)
            _, self.proxy.target = node.getsockname()
            self.proxy.cut()
            while len(paths) < 2:
                connection, _ = node.accept()
                self.connections.append(connection)
                request = connection.recv(1 << 16)
                paths += re.findall(rb"^\w+ (/stream|/lock) ", request)
                if len(paths) == 2:
                    self.proxy.target = self.server.port
                connection.sendall(STARTING)
        assert paths[0] == paths[1], f"the waiter requested {paths}"

    def do_server(self, verb, count=0):
        if verb == "restart":
            self.server.kill()
            self.server.start()
        elif verb == "secure":
            self.secure()
        elif verb == "rejected":
            goal = self.rejections() + int(count)
            self.wait_until(lambda: self.rejections() >= goal)
        else:
            getattr(self.server, verb)()

    def secure(self):
        self.server.kill()
        self.server.arguments += (
            "--tls-cert", "certs/server.pem",
            "--tls-key", "certs/server-key.pem",
        )
        self.server.start()
        context = ssl.create_default_context(cafile=self.ca)
        url = f"https://127.0.0.1:{self.server.port}"
        self.locks = Client(url, tls=context)

    def rejections(self):
        return self.count_requests("lock_wait", "limit")

    def renewals(self) -> int:
        return self.count_requests("extend", "ok")

    def count_requests(self, operation: str, outcome: str) -> int:
        connection = self.request("GET", "/metrics")
        metrics = connection.getresponse().read().decode()
        connection.close()
        labels = f'operation="{operation}",outcome="{outcome}"'
        counter = rf"_count{{{labels}}} (\d+)"
        return sum(map(int, re.findall(counter, metrics)))

    def do_sleep(self, ms: str) -> None:
        time.sleep(int(ms) / 1000)

    def stutter(self, count: str, ms: str, gap: str) -> None:
        for _ in range(int(count)):
            self.do_client("pause")
            self.do_sleep(ms)
            self.do_client("resume")
            self.do_sleep(gap)

    def do_client(self, verb, count=0, *durations):
        if verb == "stutter":
            self.stutter(count, *durations)
            return
        if verb == "files":
            limits = int(count), int(count)
            pid = self.driver.process.pid
            resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
            return
        names = {"pause": "STOP", "resume": "CONT", "kill": "KILL"}
        self.driver.process.send_signal(getattr(signal, "SIG" + names[verb]))


def create_seats(path):
    db = sqlite3.connect(path)
    db.executescript(SEATS)
    db.close()
