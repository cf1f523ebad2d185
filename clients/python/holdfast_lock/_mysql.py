"""Database-specific parts of `fence`, for MySQL and MariaDB."""

import contextlib
import math
from typing import Any

from ._databases import Database, RolledBack, ended
from ._types import Token

# This statement stores a key's version unless a newer one is stored. It also
# locks the row until the transaction ends.
_UPSERT = """INSERT INTO holdfast_fence (`key`, version) VALUES (%s, %s)
ON DUPLICATE KEY UPDATE version = GREATEST(version, VALUES(version))"""

# FOR UPDATE reads the current row instead of the transaction's snapshot.
_IS_NEWEST = """SELECT 1 FROM holdfast_fence
WHERE `key` = %s AND version = %s FOR UPDATE"""

# MySQL error numbers.
_IN_TRANSACTION, _NO_SAVEPOINT, _SHUTDOWN, _KILLED = 1568, 1305, 1053, 1927


class MySQL(Database):
    """MySQL or MariaDB with PyMySQL or mysqlclient."""

    @property
    def closed(self) -> bool:
        # Unlike mysqlclient, PyMySQL clears `open` for a lost connection too.
        return bool(getattr(self.db, "_closed", not self.db.open))

    @property
    def busy(self) -> bool:
        try:
            # MySQL rejects this statement inside a transaction, which reveals
            # that one is open. Outside a transaction it is harmless.
            self._execute("SET TRANSACTION READ WRITE")
            return False
        except Exception as error:
            if _code(error) != _IN_TRANSACTION:
                raise
            return True

    def begin(self, idle: float) -> None:
        """Starts a transaction with an idle timeout of `idle` seconds.

        MySQL and MariaDB have no idle timeout per transaction, so this sets
        the timeout for the whole session, and `restore` resets it.
        """
        self._reject_autocommit(bool(self.db.get_autocommit()))
        self.must_restore = True
        self._execute(
            "SET @holdfast_wait = @@SESSION.wait_timeout, "
            f"SESSION wait_timeout = {math.ceil(idle)}"
        )
        self._execute("START TRANSACTION")
        self._execute("SAVEPOINT holdfast")

    def store_version(self, token: Token) -> bool:
        values = token.key.encode(), token.version
        with contextlib.closing(self.db.cursor()) as cursor:
            cursor.execute(_UPSERT, values)
            cursor.execute(_IS_NEWEST, values)
            return cursor.fetchone() is not None

    def before_commit(self) -> None:
        """Detects whether the transaction has already ended, by checking that
        its savepoint still exists. Some errors, such as a deadlock, roll back
        the whole transaction, which removes the savepoint."""
        try:
            self._execute("RELEASE SAVEPOINT holdfast")
        except Exception as error:
            if _code(error) == _NO_SAVEPOINT:
                raise ended() from error
            raise RolledBack(
                f"the database has ended the transaction: {error}"
            ) from error

    def restore(self) -> None:
        if self.must_restore:
            self._execute("SET SESSION wait_timeout = @holdfast_wait")
            self.must_restore = False

    def is_commit_rejected(self, error: BaseException) -> bool:
        code = _code(error)
        at_the_server = 1000 <= code < 2000 or code >= 3000
        return at_the_server and code not in (_SHUTDOWN, _KILLED)


def _code(error: Any) -> int:
    """Returns the MySQL error number of `error`, or 0."""
    code = error.args[0] if error.args else 0
    return code if isinstance(code, int) else 0
