"""Every type of `db` that `fence.transaction` accepts, behind one interface.

Each class takes a `Backend` and an ExitStack that receives its cleanup.
"""

import contextlib
import importlib

from holdfast_lock import fence

from .databases import mariadb, postgres
from .harness import eventually

with contextlib.suppress(ImportError):  # see needs
    import sqlalchemy
    import sqlalchemy.orm
with contextlib.suppress(ImportError):
    import django.conf
    import django.db


def query(db, statement):
    """Runs a statement on a DB-API connection, and returns the first column
    of its result."""
    with contextlib.closing(db.cursor()) as cursor:
        cursor.execute(statement)
        rows = cursor.fetchall() if cursor.description else []
        return [row[0] for row in rows]


class Backend:
    """A database and one of its drivers."""

    schema = fence.SCHEMA

    def __init__(self, driver, directory):
        self.driver = importlib.import_module(driver)
        self.directory = directory
        self.observer = self.connect()

    def observe(self, statement):
        """Runs and commits a statement on a separate connection."""
        result = query(self.observer, statement)
        self.observer.commit()
        return result


class SQLite(Backend):
    show_timeout = "PRAGMA busy_timeout"

    def connect(self):
        return self.driver.connect(f"{self.directory}/data.db")

    def url(self):
        return f"sqlite:///{self.directory}/data.db"

    def django_settings(self):
        return {
            "ENGINE": "django.db.backends.sqlite3",
            "NAME": f"{self.directory}/data.db",
        }


class Postgres(Backend):
    show_timeout = "SHOW idle_in_transaction_session_timeout"
    show_id = "SELECT pg_backend_pid()"

    def connect(self):
        return self.driver.connect(postgres().address)

    def url(self):
        driver, host = self.driver.__name__, postgres().directory
        return f"postgresql+{driver}://fence@/postgres?host={host}"

    def django_settings(self):
        return {
            "ENGINE": "django.db.backends.postgresql",
            "NAME": "postgres",
            "HOST": postgres().directory,
            "USER": "fence",
        }

    def disconnect(self, pid):
        self.observe(f"SELECT pg_terminate_backend({pid})")
        find = f"SELECT 1 FROM pg_stat_activity WHERE pid = {pid}"
        eventually(lambda: not self.observe(find))


class MariaDB(Backend):
    schema = fence.MYSQL_SCHEMA
    show_timeout = "SELECT @@wait_timeout"
    show_id = "SELECT connection_id()"

    def connect(self):
        return self.driver.connect(
            unix_socket=mariadb().socket, user="root", database="mysql"
        )

    def url(self):
        driver, path = self.driver.__name__.lower(), mariadb().socket
        return f"mysql+{driver}://root@/mysql?unix_socket={path}"

    def django_settings(self):
        return {
            "ENGINE": "django.db.backends.mysql",
            "NAME": "mysql",
            "HOST": mariadb().socket,
            "USER": "root",
        }

    def disconnect(self, id):
        self.observe(f"KILL {id}")
        find = f"SELECT 1 FROM information_schema.processlist WHERE id = {id}"
        eventually(lambda: not self.observe(find))


class User:
    """A program that passes its attribute `db` to `fence.transaction`."""

    def transaction(self, token):
        return fence.transaction(self.db, token, idle=600)

    def run(self, statement):
        return query(self.db, statement)

    def commit(self):
        self.db.commit()

    def rollback(self):
        self.db.rollback()

    def close(self):
        self.db.close()

    def resume(self, ending):
        """Does what the library requires of any program before it continues
        after `ending`, such as "close" or "disconnect"."""


class Driver(User):
    def __init__(self, backend, stack):
        self.backend = backend
        self.db = backend.connect()
        stack.callback(self.discard)

    def discard(self):
        with contextlib.suppress(self.backend.driver.Error):
            self.db.close()

    def resume(self, ending):
        if ending in ("close", "disconnect"):
            self.discard()
            self.db = self.backend.connect()


class Django(User):
    def __init__(self, backend, stack, **settings):
        if not django.conf.settings.configured:
            django.conf.settings.configure()
        databases = {"default": backend.django_settings() | settings}
        handler = django.db.ConnectionHandler(databases)
        django.db.connections["default"] = handler["default"]
        self.db = django.db.connection
        stack.callback(self.close)


class Session(User):
    def __init__(self, backend, stack):
        # The pool has one connection, so the next user gets the same one.
        self.engine = sqlalchemy.create_engine(
            backend.url(),
            future=True,
            poolclass=sqlalchemy.pool.QueuePool,
            pool_size=1,
            max_overflow=0,
        )
        stack.callback(self.engine.dispose)
        self.stack = stack
        self.db = self.open()
        stack.callback(self.close)

    def open(self):
        return sqlalchemy.orm.Session(self.engine)

    def run(self, statement):
        result = self.db.execute(sqlalchemy.text(statement))
        return result.scalars().all() if result.returns_rows else []


class SessionWithOptions(Session):
    def open(self):
        engine = self.engine.execution_options(logging_token="bank")
        return sqlalchemy.orm.Session(engine)


class ScopedSession(Session):
    def open(self):
        factory = sqlalchemy.orm.sessionmaker(self.engine)
        return sqlalchemy.orm.scoped_session(factory)

    def close(self):
        self.db.remove()


class BoundSession(Session):
    def open(self):
        connection = self.stack.enter_context(self.engine.connect())
        return sqlalchemy.orm.Session(connection)


class Connection(Session):
    def open(self):
        return self.engine.connect()

    def resume(self, ending):
        if ending == "close":
            self.db = self.open()


class Engine(Connection):
    @contextlib.contextmanager
    def transaction(self, token):
        self.db.close()
        try:
            with fence.transaction(self.engine, token, idle=600) as self.db:
                yield
        finally:
            self.db = self.open()

    def resume(self, ending):
        pass
