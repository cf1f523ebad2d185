"""Tests a client library with the scenarios in list.txt and schedules.txt.

Set HOLDFAST_TEST_SERVER to the path of the holdfast binary. Each scenario
starts its own server and its own driver.

A driver is a program that wraps one client library. It connects to the
comma-separated URLs in $HOLDFAST_SERVER, and trusts the CA in $HOLDFAST_CA if
that is set. It reads one command per line from standard input, and reports
each result as a line on standard output. NAME is the name of an owner. A
command that waits must not delay the next command. By default, the TTL (exp)
is 10 s, and the wait has no limit.

    NAME hold KEY [exp=MS] [wait=MS] [within=NAME] [SHARING]
                    acquires a lock; reports NAME held, or an error code
    NAME give-up    cancels a waiting request or a job; reports NAME gave-up
    NAME check      reports NAME holds, or NAME lost
    NAME unlock     reports NAME unlocked, or NAME lost
    NAME block N MS GAP_MS
                    blocks the thread or event loop of NAME's work N times for
                    MS, by sleeping, and then reports NAME blocked. It yields
                    for GAP_MS after each time; 0 means one turn of the loop.
    NAME suspend MS simulates a suspend of the driver's machine: the wall clock
                    and the boot clock advance by MS, but the monotonic clock
                    and the timers do not. It reports nothing.
    NAME lock KEY [SHARING]
                    waits for KEY inside NAME's work, with the call that does
                    not renew; reports NAME granted, or an error code
    NAME upgrade KEY
                    acquires a shared lock inside NAME's work, upgrades it and
                    releases it; reports NAME granted, or an error code
    NAME once KEY DONE_MS [exp=MS] [wait=MS] [timelimit=MS] [hangs=yes]
                    runs a job once; reports NAME works when the job starts,
                    NAME done if it was already complete, or an error code. The
                    code is `time_limit` if the job exceeds its time limit. A
                    job that hangs ignores its cancellation until `finish`.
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

SHARING stands for the options of the key: [mode=shared] [limit=N] [weight=N].
If the library itself rejects an argument, the error code is `invalid`.

A driver also reports NAME lost as soon as a hold is lost, which cancels a
running job. The seat is the only row of the table `seat` in the SQLite
database at $SEATS. Its column `who` is empty while the seat is free.

sweep.py needs one more option and two more reports. With slots=N, `hold`
acquires one of N slots. Before NAME held or NAME works, a driver reports
NAME/tokens KEY@VERSION,… with the lock tokens. It reports NAME/work
interrupted as soon as the library tells the work to stop, before any cleanup.

foreign.py needs those reports, and two more commands. `NAME connect URL MS`
makes later commands use a new client with this URL and patience. `NAME lead
KEY exp=MS` campaigns, and reports NAME held when it is elected. Before an
error code, a driver reports NAME/error MESSAGE, and may report NAME/details
TRACEBACK. Both texts are percent-encoded.

A driver reports NAME unsupported for a command or an option that its library
lacks. The scenario then fails, unless you pass --allow-unsupported.

Three owner names are special:

    peer            runs in a second driver process, selected by --peer
    run             is `holdfast run --done`, and supports only `once`,
                    `finish` and `fail`
    other           runs in the runner; `other hold KEY` acquires a key
                    immediately, and `other wait KEY` queues a request for it

The runner executes the remaining steps itself:

    NAME WORD       waits until the driver has reported WORD for NAME
    NAME extended   waits until the owner's hold has been renewed
    NAME caught-up  waits until the server has received a renewal since the
                    last `suspend`
    waiters KEY N   waits until the key has N waiters
    weights KEY N…  waits until the key's holders have exactly these weights,
                    in any order
    free KEY        waits until the key has neither holders nor waiters, which
                    must happen before their TTL runs out
    force KEY       force-releases the key
    outcomes KEY OUTCOME…
                    waits until the key's runs have these outcomes in the
                    history, oldest first. `time_limit` stands for a failure
                    that names the time limit as its reason.
    server pause, resume, restart; client pause, resume, kill; proxy cut
    client stutter N MS GAP_MS
                    stops the driver N times for MS with SIGSTOP, and lets it
                    run for GAP_MS after each time
    sleep MS        lets MS pass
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
    node replace N…
                    closes the nodes' connections, and starts the nodes at new
                    addresses. The former addresses drop all packets. The host
                    name follows 5 s later, as it does behind a DNS cache.
    node resolved   waits until the host name has the current addresses
    node silence N  makes the node drop all packets, and close no connection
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
    distant SCHEME  the driver gets one http or https URL, at which each
                    response takes 50 ms. A driver without streams skips this.
    named HOST      the driver, `run` and the runner's own synchronous client
                    reach the proxy by this host name. The scenario runs with
                    and without TLS, each time in a private network.
    nodes           the driver gets a host name with the addresses of nodes 1,
                    2 and 3, in a private network. Nodes 2 and 3 are down until
                    they are replaced, so the driver starts on node 1.
    clock TIME      tests `schedule`; schedule_scenario.py describes its steps
"""

import argparse
import json
import os
import shlex
import shutil
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import network
from result import Result

HERE = Path(__file__).parent
sys.path[:0] = [str(HERE.parent / "python")]

# Number of concurrent scenarios. They spend most of their time waiting.
AT_ONCE = 8

LISTS = "list.txt", "schedules.txt"

# The setups that run in a private network.
PRIVATE = "named", "nodes"

Scenarios = dict[str, list[str]]  # the lines of each scenario, by name


def scenarios():
    """Returns a dict from each scenario's name to its lines."""
    found, lines = {}, []
    text = "".join((HERE / name).read_text() for name in LISTS)
    for line in text.splitlines():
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


def setup_of(lines: list[str]) -> str:
    return lines[0].split()[0]


def without_setups(found: Scenarios, *setups: str) -> Scenarios:
    return {
        name: lines
        for name, lines in found.items()
        if setup_of(lines) not in setups
    }


def select(found: Scenarios, only: list[str], skip: list[str]) -> Scenarios:
    """Applies --only and --skip. Raises ValueError if a text matches no name,
    so that a typing error cannot look like a successful run."""

    def matching(texts: list[str]) -> set[str]:
        names = set()
        for text in texts:
            matches = {name for name in found if text.lower() in name.lower()}
            if not matches:
                raise ValueError(f"no scenario's name contains {text!r}")
            names |= matches
        return names

    wanted = (matching(only) if only else set(found)) - matching(skip)
    return {name: lines for name, lines in found.items() if name in wanted}


def new_parser() -> argparse.ArgumentParser:
    summary, _, protocol = __doc__.partition("\n\n")
    parser = argparse.ArgumentParser(
        usage="%(prog)s [OPTION…] DRIVER [ARGUMENT…]",
        description=summary,
        epilog=protocol,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "--list", action="store_true",
        help="print the names of the scenarios instead of running them",
    )
    parser.add_argument(
        "--only", action="append", default=[], metavar="TEXT",
        help="run only the scenarios whose name contains TEXT; repeatable",
    )
    parser.add_argument(
        "--skip", action="append", default=[], metavar="TEXT",
        help="leave out the scenarios whose name contains TEXT; repeatable",
    )
    parser.add_argument(
        "--allow-unsupported", action="store_true",
        help="skip a scenario in which the driver reports `unsupported`",
    )
    parser.add_argument(
        "--peer", type=shlex.split, metavar="COMMAND",
        help="the driver of the owner `peer`; the default is DRIVER",
    )
    # The runner calls itself with this option in a private network.
    parser.add_argument("--one", type=json.loads, help=argparse.SUPPRESS)
    parser.add_argument(
        "driver", nargs=argparse.REMAINDER, metavar="DRIVER",
        help="the command that starts the driver",
    )
    return parser


def load_runner() -> Callable[[list[str], list[str], list[str]], Result]:
    """Returns a function that runs a scenario in this process, given the
    driver, the peer and the lines. Call it from the main thread."""
    # This import fails without $HOLDFAST_TEST_SERVER, which --help and --list
    # do not need.
    from scenario import Scenario
    from schedule_scenario import ScheduleScenario

    def run(driver: list[str], peer: list[str], lines: list[str]) -> Result:
        kind = ScheduleScenario if setup_of(lines) == "clock" else Scenario
        return kind(driver, peer, lines).run()

    return run


def run_all(options: argparse.Namespace, found: Scenarios) -> bool:
    """Runs the scenarios and prints their results. Returns whether at least
    one has passed and none has failed."""
    run_here = load_runner()

    def run(lines: list[str]) -> Result:
        arguments = options.driver, options.peer or options.driver, lines
        if setup_of(lines) not in PRIVATE:
            return run_here(*arguments)
        again = [sys.executable, __file__, "--one", json.dumps(arguments)]
        return Result(*json.loads(network.run(again)))

    counts = {"ok": 0, "skip": 0, "FAIL": 0}
    with ThreadPoolExecutor(AT_ONCE) as pool:
        for name, result in zip(found, pool.map(run, found.values())):
            if not result.failure:
                verdict = "ok"
            elif result.unsupported and options.allow_unsupported:
                verdict = "skip"
            else:
                verdict = "FAIL"
            counts[verdict] += 1
            print(f"{verdict:4}", name, flush=True)
            if result.failure:
                print("     line", result.failure, flush=True)
    print("{ok} passed, {skip} skipped, {FAIL} failed".format(**counts))
    return counts["ok"] > 0 and counts["FAIL"] == 0


def main() -> None:
    parser = new_parser()
    options = parser.parse_args()
    if options.one:
        print(json.dumps(load_runner()(*options.one)))
        return
    try:
        found = select(scenarios(), options.only, options.skip)
    except ValueError as error:
        parser.error(str(error))
    if options.list:
        print(*found, sep="\n")
        return

    if not options.driver:
        parser.error("the driver's command is missing")
    for program, *_ in options.driver, options.peer or options.driver:
        if not shutil.which(program):
            parser.error(f"cannot run the driver {program!r}")
    binary = shutil.which(os.environ.get("HOLDFAST_TEST_SERVER", ""))
    if not binary:
        parser.error("set HOLDFAST_TEST_SERVER to the path of holdfast")
    # Each server runs in a directory of its own.
    os.environ["HOLDFAST_TEST_SERVER"] = os.path.abspath(binary)

    if not network.is_available() and not os.environ.get("HOLDFAST_TEST_ALL"):
        print("scenarios with host names are skipped: they need namespaces")
        found = without_setups(found, *PRIVATE)
    if not os.environ.get("HOLDFAST_TEST_CLOCK_SERVER"):
        print("schedules are skipped: they need HOLDFAST_TEST_CLOCK_SERVER")
        found = without_setups(found, "clock")
    if options.driver[-1] == "http":
        found = without_setups(found, "balanced", "distant")
    sys.exit(0 if run_all(options, found) else 1)


if __name__ == "__main__":
    main()
