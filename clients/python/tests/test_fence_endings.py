"""Fenced blocks that commit, roll back, close or lose their connection."""

import contextlib
import itertools
import tempfile
import unittest

from holdfast_lock import Token, fence

from . import fence_users as users
from .harness import needs

with contextlib.suppress(ImportError):  # see needs
    import sqlalchemy
with contextlib.suppress(ImportError):
    from django.db.transaction import atomic, on_commit

TOKEN = Token("account/1", 18)
SESSIONS = users.Session, users.ScopedSession, users.BoundSession
SQLALCHEMY = *SESSIONS, users.Connection, users.Engine
ALL = users.Driver, users.Django, *SQLALCHEMY


class Declined(Exception):
    pass


def put(user, id):
    user.run(f"INSERT INTO entry VALUES ({id})")


class EndingsCase:
    """Tests for every driver."""

    kinds = ALL

    @classmethod
    def setUpClass(cls):
        directory = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.backend = cls.database(cls.driver, directory)
        cls.addClassCleanup(cls.backend.observer.close)
        cls.backend.observe(cls.backend.schema)
        cls.backend.observe("CREATE TABLE IF NOT EXISTS entry (id int)")
        cls.timeout = cls.backend.observe(cls.backend.show_timeout)

    def each(self, kinds, *variants):
        supported = [kind for kind in kinds if kind in self.kinds]
        return itertools.product(supported, *variants)

    @contextlib.contextmanager
    def using(self, kind, **settings):
        self.backend.observe("DELETE FROM entry")
        with contextlib.ExitStack() as stack:
            yield kind(self.backend, stack, **settings)

    def assert_clean(self, user, stored):
        """Checks that the next user finds the original settings, that only the
        entries `stored` remain, and that another block succeeds."""
        self.assertEqual(user.run(self.backend.show_timeout), self.timeout)
        user.commit()  # would store a pending write
        if isinstance(user, users.Django):
            autocommit = user.db.settings_dict["AUTOCOMMIT"]
            self.assertEqual(user.db.get_autocommit(), autocommit)
            self.assertEqual(user.db.execute_wrappers, [])
        with user.transaction(TOKEN):
            put(user, 9)
        found = self.backend.observe("SELECT id FROM entry ORDER BY id")
        self.assertEqual(found, [*stored, 9])

    def check_ending(self, ending, error, words, stored=()):
        """Runs blocks that write, end their transaction with `ending`, and may
        write again. A block that then raises keeps its own exception, and any
        other block raises `error`."""
        both = False, True
        for kind, writes, raises in self.each(self.kinds, both, both):
            expected = (Declined, "balance") if raises else (error, words)
            with (
                self.subTest(kind.__name__, writes=writes, raises=raises),
                self.using(kind) as user,
            ):
                with self.assertRaisesRegex(*expected):
                    with user.transaction(TOKEN):
                        put(user, 1)
                        self.end(user, ending)
                        if writes:
                            with contextlib.suppress(Exception):
                                put(user, 2)
                        if raises:
                            raise Declined("insufficient balance")
                user.resume(ending)
                self.assert_clean(user, stored)

    def end(self, user, ending):
        if ending == "disconnect":
            (id,) = user.run(self.backend.show_id)
            self.backend.disconnect(id)
        else:
            getattr(user, ending)()

    def test_block_that_commits_stores_no_later_write(self):
        self.check_ending("commit", fence.OutcomeUnknown, "inside the", [1])

    def test_block_that_rolls_back_stores_nothing(self):
        self.check_ending("rollback", fence.OutcomeUnknown, "inside the")

    def test_block_that_closes_stores_nothing(self):
        self.check_ending("close", fence.OutcomeUnknown, "inside the")

    def test_savepoints_do_not_end_the_transaction(self):
        for (kind,) in self.each(SQLALCHEMY):
            with self.subTest(kind.__name__), self.using(kind) as user:
                with user.transaction(TOKEN):
                    timeout = user.run(self.backend.show_timeout)
                    with user.db.begin_nested():
                        put(user, 1)
                    with contextlib.suppress(Declined), user.db.begin_nested():
                        put(user, 2)
                        raise Declined
                    self.assertEqual(
                        user.run(self.backend.show_timeout), timeout
                    )
                self.assert_clean(user, [1])

    def test_open_savepoint_shares_the_outcome_of_the_block(self):
        for kind, raises in self.each(SQLALCHEMY, (False, True)):
            with self.subTest(kind.__name__), self.using(kind) as user:
                with contextlib.suppress(Declined), user.transaction(TOKEN):
                    put(user, 1)
                    user.db.begin_nested()
                    put(user, 2)
                    if raises:
                        raise Declined
                self.assert_clean(user, [] if raises else [1, 2])

    def test_block_commits_although_a_listener_restarts_its_savepoint(self):
        def restart(session, ended):
            if ended.nested:
                self.assertLess(next(restarts), 10, "the commit never ends")
                session.begin_nested()

        for (kind,) in self.each([users.Session]):
            restarts = itertools.count()
            with self.using(kind) as user:
                listener = user.db, "after_transaction_end", restart
                sqlalchemy.event.listen(*listener)
                with user.transaction(TOKEN):
                    user.db.begin_nested()
                    put(user, 1)
                sqlalchemy.event.remove(*listener)
                self.assert_clean(user, [1])


class ServerCase(EndingsCase):
    """Tests for the drivers of database servers."""

    def test_block_that_loses_its_connection_stores_nothing(self):
        self.check_ending("disconnect", fence.RolledBack, "has ended|was lost")

    def test_orm_reconnects_after_a_loss_between_blocks(self):
        for (kind,) in self.each([users.Django, users.Connection, *SESSIONS]):
            with self.subTest(kind.__name__), self.using(kind) as user:
                (id,) = user.run(self.backend.show_id)
                user.commit()
                self.backend.disconnect(id)
                with self.assertRaises(Exception), user.transaction(TOKEN):
                    put(user, 1)
                self.assert_clean(user, [])


class PostgresCase(ServerCase):
    database = users.Postgres

    def test_block_that_only_reads_after_its_commit_gets_a_warning(self):
        for (kind,) in self.each([users.Driver, users.Django]):
            with self.subTest(kind.__name__), self.using(kind) as user:
                with self.assertLogs("holdfast_lock", "WARNING"):
                    with user.transaction(TOKEN):
                        put(user, 1)
                        user.commit()
                        user.run("SELECT id FROM entry")
                self.assert_clean(user, [1])


class MariaDBCase(ServerCase):
    database = users.MariaDB

    def test_connection_is_not_used_after_its_return_to_the_pool(self):
        def statements(db):
            status = db.exec_driver_sql("SHOW STATUS LIKE 'Questions'")
            return int(status.one()[1])

        endings = "commit", "rollback", "close"
        for kind, ending in (
            *self.each([users.Session, users.ScopedSession], endings),
            (users.Connection, "close"),
        ):
            with (
                self.subTest(kind.__name__, ending=ending),
                self.using(kind) as user,
            ):
                with self.assertRaises(fence.OutcomeUnknown):
                    with user.transaction(TOKEN):
                        self.end(user, ending)
                        other = user.stack.enter_context(user.engine.connect())
                        before = statements(other)
                self.assertEqual(statements(other), before + 1)

    def test_long_lived_connection_collects_no_listeners(self):
        with self.using(users.Connection) as user:
            self.assert_clean(user, [])
            self.assertEqual(list(user.db.dispatch.rollback), [])


class DjangoCase:
    """Tests for the drivers that Django supports."""

    def test_atomic_and_on_commit_work_inside_the_block(self):
        with self.using(users.Django) as user:
            with user.transaction(TOKEN), atomic(durable=True):
                put(user, 1)
                on_commit(lambda: put(user, 3))
                with contextlib.suppress(Declined), atomic():
                    put(user, 2)
                    raise Declined
            self.assert_clean(user, [1, 3])

    def test_django_reconnects_after_a_failure_inside_atomic(self):
        errors = {"close": fence.OutcomeUnknown}
        if isinstance(self, ServerCase):
            errors["disconnect"] = Exception  # depends on the driver
        for ending, error in errors.items():
            with self.subTest(ending), self.using(users.Django) as user:
                with self.assertRaises(error):
                    with user.transaction(TOKEN), atomic():
                        put(user, 1)
                        self.end(user, ending)
                self.assert_clean(user, [])

    def test_transaction_that_django_marked_for_rollback_is_not_stored(self):
        with self.using(users.Django) as user:
            with self.assertRaises(fence.RolledBack), user.transaction(TOKEN):
                # Methods such as bulk_create use atomic in this way.
                with contextlib.suppress(Declined), atomic(savepoint=False):
                    put(user, 1)
                    raise Declined
            self.assert_clean(user, [])

    def test_autocommit_stays_off(self):
        with self.using(users.Django, AUTOCOMMIT=False) as user:
            with user.transaction(TOKEN):
                put(user, 1)
            with self.assertRaises(Declined), user.transaction(TOKEN):
                raise Declined
            self.assert_clean(user, [1])

    def test_error_inside_atomic_names_the_remedies(self):
        remedies = "non_atomic_requests.*dispatch.*TransactionTestCase"
        with self.using(users.Django) as user, atomic():
            with self.assertRaisesRegex(RuntimeError, remedies):
                with user.transaction(TOKEN):
                    self.fail("the block ran inside another transaction")


@needs("django")
@needs("sqlalchemy")
class SQLiteTest(EndingsCase, DjangoCase, unittest.TestCase):
    database, driver = users.SQLite, "sqlite3"

    def test_rejected_commit_leaves_no_write_pending(self):
        self.backend.observe(
            "CREATE TABLE node (id int PRIMARY KEY, "
            "parent int REFERENCES node DEFERRABLE INITIALLY DEFERRED)"
        )
        for kind in ALL:
            with self.subTest(kind.__name__), self.using(kind) as user:
                user.run("PRAGMA foreign_keys = on")
                user.commit()
                with self.assertRaisesRegex(Exception, "FOREIGN KEY"):
                    with user.transaction(TOKEN):
                        put(user, 1)
                        user.run("INSERT INTO node VALUES (1, 2)")
                self.assert_clean(user, [])


@needs("django")
@needs("sqlalchemy")
@needs("psycopg2")
class Psycopg2Test(PostgresCase, DjangoCase, unittest.TestCase):
    """Django 4.2 and later use psycopg 3 instead, if it is installed."""

    driver = "psycopg2"


@needs("sqlalchemy")
@needs("psycopg")
class Psycopg3Test(PostgresCase, unittest.TestCase):
    driver = "psycopg"

    @property
    def kinds(self):
        if sqlalchemy.__version__.startswith("1."):  # lacks this driver
            return [users.Driver]
        return [users.Driver, *SQLALCHEMY]


@needs("sqlalchemy")
@needs("pymysql")
class PyMySQLTest(MariaDBCase, unittest.TestCase):
    driver = "pymysql"
    # An engine's options affect only how MySQL's settings are restored.
    kinds = users.Driver, users.SessionWithOptions, *SQLALCHEMY


@needs("django")
@needs("sqlalchemy")
@needs("MySQLdb")
class MySQLClientTest(MariaDBCase, DjangoCase, unittest.TestCase):
    driver = "MySQLdb"


if __name__ == "__main__":
    unittest.main()
