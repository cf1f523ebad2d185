"""Database-specific parts of `fence`, for SQLite and PostgreSQL."""

import contextlib
import logging
import re
from typing import Any

from ._errors import Error
from ._types import Token, milliseconds

_log = logging.getLogger("holdfast_lock")

# Matches the SQLSTATEs that prove that PostgreSQL did not commit. Other
# errors, such as a server shutdown, can be reported even after a successful
# commit.
_COMMIT_REJECTED = re.compile("(?!08|40003)([0-4].|55|P0)...$|57014$")


class OutcomeUnknown(Error):
    """The transaction may or may not have been committed. Either the
    connection was lost during the commit, or the block committed, rolled back
    or closed the connection by itself."""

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
        self.must_restore = False  # whether `restore` has anything to do

    @property
    def closed(self) -> bool:
        """Whether the program has closed the connection, possibly after a
        commit. A lost connection does not count as closed."""
        raise NotImplementedError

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
        """Raises an error if a commit would write nothing, or would store
        writes from outside the transaction that `begin` started."""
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


def ended() -> OutcomeUnknown:
    return OutcomeUnknown(
        "the transaction ended inside the block, so later statements were "
        "not protected: do not commit, roll back or close the connection "
        "inside fence.transaction"
    )


class SQLite(Database):
    _placeholder = "?"

    @property
    def closed(self) -> bool:
        try:
            self.db.cursor().close()
        except self.db.ProgrammingError:
            return True
        return False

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
        self._execute("SAVEPOINT holdfast")

    def before_commit(self) -> None:
        """Checks that the savepoint still exists. If the block has ended the
        transaction, its next write starts one without the savepoint."""
        try:
            self._execute("RELEASE SAVEPOINT holdfast")
        except self.db.OperationalError as error:
            if "no such savepoint" in str(error):
                raise ended() from error
            raise

    def is_commit_rejected(self, error: BaseException) -> bool:
        return type(error).__module__ == "sqlite3"


class Postgres(Database):
    """PostgreSQL with psycopg2 or psycopg 3. Both start a transaction
    implicitly before its first statement."""

    # libpq's transaction statuses.
    _IDLE, _FAILED = 0, 3

    @property
    def closed(self) -> bool:
        # For a lost connection, psycopg2 sets `closed` to 2, and psycopg 3
        # sets `broken`.
        return self.db.closed == 1 and not getattr(self.db, "broken", False)

    @property
    def busy(self) -> bool:
        return bool(self.db.info.transaction_status != self._IDLE)

    def begin(self, idle: float) -> None:
        """Sets an idle timeout, so that an owner that is paused inside its
        transaction cannot block the next owner. Also marks the transaction
        for `before_commit`. Both settings end with the transaction."""
        self._reject_autocommit(self.db.autocommit)
        limit = "idle_in_transaction_session_timeout"
        self._execute(
            f"SELECT set_config('{limit}', '{milliseconds(idle)}', true), "
            "set_config('holdfast.fenced', 'on', true) AS fenced"
        )

    def before_commit(self) -> None:
        if self.db.info.transaction_status == self._FAILED:
            raise RolledBack(
                "a statement failed, so PostgreSQL rolls back the whole "
                "transaction: do not catch the exception inside the block, "
                "or wrap the statement in a SAVEPOINT"
            )
        if not self.busy:
            raise ended()
        if self._is_true("current_setting('holdfast.fenced', true) = 'on'"):
            return
        # The block ended the fenced transaction, and a later statement started
        # this one. That can be correct if the block has only read since.
        if self._is_true("txid_current_if_assigned() IS NOT NULL"):
            raise ended()
        _log.warning("%s", ended())

    def is_commit_rejected(self, error: BaseException) -> bool:
        code = getattr(error, "sqlstate", None) or getattr(
            error, "pgcode", None
        )
        return isinstance(code, str) and bool(_COMMIT_REJECTED.match(code))

    def _is_true(self, condition: str) -> bool:
        """Evaluates an SQL condition, or raises RolledBack."""
        try:
            with contextlib.closing(self.db.cursor()) as cursor:
                cursor.execute(f"SELECT 1 AS found WHERE {condition}")
                return bool(cursor.rowcount == 1)
        except self.db.Error as error:
            raise RolledBack(
                f"the database has ended the transaction: {error}"
            ) from error
