"""Tests every client with responses that come from a gateway, not from a lock
server. foreign_rows.py lists the responses. The rules are the same for all:

  - No foreign response counts as a grant, a renewal or a recorded success.
  - None delays the report of a lost lock until after the lock has expired.
  - None crashes or hangs the program, or fails without naming its cause.
  - A gateway's 502, 503, 504 or 429, or a brief TLS error, ends no waiting
    call and no standby within its patience.
  - No error, log line or traceback contains the access token.

Set HOLDFAST_TEST_SERVER to the absolute path of holdfast, and PYTHONPATH to
that of clients/python. It needs Go, and a current build of clients/typescript.
A failure names a check, which foreign_trial.py describes.
"""

import argparse
import contextlib
import itertools
import os
import resource
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection

from drivers import CLIENTS, prepare
from foreign_gateway import Upstream
from foreign_rows import ROWS, Message, Row
from foreign_trial import Setup, run_trial
from sweep_lag import LagMeter
from sweep_servers import Deployment
from tests.harness import BINARY

# The limit of concurrent trials. They spend most of their time waiting.
AT_ONCE = 30

# The time between the starts of two trials, in seconds. A burst of new
# processes would stall the others.
INTERVAL = 0.2


def create_certificate(directory: str) -> tuple[str, str]:
    """Creates a CA, and returns the paths of a certificate and its key."""
    os.mkdir(directory)
    for arguments in ["ca"], ["server", "gateway", "127.0.0.1"]:
        command = BINARY, "cert", *arguments
        subprocess.run(command, cwd=directory, capture_output=True, check=True)
    stem = f"{directory}/certs/gateway"
    return f"{stem}.pem", f"{stem}-key.pem"


def service_at(port: int) -> str:
    with contextlib.closing(HTTPConnection("127.0.0.1", port)) as connection:
        connection.request("GET", "/ping")
        return connection.getresponse().headers["Holdfast-Service"]


@contextlib.contextmanager
def set_up(clients: list[str]) -> Iterator[Setup]:
    _, limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    with contextlib.ExitStack() as stack:
        work = stack.enter_context(tempfile.TemporaryDirectory())
        commands, env = prepare(clients, work)
        deployment = stack.enter_context(Deployment("memory", redis_port=0))
        port = deployment.servers[0].port
        trusted = create_certificate(f"{work}/trusted")
        untrusted = create_certificate(f"{work}/untrusted")
        ca = f"{work}/trusted/certs/ca.pem"
        env |= {"HOLDFAST_CA": ca, "NODE_EXTRA_CA_CERTS": ca}
        upstream = Upstream(port, service_at(port), trusted, untrusted)
        yield Setup(commands, env, deployment, upstream, LagMeter())


def new_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "--client", action="append", choices=CLIENTS,
        help="test only this client; repeatable",
    )
    parser.add_argument(
        "--only", action="append", metavar="TEXT",
        help="run only the rows whose name contains TEXT; repeatable",
    )
    return parser


def applies(row: Row, client: str) -> bool:
    needs_stream = isinstance(row.response, Message)
    return not (needs_stream and client == "typescript-http")


def main() -> None:
    options = new_parser().parse_args()
    clients, texts = options.client or CLIENTS, options.only or [""]
    rows = [row for row in ROWS if any(text in row.name for text in texts)]
    trials = [t for t in itertools.product(rows, clients) if applies(*t)]
    starting, failed = threading.Lock(), 0
    with set_up(clients) as setup, ThreadPoolExecutor(AT_ONCE) as pool:

        def run(trial: tuple[Row, str]) -> list[str]:
            with starting:
                time.sleep(INTERVAL)
            return run_trial(*trial, setup)

        for (row, client), violations in zip(trials, pool.map(run, trials)):
            if violations:
                failed += 1
                heading = f"FAIL {client}: {row.name}"
                print(heading, *violations, sep="\n     ", flush=True)
    print(f"foreign responses: {len(trials) - failed} passed, {failed} failed")
    sys.exit(0 if trials and not failed else 1)


if __name__ == "__main__":
    main()
