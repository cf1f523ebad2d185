"""Database-specific parts of `fence`, for SQLite and PostgreSQL."""

import contextlib
import re
import selectors
from typing import Any

from ._errors import Error
from ._types import Token, milliseconds


# Matches the SQLSTATEs that prove that PostgreSQL did not commit. Other
# errors, such as a server shutdown, can be reported even after a successful
# commit.
_COMMIT_REJECTED = re.compile("(?!08|40003)([0-4].|55|P0)...$|57014$")


class OutcomeUnknown(Error):
    """The transaction may or may not have been committed. Either the
    connection was lost during the commit, or the block committed or rolled
    back by itself."""

    code = "outcome_unknown"


class RolledBack(Error):
    """The block succeeded, but nothing was written. Either a statement had
    failed earlier, or the database aborted the transaction."""

    code = "rolled_back"


# This statement stores a key's version unless a newer one is stored, in which
# case it changes no row. When it succeeds, it locks the row until the
# transaction ends, even if the stored version was the same.
_UPSERT = """INSERT INTO holdfast_fence (key, version) VALUES ({0}, {0})
ON CONFLICT (key) DO UPDATE SET version = excluded.version
WHERE holdfast_fence.version <= excluded.version"""


class Database:
    """Wraps a DB-API connection. There is one subclass per database."""

    _placeholder = "%s"  # the driver's parameter marker

    def __init__(self, db: Any) -> None:
        self.db = db

    @property
    def busy(self) -> bool:
        """Whether the connection is in a transaction."""
        raise NotImplementedError

    def begin(self, idle: float) -> None:
        """Starts a transaction that is aborted after `idle` seconds without a
        statement, if the database supports that."""
        raise NotImplementedError

    def store_version(self, token: Token) -> bool:
        """Stores the token's version and returns True, or returns False if a
        newer version is already stored. After a success, the transactions of
        later owners block until this one ends."""
        with contextlib.closing(self.db.cursor()) as cursor:
            values = token.key, token.version
            cursor.execute(_UPSERT.format(self._placeholder), values)
            return bool(cursor.rowcount == 1)

    def before_commit(self) -> None:
        """Raises an error if a commit would write nothing."""
        raise NotImplementedError

    def is_commit_rejected(self, error: BaseException) -> bool:
        """Returns whether `error`, raised by a commit, proves that nothing was
        written."""
        raise NotImplementedError

    def restore(self) -> None:
        """Restores the session settings that `begin` changed."""

    def _execute(self, statement: str) -> None:
        with contextlib.closing(self.db.cursor()) as cursor:
            cursor.execute(statement)

    def _reject_autocommit(self, autocommit: object) -> None:
        if autocommit is True:
            raise RuntimeError(
                "the connection is in autocommit mode, so another owner could "
                "write between the fencing check and your write: set "
                "autocommit to False"
            )

    def _require_transaction(self) -> None:
        if not self.busy:
            raise ended()


def ended() -> OutcomeUnknown:
    return OutcomeUnknown(
        "the transaction ended inside the block, so later statements were "
        "not protected: leave the commit to fence.transaction"
    )


class SQLite(Database):
    _placeholder = "?"

    @property
    def busy(self) -> bool:
        return bool(self.db.in_transaction)

    def begin(self, idle: float) -> None:
        """Takes the write lock before anything is read, because upgrading a
        read lock later could fail."""
        self._reject_autocommit(getattr(self.db, "autocommit", None))
        # SQLAlchemy may already have started the transaction.
        if not self.busy:
            self.db.execute("BEGIN IMMEDIATE")

    def before_commit(self) -> None:
        self._require_transaction()

    def is_commit_rejected(self, error: BaseException) -> bool:
        return type(error).__module__ == "sqlite3"


class Postgres(Database):
    """PostgreSQL with psycopg2 or psycopg 3. Both start a transaction
    implicitly before its first statement."""

    # libpq's transaction statuses.
    _IDLE, _FAILED = 0, 3

    @property
    def busy(self) -> bool:
        return bool(self.db.info.transaction_status != self._IDLE)

    def begin(self, idle: float) -> None:
        """Sets an idle timeout, so that an owner that is paused inside its
        transaction cannot block the next owner."""
        self._reject_autocommit(self.db.autocommit)
        limit = "idle_in_transaction_session_timeout"
        self._execute(f"SET LOCAL {limit} = {milliseconds(idle)}")

    def before_commit(self) -> None:
        if self._has_unread_data():
            try:
                self._execute("SELECT 1")
            except Exception as error:
                raise RolledBack(
                    f"the database has ended the transaction: {error}"
                ) from error
        if self.db.info.transaction_status == self._FAILED:
            raise RolledBack(
                "a statement failed, so PostgreSQL rolls back the whole "
                "transaction: do not catch the exception inside the block, "
                "or wrap the statement in a SAVEPOINT"
            )
        self._require_transaction()

    def is_commit_rejected(self, error: BaseException) -> bool:
        code = getattr(error, "sqlstate", None) or getattr(
            error, "pgcode", None
        )
        return isinstance(code, str) and bool(_COMMIT_REJECTED.match(code))

    def _has_unread_data(self) -> bool:
        """Returns whether the server has sent an unsolicited message, such as
        its reason for closing the connection."""
        with selectors.DefaultSelector() as selector:
            selector.register(self.db.fileno(), selectors.EVENT_READ)
            return bool(selector.select(0))
