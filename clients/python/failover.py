"""Counts locks that have two owners after the failover of a server.

    failover.py HOLDFAST_PROGRAM

The script starts a three-node Holdfast cluster, and a Redis primary with a
replica. In each trial a client locks a key, and the script then immediately
kills the Holdfast leader or the Redis primary. The replica receives each
change 5 ms after the primary has made it. internal/bench/README.md has the
results.
"""

import json
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

import redis

from holdfast_lock import Client, Locked

try:
    import redis_lock
except ImportError:
    redis_lock = None

TRIALS = 10
DELAY = 0.005


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def await_answer(ask):
    """Retries a call until it succeeds."""
    end = time.monotonic() + 60
    while True:
        try:
            if answer := ask():
                return answer
        except redis.RedisError:
            pass
        if time.monotonic() > end:
            raise TimeoutError
        time.sleep(0.05)


class Cluster:
    """A three-node Holdfast cluster."""

    def __init__(self, program, directory):
        ports = [free_port() for _ in range(6)]
        self.urls = [f"http://127.0.0.1:{port}" for port in ports[:3]]
        self.commands = [
            [program, "serve", "-p", str(ports[n]), "--node-id", f"n{n}"]
            + ["--peer-addr", f"localhost:{ports[3 + n]}"]
            + ["--data-dir", f"{directory}/n{n}"]
            + (["--join", self.urls[0]] if n else [])
            for n in range(3)
        ]
        self.nodes = []
        for command in self.commands:
            self.nodes.append(self.start(command))
            await_answer(self.state)
        self.await_nodes()

    def start(self, command):
        return subprocess.Popen(
            command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )

    def state(self):
        """Returns the cluster state from the first node that knows the
        leader."""
        for url in self.urls:
            try:
                with urllib.request.urlopen(f"{url}/cluster", timeout=5) as f:
                    state = json.load(f)
                if state.get("leader"):
                    return state
            except OSError:
                pass
        return None

    def leader(self):
        return int(await_answer(self.state)["leader"][1])

    def await_nodes(self):
        def complete():
            nodes = await_answer(self.state)["nodes"]
            roles = sorted(node["role"] for node in nodes)
            near = all(node.get("lag", 1000) < 10 for node in nodes)
            return near and roles == ["follower", "follower", "leader"]

        await_answer(complete)

    def trial(self, number):
        """Runs one failover. Returns whether a lock had two owners, and how
        long it was impossible to lock any key."""
        one, two = Client(self.urls), Client(self.urls)
        leader = self.leader()
        with one.hold(f"failover/{number}", exp=30) as held:
            self.nodes[leader].kill()
            began = time.monotonic()
            try:
                two.lock(f"failover/{number}")
                both = True
            except Locked:
                both = False
            took = time.monotonic() - began
            held.check()
        self.nodes[leader].wait()
        self.nodes[leader] = self.start(self.commands[leader])
        self.await_nodes()
        return both, took

    def stop(self):
        for node in self.nodes:
            node.kill()
            node.wait()


class Link:
    """The network between a primary and its replica."""

    def __init__(self, port):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.target = port
        self.open = True
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        while True:
            try:
                replica, _ = self.listener.accept()
                primary = socket.create_connection(("127.0.0.1", self.target))
            except OSError:
                return
            for pair in (primary, replica), (replica, primary):
                threading.Thread(
                    target=self._copy, args=pair, daemon=True
                ).start()

    def _copy(self, source, target):
        with source:
            while data := source.recv(1 << 16):
                time.sleep(DELAY)
                if not self.open:
                    return
                target.sendall(data)

    def cut(self):
        self.open = False
        self.listener.close()


def redis_py(server):
    return server.lock("failover", timeout=30)


def python_redis_lock(server):
    return redis_lock.Lock(server, "failover", expire=30, auto_renewal=True)


def redis_trial(directory, lock):
    """Like Cluster.trial, for a Redis whose replica is promoted
    immediately."""
    ports = free_port(), free_port()
    link = Link(ports[0])
    servers = [
        subprocess.Popen(
            ["redis-server", "--port", str(port), "--save", ""]
            + ["--dir", directory, "--repl-diskless-sync-delay", "0"],
            stdout=subprocess.DEVNULL,
        )
        for port in ports
    ]
    try:
        primary, replica = (redis.Redis(port=port) for port in ports)
        await_answer(primary.ping)
        await_answer(replica.ping)
        replica.replicaof("127.0.0.1", link.port)
        await_answer(
            lambda: replica.info()["master_link_status"] == "up"
        )
        time.sleep(0.1)
        assert lock(primary).acquire()
        servers[0].send_signal(signal.SIGKILL)
        link.cut()
        began = time.monotonic()
        replica.replicaof("NO", "ONE")
        both = lock(replica).acquire(blocking=False)
        return both, time.monotonic() - began
    finally:
        for server in servers:
            server.kill()
            server.wait()


def report(name, trials):
    owners = sum(both for both, _ in trials)
    longest = max(took for _, took in trials)
    print(
        f"{name}: two owners after {owners} of {len(trials)} failovers; "
        f"answers after at most {longest:.2f} s",
        flush=True,
    )


def main(program):
    with tempfile.TemporaryDirectory() as directory:
        for lock in [redis_py] + [python_redis_lock] * bool(redis_lock):
            trials = [redis_trial(directory, lock) for _ in range(TRIALS)]
            report(lock.__name__, trials)
        cluster = Cluster(program, directory)
        try:
            trials = [cluster.trial(number) for number in range(TRIALS)]
            report("holdfast_lock", trials)
        finally:
            cluster.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
