"""Databases that refuse owners whose hold has ended."""

import asyncio
import contextlib
import itertools
import os
import signal
import socket
import sqlite3
import subprocess
import sys
import tempfile
import threading
import unittest
from pathlib import Path

from holdfast_lock import Key, Lost, Token, fence

from .databases import mariadb, postgres
from .harness import SOURCE, TestCase, eventually, needs

with contextlib.suppress(ImportError):  # see needs
    import psycopg
with contextlib.suppress(ImportError):
    import psycopg2
with contextlib.suppress(ImportError):
    import pymysql
with contextlib.suppress(ImportError):
    import MySQLdb
with contextlib.suppress(ImportError):
    import sqlalchemy
    import sqlalchemy.orm

TABLE = "CREATE TABLE entry (id int PRIMARY KEY, amount int NOT NULL)"


def token(version, key="account/1"):
    return Token(key, version)


class FenceCase:
    """Tests for each database, which its class connects to."""

    schema = fence.SCHEMA

    def setUp(self):
        self.db = self.connect()
        cursor = self.db.cursor()
        cursor.execute(self.schema)
        cursor.execute(TABLE)
        self.db.commit()
        self.ids = itertools.count()

    def put(self, cursor, amount):
        values = f"({next(self.ids)}, {amount})"
        cursor.execute(f"INSERT INTO entry VALUES {values}")

    def entries(self, db=None):
        db = db or self.db
        cursor = db.cursor()
        cursor.execute("SELECT amount FROM entry ORDER BY id")
        found = [amount for amount, in cursor.fetchall()]
        db.rollback()
        return found

    def version(self, key="account/1"):
        cursor = self.db.cursor()
        cursor.execute("SELECT * FROM holdfast_fence")
        versions = dict(cursor.fetchall())
        self.db.rollback()
        return versions.get(key) or versions.get(key.encode())

    def test_earlier_owner_writes_nothing(self):
        for version, passes in (18, True), (17, False), (18, True), (19, True):
            with contextlib.ExitStack() as stack:
                if not passes:
                    stack.enter_context(
                        self.assertRaisesRegex(fence.Stale, "17 is stale")
                    )
                with fence.transaction(self.db, token(version)) as cursor:
                    self.put(cursor, version)
        self.assertEqual(self.entries(), [18, 18, 19])

    def test_exception_writes_nothing(self):
        with self.assertRaises(KeyError):
            with fence.transaction(self.db, token(18)) as cursor:
                self.put(cursor, 1)
                raise KeyError
        with fence.transaction(self.db, token(17)) as cursor:
            self.put(cursor, 2)
        self.assertEqual(self.entries(), [2])

    def test_all_versions_are_stored_or_none(self):
        with fence.transaction(self.db, token(5, "b")):
            pass
        with self.assertRaisesRegex(fence.Stale, '"b"'):
            with fence.transaction(self.db, [token(4, "b"), token(7, "a")]):
                self.fail("it is late")
        self.assertIsNone(self.version("a"))
        with fence.transaction(self.db, [token(6, "b"), token(7, "a")]):
            pass
        self.assertEqual((self.version("a"), self.version("b")), (7, 6))

    def test_owner_that_begins_first_is_waited_for(self):
        begun = threading.Event()
        seen = []

        def late():
            db = self.connect()
            begun.wait()
            with fence.transaction(db, token(18)):
                seen.extend(self.entries_inside(db))
            db.close()

        thread = threading.Thread(target=late)
        thread.start()
        with fence.transaction(self.db, token(17)) as cursor:
            begun.set()
            self.put(cursor, 17)
            thread.join(0.1)
        thread.join()
        self.assertEqual(seen, [17])

    def entries_inside(self, db):
        cursor = db.cursor()
        cursor.execute("SELECT amount FROM entry")
        return [amount for amount, in cursor.fetchall()]

    def test_open_transaction_is_refused(self):
        self.put(self.db.cursor(), 1)
        with self.assertRaisesRegex(RuntimeError, "is in a transaction"):
            with fence.transaction(self.db, token(18)):
                self.fail("it may have read before")
        self.db.commit()  # it was left alone
        self.assertEqual(self.entries(), [1])

    def test_transaction_that_its_block_ends_is_an_error(self):
        with self.assertRaisesRegex(fence.OutcomeUnknown, "not protected"):
            with fence.transaction(self.db, token(18)) as cursor:
                self.put(cursor, 1)
                self.db.commit()

    def test_versions_never_decrease(self):
        """Owners meet in any order, with two keys in any order."""
        errors = []

        def work(versions):
            db = self.connect()
            for version in versions:
                keys = ["a", "\uff5e", "\U0001f600"]
                tokens = [token(version, key) for key in keys]
                with contextlib.suppress(fence.Stale):
                    try:
                        with fence.transaction(
                            db, tokens[:: version % 2 or -1]
                        ) as cursor:
                            cursor.execute(
                                "INSERT INTO entry SELECT count(*), "
                                f"{version} FROM entry"
                            )
                    except Exception as error:
                        errors.append(error)
                        raise
            db.close()

        threads = [
            threading.Thread(target=work, args=[range(start, 200, 4)])
            for start in (1, 2, 3, 4)
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        real = [e for e in errors if not isinstance(e, fence.Stale)]
        self.assertEqual(real, [])
        entries = self.entries()
        self.assertEqual(entries, sorted(entries))
        self.assertEqual(entries[-1], 199)


class SQLiteTest(FenceCase, unittest.TestCase):
    def setUp(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        self.path = Path(directory, "data.db")
        super().setUp()
        self.addCleanup(self.db.close)

    def connect(self):
        return sqlite3.connect(self.path, timeout=30)

    def test_connection_that_begins_nothing_itself(self):
        self.db.isolation_level = None
        with self.assertRaises(KeyError):
            with fence.transaction(self.db, token(18)) as cursor:
                self.put(cursor, 1)
                raise KeyError
        with fence.transaction(self.db, token(18)) as cursor:
            self.put(cursor, 2)
        self.assertEqual(self.entries(self.connect()), [2])

    def test_keys_are_shown_in_the_order_of_their_bytes(self):
        keys = ["\U0001f600", "b", "\uff5e", "a"]
        shown = []
        self.db.set_trace_callback(shown.append)
        with fence.transaction(self.db, [token(1, key) for key in keys]):
            pass
        found = [key for line in shown for key in keys if f"'{key}'" in line]
        self.assertEqual(found, ["a", "b", "\uff5e", "\U0001f600"])

    def test_tokens_are_checked(self):
        for words, tokens in (
            ("at least one", []),
            ("invalid fencing token 0", token(0)),
            ("invalid fencing token '17'", token("17")),
            ("invalid fencing token", token(1 << 53)),
            ("different fencing tokens", [token(1), token(2)]),
            ("not 'account/1'", ["account/1"]),
            ("not 7", 7),
        ):
            with self.subTest(words):
                with self.assertRaisesRegex((ValueError, TypeError), words):
                    with fence.transaction(self.db, tokens):
                        self.fail("it has no token")
        with self.assertRaisesRegex(TypeError, "SQLAlchemy, Django, sqlite3"):
            with fence.transaction(object(), token(1)):
                self.fail("it is no database")


class PostgresCase(FenceCase):
    """Tests for the drivers of PostgreSQL."""

    def setUp(self):
        db = self.connect()
        db.autocommit = True
        for table in "holdfast_fence", "entry":
            db.cursor().execute(f"DROP TABLE IF EXISTS {table}")
        db.close()
        super().setUp()
        self.addCleanup(self.db.close)

    def connect(self, host=None):
        address = postgres().address
        if host:
            address = address.replace(postgres().directory, host)
        return self.driver().connect(address)

    def test_autocommit_is_refused(self):
        self.db.autocommit = True
        with self.assertRaisesRegex(RuntimeError, "autocommit"):
            with fence.transaction(self.db, token(18)):
                self.fail("nothing protects it")

    def test_paused_owner_does_not_keep_the_next_one_out(self):
        """Neither if it goes on with a write, nor with its commit."""
        other = self.connect()
        for version, writes in (17, True), (27, False):
            expected = fence.RolledBack
            if writes:
                # Only newer drivers report why the server disconnected.
                expected = (
                    self.driver().OperationalError,
                    self.driver().errors.IdleInTransactionSessionTimeout,
                )
            paused = self.connect()
            with self.assertRaises(expected):
                with fence.transaction(
                    paused, token(version), idle=60
                ) as cursor:
                    self.put(cursor, version)
                    # Shorten the limit only now, so that it cannot end the
                    # transaction before the pause.
                    limit = "idle_in_transaction_session_timeout"
                    cursor.execute(f"SHOW {limit}")
                    self.assertEqual(cursor.fetchone(), ("1min",))
                    cursor.execute(f"SET LOCAL {limit} = 200")
                    with fence.transaction(
                        other, token(version + 1)
                    ) as later:
                        self.put(later, version + 1)
                    if writes:
                        self.put(cursor, version)
        self.assertEqual(self.entries(other), [18, 28])
        other.close()

    def test_commit_after_a_failed_statement_is_an_error(self):
        with self.assertRaisesRegex(fence.RolledBack, "statement failed"):
            with fence.transaction(self.db, token(18)) as cursor:
                self.put(cursor, 1)
                with contextlib.suppress(self.driver().Error):
                    cursor.execute("INSERT INTO entry VALUES (0, 1)")
        self.assertEqual((self.entries(), self.version()), ([], None))

    def test_refused_commit_is_the_error_of_the_database(self):
        self.db.cursor().execute(
            "CREATE TEMP TABLE once (id int UNIQUE DEFERRABLE INITIALLY "
            "DEFERRED)"
        )
        self.db.commit()
        with self.assertRaises(self.driver().IntegrityError):
            with fence.transaction(self.db, token(18)) as cursor:
                cursor.execute("INSERT INTO once VALUES (1), (1)")
        self.assertIsNone(self.version())

    def test_connection_that_ends_during_the_commit_leaves_a_doubt(self):
        with Cutter(postgres()) as cutter:
            db = self.connect(cutter.directory)
            with self.assertRaisesRegex(fence.OutcomeUnknown, "or may not"):
                with fence.transaction(db, token(18)) as cursor:
                    self.put(cursor, 1)
            eventually(self.version)  # it was written
            self.assertEqual(self.entries(), [1])


class MySQLCase(FenceCase):
    """Tests for the drivers of MySQL and MariaDB."""

    schema = fence.MYSQL_SCHEMA

    def setUp(self):
        db = self.driver().connect(unix_socket=mariadb().socket, user="root")
        for statement in "DROP DATABASE IF EXISTS", "CREATE DATABASE":
            db.cursor().execute(f"{statement} fence")
        db.close()
        super().setUp()
        self.addCleanup(self.db.close)

    def connect(self):
        return self.driver().connect(
            unix_socket=mariadb().socket, user="root", database="fence"
        )

    def test_autocommit_is_refused(self):
        self.db.autocommit(True)
        with self.assertRaisesRegex(RuntimeError, "autocommit"):
            with fence.transaction(self.db, token(18)):
                self.fail("nothing protects it")

    def test_paused_owner_does_not_keep_the_next_one_out(self):
        other = self.connect()
        with self.assertRaises(fence.RolledBack):
            with fence.transaction(self.db, token(17), idle=3) as cursor:
                self.put(cursor, 17)
                with fence.transaction(other, token(18)) as later:
                    self.put(later, 18)
        self.assertEqual(self.entries(other), [18])
        other.close()

    def test_session_keeps_its_limit(self):
        def limit():
            cursor = self.db.cursor()
            cursor.execute("SELECT @@wait_timeout")
            (seconds,) = cursor.fetchone()
            self.db.rollback()
            return seconds

        before = limit()
        with fence.transaction(self.db, token(18)):
            pass
        with self.assertRaises(fence.Stale):
            with fence.transaction(self.db, token(17)):
                self.fail("it is late")
        self.assertEqual(limit(), before)


@needs("pymysql")
class PyMySQLTest(MySQLCase, unittest.TestCase):
    def driver(self):
        return pymysql


@needs("MySQLdb")
class MySQLClientTest(MySQLCase, unittest.TestCase):
    def driver(self):
        return MySQLdb


class Cutter:
    """Passes a connection on to PostgreSQL until its commit, whose answer it
    keeps."""

    def __init__(self, server):
        self.directory = tempfile.mkdtemp()
        name = ".s.PGSQL.5432"
        self.path = f"{self.directory}/{name}"
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(self.path)
        self.listener.listen()
        self.server = socket.socket(socket.AF_UNIX)
        self.server.connect(f"{server.directory}/{name}")
        self.thread = threading.Thread(target=self.serve)
        self.thread.start()

    def serve(self):
        client, _ = self.listener.accept()
        back = threading.Thread(target=self.answer, args=[client])
        back.start()
        self.cut = False
        while not self.cut:
            data = client.recv(1 << 16)
            self.cut = b"COMMIT" in data or not data
            self.server.sendall(data)
        client.shutdown(socket.SHUT_RDWR)
        client.close()
        back.join()

    def answer(self, client):
        while data := self.server.recv(1 << 16):
            if self.cut:
                break
            client.sendall(data)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.thread.join()
        self.listener.close()
        self.server.close()
        os.unlink(self.path)
        os.rmdir(self.directory)


@needs("psycopg2")
class Psycopg2Test(PostgresCase, unittest.TestCase):
    def driver(self):
        return psycopg2


@needs("psycopg")
class Psycopg3Test(PostgresCase, unittest.TestCase):
    def driver(self):
        return psycopg

    def test_connection_for_coroutines_is_refused(self):
        async def write():
            db = await psycopg.AsyncConnection.connect(postgres().address)
            async with db:
                with self.assertRaisesRegex(TypeError, "to_thread"):
                    with fence.transaction(db, token(18)):
                        self.fail("nothing is checked")

        asyncio.run(write())


@needs("sqlalchemy")
@needs("pymysql")
@needs("psycopg2")
class SQLAlchemyTest(unittest.TestCase):
    """Each form, on each database."""

    def on_each(self, test):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        host, socket = postgres().directory, mariadb().socket
        for name, url in (
            ("sqlite", f"sqlite:///{directory}/data.db"),
            ("postgres", f"postgresql://fence@/postgres?host={host}"),
            ("mysql", f"mysql+pymysql://root@/mysql?unix_socket={socket}"),
        ):
            with self.subTest(name):
                engine = sqlalchemy.create_engine(url, future=True)
                schema = fence.SCHEMA
                if name == "mysql":
                    schema = fence.MYSQL_SCHEMA
                with engine.begin() as db:
                    for table in "holdfast_fence", "entry":
                        db.exec_driver_sql(f"DROP TABLE IF EXISTS {table}")
                    db.exec_driver_sql(schema)
                    db.exec_driver_sql(TABLE)
                test(engine)
                engine.dispose()

    def test_earlier_owner_writes_nothing(self):
        self.on_each(self.write)

    def write(self, engine):
        insert = sqlalchemy.text("INSERT INTO entry VALUES (:id, 1)")
        session = sqlalchemy.orm.Session(engine)
        scoped = sqlalchemy.orm.scoped_session(
            sqlalchemy.orm.sessionmaker(engine)
        )
        connection = engine.connect()
        for version, db in enumerate((engine, connection, session, scoped), 2):
            with fence.transaction(db, token(version)) as work:
                work.execute(insert, {"id": version})
            with self.assertRaises(fence.Stale):
                with fence.transaction(db, token(version - 1)):
                    self.fail("it is late")
        count = sqlalchemy.text("SELECT count(*) FROM entry")
        self.assertEqual(session.execute(count).scalar(), 4)
        with self.assertRaisesRegex(RuntimeError, "is in a transaction"):
            with fence.transaction(session, token(9)):
                self.fail("it has read before")
        session.close()
        scoped.remove()
        connection.close()

    def test_error_for_asynchronous_objects_names_the_guide(self):
        from sqlalchemy.ext.asyncio import AsyncSession, async_scoped_session

        scoped = async_scoped_session(AsyncSession, threading.get_ident)
        for db in AsyncSession(), scoped:
            with self.assertRaisesRegex(TypeError, "writes.md#asyncsession"):
                with fence.transaction(db, token(1)):
                    self.fail("nothing is checked")

    def test_failed_statement_and_autocommit(self):
        self.on_each(self.fail_on_postgres)

    def fail_on_postgres(self, engine):
        if engine.name != "postgresql":
            return
        insert = sqlalchemy.text("INSERT INTO entry VALUES (1, 1)")
        with self.assertRaises(fence.RolledBack):
            with fence.transaction(engine, token(1)) as work:
                work.execute(insert)
                with contextlib.suppress(sqlalchemy.exc.IntegrityError):
                    work.execute(insert)
        automatic = engine.execution_options(isolation_level="AUTOCOMMIT")
        with self.assertRaisesRegex(RuntimeError, "autocommit"):
            with fence.transaction(automatic, token(1)):
                self.fail("nothing protects it")


@needs("django")
class DjangoTest(unittest.TestCase):
    """The connection of Django, which is in autocommit."""

    def setUp(self):
        from django.conf import settings

        if not settings.configured:
            settings.configure()

    def connect(self, engine, name, host=""):
        from django.db.utils import ConnectionHandler

        options = {"NAME": name, "HOST": host, "USER": "fence"}
        options["ENGINE"] = f"django.db.backends.{engine}"
        db = ConnectionHandler({"default": options})["default"]
        self.addCleanup(db.close)
        return db

    def test_on_sqlite(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        self.use(self.connect("sqlite3", f"{directory}/data.db"))

    @needs("psycopg2")
    def test_on_postgres(self):
        server = postgres().directory
        self.use(self.connect("postgresql", "postgres", server))

    def use(self, db):
        from django.db import IntegrityError

        with db.cursor() as cursor:
            for table in "holdfast_fence", "entry":
                cursor.execute(f"DROP TABLE IF EXISTS {table}")
            cursor.execute(fence.SCHEMA)
            cursor.execute(TABLE)
        for version, passes in (18, True), (17, False), (19, True):
            late = self.assertRaises(fence.Stale)
            with contextlib.nullcontext() if passes else late:
                with fence.transaction(db, token(version)) as cursor:
                    cursor.execute(f"INSERT INTO entry VALUES ({version}, 1)")
        with self.assertRaises(IntegrityError):
            with fence.transaction(db, token(20)) as cursor:
                cursor.execute("INSERT INTO entry VALUES (20, 1)")
                cursor.execute("INSERT INTO entry VALUES (18, 1)")
        with db.cursor() as cursor:
            cursor.execute("SELECT id FROM entry ORDER BY id")
            self.assertEqual(cursor.fetchall(), [(18,), (19,)])
        self.assertTrue(db.get_autocommit())
        with self.assertRaises(KeyError):  # and not OutcomeUnknown
            with fence.transaction(db, token(20)):
                db.in_atomic_block = True  # as in a block of atomic
                db.on_commit(lambda: {}["a mistake"])
                db.in_atomic_block = False
        self.assertTrue(db.get_autocommit())
        db.in_atomic_block = True  # as with ATOMIC_REQUESTS
        with self.assertRaisesRegex(RuntimeError, "in a transaction"):
            with fence.transaction(db, token(20)):
                self.fail("it would be written after the unlock")
        db.in_atomic_block = False


class HoldTest(TestCase):
    """Transactions of what the client holds."""

    def setUp(self):
        self.db = sqlite3.connect(":memory:")
        self.addCleanup(self.db.close)
        self.db.execute(fence.SCHEMA)

    def test_owner_of_exclusive_keys(self):
        with self.locks.hold(["a", "b"]) as early:
            with fence.transaction(self.db, early):
                pass
            tokens = early.tokens
        with self.assertRaises(Lost.__base__):
            with fence.transaction(self.db, early):
                self.fail("its hold has ended")
        grant = self.locks.lock("b")
        with fence.transaction(self.db, grant):
            pass
        self.locks.unlock(grant)
        with self.assertRaisesRegex(fence.Stale, '"b"'):
            with fence.transaction(self.db, tokens):
                self.fail("it is late")

    def test_shared_key_is_refused(self):
        with self.locks.hold(["a", Key("s", "shared")]) as held:
            with self.assertRaisesRegex(ValueError, '"s" is shared'):
                with fence.transaction(self.db, held):
                    self.fail("another owner has another version")


BOOKING = """
import os, signal, sys, {driver}
from holdfast_lock import Client, Lost, fence

who, moment = sys.argv[1:]
db = {driver}.connect({arguments})

def pause(now):
    if now == moment:
        os.kill(os.getpid(), signal.SIGSTOP)

try:
    exp = 30 if moment == "never" else 2
    with Client().hold("seat/12A", wait=30, exp=exp) as held:
        pause("before")
        with fence.transaction(db, held, idle={idle}) as cursor:
            cursor.execute("SELECT who FROM seat WHERE id = '12A'")
            (owner,) = cursor.fetchone()
            pause("within")
            if owner is None:
                cursor.execute(f"UPDATE seat SET who = '{{who}}'")
            pause("at the end")
        if owner is None:
            print("booked", flush=True)
except (Lost, fence.RolledBack, {driver}.Error) as error:
    print(type(error).__name__)
"""


class SeatTest(TestCase):
    """Two processes want one seat, and the first one is paused."""

    def sell(self, driver, arguments, moment, idle=None, meets=None):
        """Pauses Anna until Ben has ended, or until they meet."""
        program = BOOKING.format(
            driver=driver, arguments=arguments, idle=idle
        )

        def start(who, moment):
            return subprocess.Popen(
                [sys.executable, "-c", program, who, moment],
                cwd=SOURCE,
                env={**os.environ, "HOLDFAST_SERVER": self.server.url},
                stdout=subprocess.PIPE,
                text=True,
            )

        anna = start("anna", moment)
        os.waitpid(anna.pid, os.WUNTRACED)
        ben = start("ben", "never")
        if meets:
            eventually(lambda: ben.poll() is not None or meets())
        else:
            ben.wait()
        anna.send_signal(signal.SIGCONT)
        return [ben.communicate()[0], anna.communicate()[0]]

    def prepare(self, db):
        cursor = db.cursor()
        cursor.execute("DROP TABLE IF EXISTS seat")
        cursor.execute(fence.SCHEMA)
        cursor.execute("CREATE TABLE seat (id text PRIMARY KEY, who text)")
        cursor.execute("INSERT INTO seat (id) VALUES ('12A')")
        db.commit()
        db.close()

    def assert_sold_once(self, answers):
        self.assertEqual("".join(answers).count("booked"), 1, answers)

    def test_seat_is_sold_once_on_sqlite(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        for moment in "before", "within", "at the end":
            with self.subTest(moment):
                path = f"{directory}/{moment}.db"
                self.prepare(sqlite3.connect(path))
                arguments = f"{path!r}, timeout=1"
                self.assert_sold_once(self.sell("sqlite3", arguments, moment))

    @needs("psycopg2")
    def test_seat_is_sold_once_on_postgres(self):
        server = postgres()
        for moment in "before", "within", "at the end":
            with self.subTest(moment):
                self.prepare(psycopg2.connect(server.address))
                answers = self.sell("psycopg2", repr(server.address), moment)
                self.assert_sold_once(answers)
                self.assertIn("booked", answers[0])  # the second one

    @needs("psycopg2")
    def test_next_owner_reads_after_the_one_before(self):
        db = psycopg2.connect(postgres().address)
        self.addCleanup(db.close)
        self.prepare(psycopg2.connect(postgres().address))

        def waits():
            cursor = db.cursor()
            cursor.execute("SELECT count(*) FROM pg_locks WHERE NOT granted")
            (count,) = cursor.fetchone()
            db.rollback()
            return count

        answers = self.sell(
            "psycopg2", repr(postgres().address), "within", 60, waits
        )
        self.assert_sold_once(answers)


if __name__ == "__main__":
    unittest.main()
