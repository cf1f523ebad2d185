"""Accounts in PostgreSQL, and programs that change them through an ORM."""

import contextlib
import itertools
import os
import subprocess
import sys

from holdfast_lock import fence

from .databases import postgres
from .harness import SOURCE, TestCase, release_only

TABLES = """
CREATE TABLE owner (id int PRIMARY KEY, transfers int NOT NULL);
CREATE TABLE account (
    id int PRIMARY KEY,
    balance int NOT NULL,
    owner_id int NOT NULL REFERENCES owner
);
INSERT INTO owner VALUES (1, 0), (2, 0);
INSERT INTO account VALUES (1, 100, 1), (2, 100, 2);
"""

# Each program starts with DJANGO or SQLALCHEMY.
DJANGO = """
import os
import django
from django.conf import settings
from django.db import models

def database(name):
    return {"ENGINE": "django.db.backends.postgresql", "NAME": name}

settings.configure(
    ALLOWED_HOSTS=["testserver"],
    ROOT_URLCONF="__main__",
    SECRET_KEY="test",
    DATABASES={
        "default": database(os.environ["PRIMARY"]) | {"ATOMIC_REQUESTS": True},
        "replica": database(os.environ["REPLICA"]),
    },
)
django.setup()

class Owner(models.Model):
    id = models.IntegerField(primary_key=True)
    transfers = models.IntegerField()

    class Meta:
        app_label, db_table = "bank", "owner"

class Account(models.Model):
    id = models.IntegerField(primary_key=True)
    balance = models.IntegerField()
    owner = models.ForeignKey(Owner, models.PROTECT)

    class Meta:
        app_label, db_table = "bank", "account"
"""

SQLALCHEMY = """
import os
from sqlalchemy import Column, Integer, create_engine
from sqlalchemy.orm import Session, declarative_base

primary = create_engine("postgresql+psycopg2:///" + os.environ["PRIMARY"])
replica = create_engine("postgresql+psycopg2:///" + os.environ["REPLICA"])

class Account(declarative_base()):
    __tablename__ = "account"
    id = Column(Integer, primary_key=True)
    balance = Column(Integer)
"""

_numbers = itertools.count()


def _connect(database):
    import psycopg2

    connection = psycopg2.connect(postgres().address, dbname=database)
    connection.autocommit = True
    return contextlib.closing(connection)


@release_only
class BankTestCase(TestCase):
    """Gives each test a primary database, in which the accounts 1 and 2 have a
    balance of 100, and a read-only replica that never catches up."""

    def setUp(self):
        number = next(_numbers)
        primary, replica = f"primary_{number}", f"replica_{number}"
        with _connect("postgres") as admin, admin.cursor() as cursor:
            cursor.execute(f"CREATE DATABASE {primary}")
            cursor.execute(f"CREATE DATABASE {replica}")
        with _connect(replica) as db, db.cursor() as cursor:
            cursor.execute(TABLES + fence.SCHEMA)
            cursor.execute(
                f"ALTER DATABASE {replica} "
                "SET default_transaction_read_only = on"
            )
        self.db = self.enterContext(_connect(primary))
        self.execute(TABLES + fence.SCHEMA)
        self.environment = {
            **os.environ,
            "HOLDFAST_SERVER": self.server.url,
            "PGHOST": postgres().directory,
            "PGUSER": self.db.info.user,
            "PRIMARY": primary,
            "REPLICA": replica,
        }

    def execute(self, statement):
        """Runs SQL on the primary, and returns the result's first column."""
        with self.db.cursor() as cursor:
            cursor.execute(statement)
            return [row[0] for row in cursor] if cursor.description else []

    def balances(self):
        return self.execute("SELECT balance FROM account ORDER BY id")

    def start(self, program):
        process = subprocess.Popen(
            [sys.executable, "-c", program],
            cwd=SOURCE,
            env=self.environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def finish(self, process):
        """Waits until a program has succeeded, and returns its output."""
        output, errors = process.communicate(timeout=120)
        self.assertEqual(process.returncode, 0, errors)
        return output

    def run_program(self, program):
        return self.finish(self.start(program))
