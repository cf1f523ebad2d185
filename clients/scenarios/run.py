"""Runs the scenarios in list.txt: run.py [--peer "DRIVER…"] DRIVER…

A driver is a program that wraps one client library. It reads one command per
line from standard input, and reports the results on standard output:

    NAME hold KEY [exp=MS] [wait=MS] [within=NAME] [mode=shared]
                    acquires a lock; reports NAME held, or an error code
    NAME give-up    cancels a waiting request or a job; reports NAME gave-up
    NAME check      reports NAME holds, or NAME lost
    NAME unlock     reports NAME unlocked, or NAME lost
    NAME lock KEY   waits for KEY inside NAME's work, with the call that does
                    not renew; reports NAME granted, or an error code
    NAME upgrade KEY
                    acquires a shared lock inside NAME's work, upgrades it and
                    releases it; reports NAME granted, or an error code
    NAME once KEY DONE_MS [exp=MS] [wait=MS]
                    runs a job once; reports NAME works when the job starts,
                    NAME done if it was already complete, or an error code
    NAME finish     makes the job succeed; reports NAME did
    NAME fail       makes the job fail; reports NAME failed
    NAME finish-late
                    cancels the call during the job's last step, which succeeds
    NAME text TEXT NOTE
                    passes TEXT (as a key and in a uid) and NOTE through every
                    call; reports NAME intact, or NAME changed. Both arguments
                    are percent-encoded.
    NAME book       sells a seat to the owner in a fenced transaction; reports
                    NAME booked, NAME taken if another owner has the seat, or
                    NAME stale if the database has seen a newer fencing token

A driver also reports NAME lost as soon as a hold is lost, which cancels a
running job. The seat is the only row of the table `seat` in the SQLite
database at $SEATS. Its column `who` is empty while the seat is free.

Three owner names are special:

    peer            runs in a second driver process, selected by --peer
    run             is `holdfast run --done`, and supports only `once`,
                    `finish` and `fail`
    other           runs in the runner; `other hold KEY` acquires a key
                    immediately, and `other wait KEY` queues a request for it

The runner executes the remaining steps itself:

    NAME WORD       waits until the driver has reported WORD for NAME
    NAME extended   waits until the owner's hold has been renewed
    waiters KEY N   waits until the key has N waiters
    free KEY        waits until the key has neither holders nor waiters, which
                    must happen before their TTL runs out
    force KEY       force-releases the key
    server pause, resume, restart; client pause, resume, kill; proxy cut
    server secure   restarts the server with TLS
    server rejected N
                    waits until a busy server has rejected N more requests
    proxy time-out KEY
                    cuts off the request that waits for the key, like a proxy
                    with a short timeout, and waits until it is retried
    proxy detour    closes all connections, and sends a waiter's next two
                    attempts to a node that is starting. The waiter must not
                    switch from a stream to plain HTTP.
    crowd KEY N     starts N more owners in the driver that wait for the key
    client files N  limits the driver to N open files
    name ADDRESS…   sets the addresses of the host name of the `named` setup
    proxy move ADDRESS
                    closes all connections, and listens only at this address
    balancer hang   makes all new connections hang
    balancer silence N
                    makes the open connections go silent, and new ones too
                    until the driver has started N more WebSocket handshakes
    balancer reject N
                    closes all connections, and rejects new ones with 503
                    until the driver has started N more WebSocket handshakes
    balancer stall MS
                    holds back all data for MS, beginning with the next call
                    on a stream. New connections hang from then on.
    balancer slow MS
                    delays each response and each pong by MS
    balancer calm N waits for N pongs in a row without a WebSocket handshake

The first line of a scenario may select a setup:

    disk            the server keeps its state on disk
    tls             like disk, and the driver gets an https:// URL followed by
                    an http:// URL
    http            the server rejects streams, so calls use plain HTTP
    busy            like http, and the server rejects a fourth waiting request
    balanced N      the driver gets N URLs of a load balancer. A driver whose
                    last argument is `http` has no streams, and skips this.
    named HOST      the driver, `run` and the runner's own synchronous client
                    reach the proxy by this host name. The scenario runs with
                    and without TLS, each time in a private network.
"""

import json
import os
import shlex
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HERE = Path(__file__).parent
sys.path[:0] = [str(HERE.parent / "python")]

import network  # noqa: E402
from scenario import Scenario  # noqa: E402

# Number of concurrent scenarios. They spend most of their time waiting.
AT_ONCE = 4


def scenarios():
    """Returns a dict from each scenario's name to its lines."""
    found, lines = {}, []
    for line in (HERE / "list.txt").read_text().splitlines():
        if line.lstrip().startswith("#"):
            continue
        if line.startswith("\t"):
            lines.append(line.strip())
        elif line:
            lines = found[line] = []
    for name, (first, *rest) in list(found.items()):
        if first.startswith("named "):
            del found[name]
            for scheme in "http", "https":
                found[f"{name} ({scheme})"] = [f"{first} {scheme}", *rest]
    return found


def without_setup(found, setup):
    return {
        name: lines
        for name, lines in found.items()
        if lines[0].split()[0] != setup
    }


def main(command):
    if command[0] == "--one":  # the runner calls itself in a private network
        print(Scenario(*json.loads(command[1])).run() or "", end="")
        return

    peer = command
    if command[0] == "--peer":
        peer, command = shlex.split(command[1]), command[2:]

    def run(lines):
        if lines[0].startswith("named "):
            scenario = json.dumps([command, peer, lines])
            return network.run([sys.executable, __file__, "--one", scenario])
        return Scenario(command, peer, lines).run()

    found = scenarios()
    if not network.is_available() and not os.environ.get("HOLDFAST_TEST_ALL"):
        print("scenarios with host names are skipped: they need namespaces")
        found = without_setup(found, "named")
    if command[-1] == "http":
        found = without_setup(found, "balanced")
    failed = 0
    with ThreadPoolExecutor(AT_ONCE) as pool:
        for name, why in zip(found, pool.map(run, found.values())):
            print("FAIL" if why else "ok  ", name, flush=True)
            if why:
                failed += 1
                print("     line", why, flush=True)
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main(sys.argv[1:])
