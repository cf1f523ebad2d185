"""Tests that no outage makes a client give up a lock that its program needs.

A cell is one call of one client during one outage; sweep_cells.py lists the
choices, and sweep_rules.py the rules. By default, this runs a whole round.
Set HOLDFAST_TEST_SERVER to the absolute path of holdfast, and PYTHONPATH to
that of clients/python. It needs Go, Redis, and a current build of
clients/typescript.

The table at the end counts the cells of each client:

    failed    broke a rule
    void      ran while the checker stalled, and was therefore repeated once;
              only the repetition is counted in the other columns
    stalled   broke no rule, but the checker stalled in the repetition too, so
              the rules "dropped" and "short margin" were not checked
    missed    never reached its outage
    lost      lost a lock, and told its program
    orphan    left a lock that nobody used until its TTL ended
    unknown   had a lock whose end the history lacks, which happens on Redis

The exit status is 1 if a cell has failed, or if many were missed or stalled.
"""

import argparse
import contextlib
import itertools
import os
import resource
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from drivers import CLIENTS, prepare
from sweep_cells import DEPLOYMENTS, FIXED, Cell, parse_cell, round_of
from sweep_lag import LagMeter
from sweep_servers import Deployment, redis_server
from sweep_trial import Outcome, Setup, run_cell

COLUMNS = (
    "cells", "failed", "void", "stalled", "missed", "lost", "orphan",
    "unknown",
)

# The share of a client's cells that may miss their outage.
MAX_MISSED = 0.05

# The share of all cells that may stall in both attempts.
MAX_STALLED = 0.05

# The limit of concurrent cells. They spend almost all of their time sleeping.
AT_ONCE = 250

REPEAT = (
    "make build && npm run build --prefix clients/typescript && "
    "HOLDFAST_TEST_SERVER=$PWD/bin/holdfast PYTHONPATH=$PWD/clients/python "
    "python3 clients/scenarios/sweep.py --cell"
)


class Sweep:
    """Runs cells side by side, and prints those that fail."""

    def __init__(self, setup: Setup, rate: float, verbose: bool) -> None:
        self._setup, self._rate, self._verbose = setup, rate, verbose
        self._starting = threading.Lock()

    def run(self, cell: Cell) -> set[str]:
        """Returns the columns in which the cell is counted."""
        columns = {"cells"}
        outcome = self._attempt(cell)
        if self._lag_during(outcome):
            self._report(cell, outcome, "void")
            columns.add("void")
            outcome = self._attempt(cell)
        verdict = "ok"
        if outcome.violations:
            verdict = "FAIL"
            columns.add("failed")
        elif self._lag_during(outcome):
            verdict = "stalled"
            columns.add("stalled")
        self._report(cell, outcome, verdict)
        return columns | outcome.notes

    def _attempt(self, cell: Cell) -> Outcome:
        # A burst of new processes would stall the other cells.
        with self._starting:
            time.sleep(1 / self._rate)
        return run_cell(cell, self._setup)

    def _lag_during(self, outcome: Outcome) -> float:
        return self._setup.meter.lag(outcome.began, outcome.ended)

    def _report(self, cell: Cell, outcome: Outcome, verdict: str) -> None:
        if not outcome.violations and not self._verbose:
            return
        heading = [f"{verdict:4}", str(cell), *sorted(outcome.notes)]
        if lag := self._lag_during(outcome):
            heading.append(f"(the checker stalled for {lag:.2f} s)")
        lines = [" ".join(heading), *outcome.violations, *outcome.details]
        if outcome.violations:
            lines.append(f"to repeat it: {REPEAT} {cell}")
        print("\n     ".join(lines) + "\n", end="", flush=True)


@contextlib.contextmanager
def set_up(cells: list[Cell]) -> Iterator[Setup]:
    # The relays and servers of a round keep thousands of ports reserved.
    _, limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    with contextlib.ExitStack() as stack:
        work = stack.enter_context(tempfile.TemporaryDirectory())
        commands, env = prepare({cell.client for cell in cells}, work)
        port = stack.enter_context(redis_server())
        deployments = {
            kind: stack.enter_context(Deployment(kind, port))
            for kind in DEPLOYMENTS
        }
        yield Setup(commands, env, deployments, port, LagMeter())


def new_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "--seed", type=int, default=1,
        help="draws the order, lengths, TTLs and deployments (default: 1)",
    )
    parser.add_argument(
        "--client", action="append", choices=CLIENTS,
        help="run only the cells of this client; repeatable",
    )
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument(
        "--sample", type=int, metavar="N",
        help="run the fixed cells, and N cells of each client's round",
    )
    choice.add_argument(
        "--cell", action="append", type=parse_cell,
        help="run only this cell, written as in the output; repeatable",
    )
    parser.add_argument(
        "--rate", type=float, default=2.5,
        help="how many cells start per second (default: 2.5)",
    )
    parser.add_argument(
        "--verbose", action="store_true",
        help="also print the cells that break no rule",
    )
    return parser


def select(options: argparse.Namespace) -> list[Cell]:
    if options.cell:
        return options.cell
    clients = options.client or CLIENTS
    rounds = [round_of(c, options.seed)[:options.sample] for c in clients]
    drawn = list(itertools.chain.from_iterable(zip(*rounds)))
    if options.sample is None:
        return drawn
    return [cell for cell in FIXED if cell.client in clients] + drawn


def summarize(counts: dict[str, Counter[str]], allow_stalls: bool) -> bool:
    """Prints the table, and returns whether the sweep has passed."""
    print("| client", *COLUMNS, sep=" | ", end=" |\n")
    print("| --- " * (1 + len(COLUMNS)), end="|\n")
    for client, count in counts.items():
        print(f"| {client}", *map(count.__getitem__, COLUMNS), sep=" | ",
              end=" |\n")
    passed = bool(counts)
    for client, count in counts.items():
        if count["missed"] > MAX_MISSED * count["cells"]:
            print(f"FAIL too many cells of {client} have missed their outage")
            passed = False
    total = sum(counts.values(), Counter())
    cells, failed, stalled = total["cells"], total["failed"], total["stalled"]
    if stalled > MAX_STALLED * cells and not allow_stalls:
        print(
            f"FAIL over {MAX_STALLED:.0%} of the cells have stalled in both "
            "attempts; run the sweep on an idle machine"
        )
        passed = False
    clean = cells - failed - stalled
    print(f"{clean} passed, {failed} failed, {stalled} stalled")
    return passed and not failed


def main() -> None:
    options = new_parser().parse_args()
    cells = select(options)
    print(f"sweep: {len(cells)} cells, seed {options.seed}", flush=True)
    counts = {cell.client: Counter[str]() for cell in cells}
    with set_up(cells) as setup, ThreadPoolExecutor(AT_ONCE) as pool:
        sweep = Sweep(setup, options.rate, options.verbose)
        for cell, columns in zip(cells, pool.map(sweep.run, cells)):
            counts[cell.client].update(columns)
    # `make test-merge` runs only the fixed cells. They are few and run at the
    # same time, so two stalls can affect all of them.
    allow_stalls = bool(os.environ.get("HOLDFAST_TEST_QUICK"))
    sys.exit(0 if summarize(counts, allow_stalls) else 1)


if __name__ == "__main__":
    main()
