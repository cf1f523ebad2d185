"""Tests the manual's rule for TTLs with an owner that pauses repeatedly.

Each DRIVER is a quoted command; `run.py --help` describes drivers. Set
HOLDFAST_TEST_SERVER to the absolute path of holdfast, and PYTHONPATH to that
of clients/python. The output is a table with a column for each length of the
pauses, as a share of the TTL. The exit status is 1 if any cell has failed.
"""

import argparse
import contextlib
import itertools
import math
import shlex
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from owners import TIMEOUT
from scenario import Scenario
from tests.harness import eventually

SHARES = 0.10, 0.15, 0.22, 0.25, 0.32
TTLS = 10_000, 30_000  # in ms

# Number of concurrent cells. They spend almost all of their time sleeping.
AT_ONCE = 100

# The first pause starts this many ms before a renewal is due, which delays
# that renewal the most.
LEAD = 200

# The shortest time for which a stopped process runs, in ms. It is half of the
# round trip in the `distant` setup.
MIN_STOP_GAP = 25

# The shortest time for which a machine runs between two suspends, in ms. A
# client may need a second to notice that it has woken.
MIN_SUSPEND_GAP = 1_300

PAUSES = "block", "SIGSTOP", "suspend"


class Row(NamedTuple):
    driver: str
    pause: str  # one of PAUSES
    scheme: str
    ttl: int


# Cells start one at a time, because a burst of new processes would add pauses
# of its own.
starting = threading.Lock()


def steps(row: Row, share: float, gap: int) -> list[str]:
    """Returns the steps after the grant. The pauses last for two TTLs."""
    count, ms = math.ceil(2 / share), round(share * row.ttl)
    if row.pause == "block":
        blocking = f"a block {count} {ms} {gap}"
        pausing = [blocking, f"sleep {count * ms}", "a blocked"]
    elif row.pause == "suspend":
        awake = f"sleep {max(gap, MIN_SUSPEND_GAP)}"
        pausing = [f"a suspend {ms}", awake] * count
    else:
        pausing = [f"client stutter {count} {ms} {max(gap, MIN_STOP_GAP)}"]
    return [
        f"sleep {row.ttl // 3 - LEAD}",
        *pausing,
        "a check",
        "a holds",
        "weights x 1",  # the server has the lock too
    ]


def run_cell(row: Row, share: float, gap: int) -> str:
    driver = shlex.split(row.driver)
    lines = [f"distant {row.scheme}", "a held", *steps(row, share, gap)]
    with starting:
        scenario = Scenario(driver, driver, lines)
        scenario.step("a", "hold", "x", f"exp={row.ttl}")
        reports = scenario.driver.of("a")
        with contextlib.suppress(AssertionError):  # "a held" fails too
            eventually(lambda: not reports.empty(), TIMEOUT)
    failure = scenario.run().failure
    if not failure:
        return "kept"
    sys.stderr.write(f"{row} at {share}: line {failure}\n")
    return "LOST" if "a is lost" in failure else "ERROR"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--gap", type=int, default=300, metavar="MS",
        help="the time between two pauses. The default of 300 allows a "
        "renewal over a new connection; 0 does not even allow a round trip.",
    )
    parser.add_argument("drivers", nargs="+", metavar="DRIVER")
    options = parser.parse_args()
    rows = itertools.starmap(Row, itertools.product(
        options.drivers, PAUSES, ("http", "https"), TTLS
    ))
    with ThreadPoolExecutor(AT_ONCE) as pool:
        cells = {
            row: [pool.submit(run_cell, row, s, options.gap) for s in SHARES]
            for row in rows
        }
    print("| Driver | Pause | Scheme | TTL", *SHARES, sep=" | ", end=" |\n")
    print("| --- " * (len(Row._fields) + len(SHARES)), end="|\n")
    passed = True
    for row, futures in cells.items():
        results = [future.result() for future in futures]
        print("|", " | ".join(map(str, [*row, *results])), "|")
        passed = passed and set(results) == {"kept"}
    sys.exit(0 if passed else 1)


if __name__ == "__main__":
    main()
