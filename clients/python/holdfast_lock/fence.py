"""Fencing for SQL databases: rejects transactions of a former lock owner.

    with locks.hold("seat/12A") as held:
        with fence.transaction(db, held) as cursor:
            cursor.execute("SELECT who FROM seat WHERE id = '12A'")

A process can be paused at any point, and resume after the next owner has
started. To detect that, the database stores the newest fencing token (version)
of each key, and every transaction checks its own token before it reads. The Go
and TypeScript clients use the same table.
"""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any

from ._arguments import Seconds, text
from ._arguments import idle as read_idle
from ._databases import OutcomeUnknown, RolledBack
from ._errors import Invalid, Lost
from ._hold import Held
from ._transactions import opened
from ._types import Grant, Token

__all__ = [
    "MYSQL_SCHEMA",
    "SCHEMA",
    "OutcomeUnknown",
    "RolledBack",
    "Stale",
    "transaction",
]

# Creates the table of fencing tokens, which belongs in the same database as
# the data. Never delete a row, because a former owner would be accepted again.
SCHEMA = """CREATE TABLE IF NOT EXISTS holdfast_fence (
    key text PRIMARY KEY,
    version bigint NOT NULL
)"""

# The equivalent of SCHEMA for MySQL and MariaDB.
MYSQL_SCHEMA = """CREATE TABLE IF NOT EXISTS holdfast_fence (
    `key` varbinary(512) PRIMARY KEY,
    version bigint NOT NULL
) ENGINE=InnoDB"""

_VERSION_END = 1 << 53  # greater than every version

# The default for the `idle` argument of `transaction` when the caller passes
# only tokens, which carry no TTL. It equals the default TTL of a lock.
_IDLE = 10.0


class Stale(Lost):
    """A later owner has already used the database, so this lock has ended. The
    transaction wrote nothing, and a retry would fail too."""

    code = "stale"


@contextmanager
def transaction(
    db: Any,
    owner: Held | Grant | Token | Iterable[Token],
    *,
    idle: Seconds | None = None,
) -> Iterator[Any]:
    """Runs a block in a fenced transaction, or raises Stale if a later owner
    has already run one. Read the data that you change inside the block.
    The block must not commit, roll back or close `db`. To roll back, raise an
    exception.

    `db` is a sqlite3, psycopg2, psycopg, PyMySQL, mysqlclient or Django
    connection, in which case the block receives a cursor. It can also be a
    SQLAlchemy Session, Connection or Engine. `owner` is the result of `hold`
    or `lock`, or the tokens of exclusive locks.

    The next owner has to wait for the transaction, so database servers abort
    it after `idle` seconds without a statement. The default is the lock's TTL
    (`exp`).
    """
    tokens, exp = _tokens_and_ttl(owner)
    limit = exp if idle is None else read_idle(idle)
    with opened(db) as transaction:
        try:
            transaction.begin(limit)
            for token in tokens:
                if not transaction.database.store_version(token):
                    raise Stale(
                        f'key "{token.key}": fencing token {token.version} is '
                        "stale: the database has seen a newer one"
                    )
            yield transaction.work()
            transaction.commit()
        except BaseException:
            transaction.roll_back()
            raise


def _tokens_and_ttl(
    owner: Held | Grant | Token | Iterable[Token],
) -> tuple[list[Token], float]:
    """Returns an owner's tokens and its TTL."""
    if isinstance(owner, Held):
        owner.check()
        _reject_shared(owner)
        return _normalize(owner.tokens), owner._lease.exp
    if isinstance(owner, Grant):
        return _normalize(owner.tokens), owner.exp
    tokens = owner if isinstance(owner, Iterable) else [owner]
    return _normalize(tokens), _IDLE


def _reject_shared(held: Held) -> None:
    for key in held._lease.keys:
        if key["mode"] != "exclusive":
            raise Invalid(
                f'key "{key["key"]}" is shared, so its owners have different '
                "fencing tokens: pass only exclusive keys"
            )


def _normalize(tokens: Iterable[Any]) -> list[Token]:
    """Validates tokens and returns them without duplicates, sorted by the
    bytes of their keys. The clients for all languages use this order, so their
    transactions cannot deadlock."""
    versions: dict[str, int] = {}
    for token in tokens:
        if not isinstance(token, Token):
            raise TypeError(
                "expected the result of hold() or lock(), or its lock tokens, "
                f"not {token!r}"
            )
        key, version = text("key", token.key), token.version
        if type(version) is not int or not 0 < version < _VERSION_END:
            raise Invalid(f'key "{key}": invalid fencing token {version!r}')
        if versions.setdefault(key, version) != version:
            raise Invalid(f'key "{key}" appears with different fencing tokens')
    if not versions:
        raise Invalid("at least one lock token is needed")
    ordered = sorted(versions.items(), key=lambda item: item[0].encode())
    return [Token(key, version) for key, version in ordered]
