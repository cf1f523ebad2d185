"""Adapters for the transactions of DB-API drivers, SQLAlchemy and Django."""

import contextlib
import importlib
import inspect
from collections.abc import Callable, Iterator
from typing import Any

from ._databases import (
    Database,
    OutcomeUnknown,
    Postgres,
    RolledBack,
    SQLite,
    ended,
)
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
        # Closing this stack removes the hooks that `begin` adds to an ORM.
        self._hooks = contextlib.ExitStack()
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
        self._hooks.close()
        if not self._owns_connection() or self.database.closed:
            raise ended()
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
            self._hooks.close()
        self._try_restore()
        with contextlib.suppress(Exception):
            self._roll_back()

    def _roll_back(self) -> None:
        self.db.rollback()

    def _try_restore(self) -> None:
        with contextlib.suppress(Exception):
            if self._owns_connection():
                self.database.restore()

    def _owns_connection(self) -> bool:
        """Returns whether `database` may still be used. If the block has
        returned the connection to a pool, another thread may have taken it."""
        return True


class SQLAlchemy(Transaction):
    """A transaction on a SQLAlchemy Connection or Session."""

    def _find(self) -> Database:
        _reject_busy(self.db.in_transaction())
        self._is_session = hasattr(self.db, "flush")
        self._transaction = self.db.begin()
        try:
            self._connection = (
                self.db.connection() if self._is_session else self.db
            )
            return database_of(self._connection.connection.driver_connection)
        except BaseException:
            self._roll_back()
            raise

    def begin(self, idle: float) -> None:
        super().begin(idle)
        if self.database.must_restore:
            self._restore_before_release()

    def _restore_before_release(self) -> None:
        """Arranges to restore the connection's settings if the block ends the
        transaction, before the connection returns to its pool."""
        sqlalchemy = importlib.import_module("sqlalchemy")
        try:
            for name in "commit", "rollback":
                listener = self._connection, name, self._on_end
                sqlalchemy.event.listen(*listener)
                self._hooks.callback(sqlalchemy.event.remove, *listener)
        except sqlalchemy.exc.InvalidRequestError:
            # Old versions, such as 1.4, reject listeners if the engine comes
            # from `execution_options`. Use the private list of callbacks with
            # which those versions reset the isolation level.
            record = self._connection.connection._connection_record
            record.finalize_callback.append(self._on_end)
            self._hooks.callback(self._remove_finalizer, record)

    def _remove_finalizer(self, record: Any) -> None:
        if self._owns_connection():  # otherwise, the pool has removed it
            record.finalize_callback.remove(self._on_end)

    def _on_end(self, connection: Any) -> None:
        self._try_restore()

    def work(self) -> Any:
        return self.db

    def commit(self) -> None:
        if not self._transaction.is_active:
            raise ended()
        if self._connection.invalidated:
            raise RolledBack("the connection was lost inside the block")
        if self._is_session:
            self.db.flush()
            # The session's commit would release the savepoints that the block
            # left open, but `before_commit` may have removed them by then.
            for savepoint in self._open_savepoints():
                savepoint.commit()
        super().commit()

    def _open_savepoints(self) -> list[Any]:
        """Returns the session's savepoints, innermost first. If a listener
        restarts each savepoint, the session can still report one from an
        earlier transaction, which is omitted."""
        savepoints = []
        current = self.db.get_nested_transaction()
        while current is not None and current.nested:
            savepoints.append(current)
            current = current.parent
        return savepoints if current is self._transaction else []

    def _commit(self) -> None:
        try:
            self._transaction.commit()
        except Exception:
            # SQLite keeps the transaction open after it has rejected a commit,
            # but SQLAlchemy considers it ended, and would send no rollback.
            if isinstance(self.database, SQLite) and self._owns_connection():
                self.database.db.rollback()
            raise

    def _roll_back(self) -> None:
        _roll_back_current(self.db)

    def _owns_connection(self) -> bool:
        return not (self._connection.closed or self._connection.invalidated)


def _roll_back_current(db: Any) -> None:
    """Rolls back the outermost transaction of a SQLAlchemy Connection or
    Session. If the block ended the fenced transaction and then continued, that
    is a new transaction."""
    transaction = db.get_transaction()
    if transaction is not None:
        transaction.rollback()


class Django(Transaction):
    """A transaction on a Django connection, which is usually in autocommit
    mode between transactions."""

    def _find(self) -> Database:
        self.db.ensure_connection()
        if self.db.in_atomic_block:
            raise RuntimeError(
                "the connection is in a transaction, which may have read "
                "stale data: call fence.transaction outside atomic(). With "
                "ATOMIC_REQUESTS, apply non_atomic_requests to the view, or "
                "to the dispatch method of a class-based view. In tests, use "
                "TransactionTestCase instead of TestCase"
            )
        self._autocommit = self.db.get_autocommit()
        return database_of(self.db.connection)

    def begin(self, idle: float) -> None:
        self.db.set_autocommit(False)
        super().begin(idle)
        self.db.execute_wrappers.insert(0, self._execute)
        self._hooks.callback(self.db.execute_wrappers.remove, self._execute)

    def _execute(self, execute: Callable[..., Any], *arguments: Any) -> Any:
        """Runs one of the block's statements, unless the block has closed the
        connection. Django then reconnects in autocommit mode, and would store
        the rest of the block's writes."""
        if self.db.autocommit or not self._owns_connection():
            raise ended()
        return execute(*arguments)

    def commit(self) -> None:
        if self._owns_connection() and self.db.needs_rollback:
            raise RolledBack(
                "a statement failed, so Django requires a rollback: do not "
                "catch the exception inside the block, or wrap the statement "
                "in atomic()"
            )
        super().commit()
        self.db.set_autocommit(True)  # also runs the on_commit callbacks
        if not self._autocommit:
            self.db.set_autocommit(False)

    def _roll_back(self) -> None:
        if not self._owns_connection():
            self._disconnect()
            return
        try:
            super()._roll_back()
            self.db.set_autocommit(self._autocommit)
        except Exception:
            self._disconnect()

    def _disconnect(self) -> None:
        """Makes Django reconnect for its next statement."""
        # An inner atomic block leaves this flag set if its connection closes.
        self.db.in_atomic_block = False
        self.db.close()

    def _owns_connection(self) -> bool:
        return self.db.connection is self.database.db


@contextlib.contextmanager
def opened(db: Any) -> Iterator[Transaction]:
    """Yields the `Transaction` adapter for `db`. For a SQLAlchemy Engine, it
    opens a connection first."""
    _reject_async(db)
    if hasattr(db, "session_factory"):
        session = db()  # this thread's session from a scoped_session
        _reject_async(session)
        try:
            yield SQLAlchemy(session)
        except BaseException:
            # After `remove()`, the block's writes go to a new session.
            with contextlib.suppress(Exception):
                if db.registry.has() and db() is not session:
                    _roll_back_current(db())
            raise
    elif hasattr(db, "dialect") and not hasattr(db, "in_transaction"):
        with db.connect() as connection:
            yield SQLAlchemy(connection)
    elif callable(getattr(db, "in_transaction", None)):
        yield SQLAlchemy(db)
    elif hasattr(db, "ensure_connection"):
        yield Django(db)
    else:
        yield Transaction(db)


def _reject_async(db: Any) -> None:
    methods = (getattr(db, name, None) for name in ("commit", "close"))
    if (
        any(inspect.iscoroutinefunction(method) for method in methods)
        or hasattr(db, "run_sync")
        or hasattr(db, "sync_engine")
    ):
        raise TypeError(
            f"{db!r} is asynchronous: check the fencing tokens with SQL (see "
            "docs/database-writes.md#asyncsession), or use a synchronous "
            "connection in asyncio.to_thread"
        )


def _reject_busy(busy: bool) -> None:
    if busy:
        raise RuntimeError(
            "the connection is in a transaction: commit it or roll it back "
            "first, because it may have read stale data"
        )
