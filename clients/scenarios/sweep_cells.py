"""The cells of sweep.py: which client makes which call in which outage."""

import itertools
import random
from typing import NamedTuple

from drivers import CLIENTS

WAITS = "zero", "finite", "endless"

# Each call of a round, with the waits from which it draws one.
CALLS = (
    ("hold", ["zero"]),
    ("hold", ["finite"]),
    ("hold", ["endless"]),
    ("queued", ["finite", "endless"]),  # a hold behind another owner's lock
    ("nested", WAITS),  # a hold within one that has a long TTL
    ("shared", WAITS),  # a hold on the last permit of a semaphore
    ("once", WAITS),  # a job for which a second machine waits
    ("slot", WAITS),  # the second of two slots
    ("cancelled", WAITS),  # a hold that is given up, and requested again
    ("abandoned", ["finite", "endless"]),  # also gives up a queued request
)

MOMENTS = "connection", "request", "response", "renewal", "unlock"

NETWORK_FAULTS = (
    "stall",  # all data is held back, and then delivered
    "responses",  # only the responses are held back
    "blackhole",  # old connections stay silent forever, and new ones stall
    "reset",  # old connections are reset, and new ones are refused
    "late",  # like stall, but old connections recover after the new ones
    "old",  # only old connections stall
    "ghost",  # the client sees a reset, but what it sent arrives at the end
)
SERVER_FAULTS = "pause", "restart"
FAULTS = NETWORK_FAULTS + SERVER_FAULTS

# One slow renewal succeeds, and then all data is held back, as in a stall.
# Unlike the other faults, it can start only at a renewal.
FADE = "fade"

# The clients' pings, races, timeouts and patience, and their sums, in seconds.
# FAILOVER.md describes them.
TIMERS = 0.5, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 12, 15, 16
LENGTHS = [t + side for t in TIMERS for side in (-0.25, 0.25)] + [11, 13.5, 20]

TTLS = 3, 10, 30
DEPLOYMENTS = "single", "cluster", "redis"

# The outage affects all servers, or only the one in use. With "last", the
# client lists the servers in reverse, so it starts at a cluster's follower.
SCOPES = "all", "first", "last"


class Cell(NamedTuple):
    client: str
    call: str
    wait: str
    moment: str
    step: int  # which message of that moment starts the outage, from 1
    fault: str
    length: float  # of the outage, in seconds
    ttl: int  # in seconds
    deployment: str
    scope: str

    def __str__(self) -> str:
        return ",".join(map(str, self))


def parse_cell(text: str) -> Cell:
    """Is the inverse of `str`. Raises ValueError if the text is no cell."""
    fields = zip(Cell.__annotations__.values(), text.split(","), strict=True)
    cell = Cell(*(kind(field) for kind, field in fields))
    for value, choices in (
        (cell.client, CLIENTS),
        (cell.call, dict(CALLS)),
        (cell.wait, WAITS),
        (cell.moment, MOMENTS),
        (cell.fault, (*FAULTS, FADE)),
        (cell.deployment, DEPLOYMENTS),
        (cell.scope, SCOPES),
    ):
        if value not in choices:
            raise ValueError(f"{value!r} is not one of {', '.join(choices)}")
    return cell


# These cells guard against known faults that a sample would often miss.
FIXED = [parse_cell(text) for text in (
    # The cleanup of an attempt that has timed out must spare the retry's lock.
    "typescript,hold,zero,request,1,stall,8.25,30,single,all",
    "typescript,hold,zero,response,1,responses,7.75,30,cluster,all",
    "typescript,once,zero,request,1,pause,7.75,30,single,all",
    # A short lock's loss must be reported during the renewal of a long lock.
    "threads,nested,endless,renewal,1,stall,6.25,3,single,all",
    "asyncio,nested,endless,renewal,1,stall,6.25,3,single,all",
    # A lock must survive a renewal that fails. Go retries within one renewal
    # for a fifth of the TTL, so the outage has to be longer.
    *(f"{c},hold,zero,renewal,1,reset,6.25,30,single,all" for c in CLIENTS),
    # The TTL must count from a renewal's request, not from its response.
    *(f"{c},hold,zero,renewal,2,fade,11,10,single,all" for c in CLIENTS),
)]


def steps(call: str, moment: str) -> int:
    """Returns how many messages of a call can start the outage."""
    if moment == "connection":
        return 1
    if moment == "renewal":
        return 2  # a client's first renewal may need a new connection
    if call == "once":
        return 2  # it also checks and locks the done marker
    if call == "slot" and moment != "unlock":
        return 3  # it requests the seat, and then each number
    return 1


def round_of(client: str, seed: int) -> list[Cell]:
    """Returns every combination of call, moment and fault in a random order.
    The other fields are drawn."""
    draw = random.Random(f"{client} {seed}")
    outages = [*itertools.product(MOMENTS, FAULTS), ("renewal", FADE)]
    cells = [
        Cell(
            client,
            call,
            draw.choice(waits),
            moment,
            draw.randint(1, steps(call, moment)),
            fault,
            float(draw.choice(LENGTHS)),
            draw.choice(TTLS),
            draw.choice(DEPLOYMENTS),
            draw.choice(SCOPES),
        )
        for call, waits in CALLS
        for moment, fault in outages
    ]
    draw.shuffle(cells)
    return cells
