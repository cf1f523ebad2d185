"""Adapters for the transactions of DB-API drivers, SQLAlchemy and Django."""

import contextlib
import inspect
from collections.abc import Iterator
from typing import Any

from ._databases import Database, OutcomeUnknown, Postgres, SQLite
from ._mysql import MySQL

_DRIVERS = {
    "sqlite3": SQLite,
    "psycopg": Postgres,
    "psycopg2": Postgres,
    "pymysql": MySQL,
    "MySQLdb": MySQL,
}


def database_of(db: Any) -> Database:
    """Returns the `Database` wrapper for a DB-API connection."""
    _reject_async(db)
    for kind in type(db).__mro__:
        package = kind.__module__.partition(".")[0]
        if package in _DRIVERS:
            return _DRIVERS[package](db)
    raise TypeError(
        f"db: must be a connection from a supported library (SQLAlchemy, "
        f"Django, {', '.join(_DRIVERS)}), not {db!r}"
    )


class Transaction:
    """A transaction on a DB-API connection."""

    def __init__(self, db: Any) -> None:
        """Raises RuntimeError if the connection is already in a
        transaction."""
        self.db = db
        self.database = self._find()

    def _find(self) -> Database:
        database = database_of(self.db)
        _reject_busy(database.busy)
        return database

    def begin(self, idle: float) -> None:
        self.database.begin(idle)

    def work(self) -> Any:
        """Returns the object that the fenced `with` block receives. For a
        DB-API connection, this is a cursor."""
        return self.db.cursor()

    def commit(self) -> None:
        """Commits. Raises OutcomeUnknown if the commit fails in a way that
        does not prove a rollback."""
        self.database.before_commit()
        self.database.restore()
        try:
            self._commit()
        except Exception as error:
            # SQLAlchemy and Django wrap the driver's exception.
            cause = getattr(error, "orig", error.__cause__) or error
            if self.database.is_commit_rejected(cause):
                raise
            raise OutcomeUnknown(
                "the connection ended during the commit, so the transaction "
                f"may or may not have been committed: {error}"
            ) from error

    def _commit(self) -> None:
        self.db.commit()

    def roll_back(self) -> None:
        """Rolls back, ignoring errors because the connection may be closed."""
        with contextlib.suppress(Exception):
            self.database.restore()
        with contextlib.suppress(Exception):
            self._roll_back()

    def _roll_back(self) -> None:
        self.db.rollback()


class SQLAlchemy(Transaction):
    """A transaction on a SQLAlchemy Connection or Session."""

    def _find(self) -> Database:
        _reject_busy(self.db.in_transaction())
        self._transaction = self.db.begin()
        try:
            is_session = hasattr(self.db, "flush")
            connection = self.db.connection() if is_session else self.db
            return database_of(connection.connection.driver_connection)
        except BaseException:
            self._roll_back()
            raise

    def work(self) -> Any:
        return self.db

    def commit(self) -> None:
        if hasattr(self.db, "flush"):
            self.db.flush()
        super().commit()

    def _commit(self) -> None:
        self._transaction.commit()

    def _roll_back(self) -> None:
        self._transaction.rollback()


class Django(Transaction):
    """A transaction on a Django connection, which is in autocommit mode
    between transactions."""

    def _find(self) -> Database:
        self.db.ensure_connection()
        _reject_busy(self.db.in_atomic_block)
        return database_of(self.db.connection)

    def begin(self, idle: float) -> None:
        self.db.set_autocommit(False)
        super().begin(idle)

    def commit(self) -> None:
        super().commit()
        self.db.set_autocommit(True)  # also runs the on_commit callbacks

    def _roll_back(self) -> None:
        try:
            super()._roll_back()
        except Exception:
            self.db.close()  # as atomic does, so that Django reconnects
            raise
        self.db.set_autocommit(True)


@contextlib.contextmanager
def opened(db: Any) -> Iterator[Transaction]:
    """Yields the `Transaction` adapter for `db`. For a SQLAlchemy Engine, it
    opens a connection first."""
    _reject_async(db)
    if hasattr(db, "session_factory"):
        db = db()  # this thread's session from a scoped_session
    if hasattr(db, "dialect") and not hasattr(db, "in_transaction"):
        with db.connect() as connection:
            yield SQLAlchemy(connection)
    elif callable(getattr(db, "in_transaction", None)):
        yield SQLAlchemy(db)
    elif hasattr(db, "ensure_connection"):
        yield Django(db)
    else:
        yield Transaction(db)


def _reject_async(db: Any) -> None:
    commit = getattr(db, "commit", None)
    if inspect.iscoroutinefunction(commit) or hasattr(db, "run_sync"):
        raise TypeError(
            f"{db!r} is asynchronous: use a synchronous connection in "
            "asyncio.to_thread"
        )


def _reject_busy(busy: bool) -> None:
    if busy:
        raise RuntimeError(
            "the connection is in a transaction: commit it or roll it back "
            "first, because it may have read stale data"
        )
