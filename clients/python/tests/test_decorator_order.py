"""The two rules of docs/python.md for combining `hold` and `once` with other
decorators. Each rule has a control case that shows what the other order does.
"""

import asyncio
import functools
import unittest

from .bank import DJANGO, SQLALCHEMY, BankTestCase
from .harness import TestCase, eventually, needs
from .test_frameworks import DOCS

# The rules are prose. If one changes, change the code that follows it too.
COMMIT_RULE = (
    "If a decorator commits, as `@transaction.atomic` and many session "
    "decorators do, put it on a separate function, and call that function "
    "under the lock."
)
REGISTER_RULE = (
    "Put `hold` or `once` below other decorators that register the function "
    "or supply an argument, such as `@app.post` and `@app.task`."
)


class PageTest(unittest.TestCase):
    def test_page_states_the_rules_that_these_tests_follow(self):
        page = " ".join((DOCS / "python.md").read_text().split())
        for rule in COMMIT_RULE, REGISTER_RULE:
            with self.subTest(rule):
                self.assertTrue(rule in page, "python.md lacks this rule")


# `commits` is the ORM's decorator, which supplies the parameters in `session`.
SEPARATE_FUNCTION = """
@commits
def write({session}id):
    add_one({session}id)

@lock
def deposit(id):
    write(id)
    return "ok"
"""
LOCK_BELOW = """
@commits
@lock
def deposit({session}id):
    add_one({session}id)
    return "ok"
"""

HOLD = 'hold(lambda id: f"account/{id}", exp=60)'
ONCE = 'once(lambda id: f"deposit/{id}", done=3600)'

DELIVER = """
try:
    print(deposit(1) or "skipped")
except Exception as error:
    print(type(error).__name__)
"""

# A deferred trigger runs during the commit, so it can delay or reject it.
DURING_COMMIT = """
CREATE FUNCTION during_commit() RETURNS trigger LANGUAGE plpgsql
    AS $$ BEGIN {}; RETURN NULL; END $$;
CREATE CONSTRAINT TRIGGER during_commit AFTER UPDATE ON account
    INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION during_commit()
"""


class CommittingDecoratorCases:
    """The cases for an ORM whose `prelude` defines `commits` and `add_one`."""

    def program(self, form, lock):
        return (
            f"{self.prelude}\n"
            "from holdfast_lock import Client\n"
            f"lock = Client().{lock}\n"
            f"{form.format(session=self.session)}{DELIVER}"
        )

    def waiting_owners(self):
        """Counts the owners that wait in the database or for the lock."""
        blocked = self.execute("SELECT pid FROM pg_locks WHERE NOT granted")
        return len(blocked) + len(self.locks.get("account/1").waiters)

    def compete(self, form):
        """Makes two deposits. The first commit is delayed until the second
        owner has got as far as it can."""
        self.execute(DURING_COMMIT.format("PERFORM pg_advisory_xact_lock(1)"))
        self.execute("SELECT pg_advisory_lock(1)")
        owners = []
        for count in 1, 2:
            owner = self.start(self.program(form, HOLD))
            owners.append(owner)
            eventually(
                lambda: owner.poll() is not None
                or self.waiting_owners() == count,
                timeout=60,
                interval=0.05,
            )
        self.execute("SELECT pg_advisory_unlock(1)")
        self.assertEqual([self.finish(each) for each in owners], ["ok\n"] * 2)

    def redeliver(self, form):
        """Delivers a deposit whose commit fails, and then delivers it twice
        more. Returns the outcomes of the redeliveries."""
        self.addCleanup(self.locks.force, "deposit/1/done")
        program = self.program(form, ONCE)
        self.execute(DURING_COMMIT.format("RAISE check_violation"))
        self.assertEqual(self.run_program(program), "IntegrityError\n")
        self.execute("DROP TRIGGER during_commit ON account")
        return self.run_program(program + DELIVER).split()

    def test_separate_function_loses_no_update(self):
        self.compete(SEPARATE_FUNCTION)
        self.assertEqual(self.balances(), [102, 100])

    def test_hold_below_the_decorator_loses_an_update(self):
        self.compete(LOCK_BELOW)
        self.assertEqual(self.balances(), [101, 100])

    def test_separate_function_runs_again_after_a_failed_commit(self):
        self.assertEqual(self.redeliver(SEPARATE_FUNCTION), ["ok", "skipped"])
        self.assertEqual(self.balances(), [101, 100])

    def test_once_below_the_decorator_skips_the_redelivery(self):
        self.assertEqual(self.redeliver(LOCK_BELOW), ["skipped", "skipped"])
        self.assertEqual(self.balances(), [100, 100])


@needs("django")
@needs("psycopg2")
class AtomicTest(CommittingDecoratorCases, BankTestCase):
    session = ""
    prelude = DJANGO + """
from django.db.transaction import atomic as commits

def add_one(id):
    account = Account.objects.get(id=id)
    account.balance += 1
    account.save()
"""


@needs("sqlalchemy")
@needs("psycopg2")
class SessionDecoratorTest(CommittingDecoratorCases, BankTestCase):
    session = "session, "
    prelude = SQLALCHEMY + """
import functools

def commits(function):
    @functools.wraps(function)
    def with_session(*args):
        with Session(primary) as session, session.begin():
            return function(session, *args)
    return with_session

def add_one(session, id):
    session.get(Account, id).balance += 1
"""


def post(app, path):
    """Sends a request to an ASGI application."""
    scope = {
        "type": "http",
        "method": "POST",
        "path": path,
        "headers": [],
        "query_string": b"",
    }

    async def receive():
        return {"type": "http.request"}

    async def send(message):
        pass

    asyncio.run(app(scope, receive, send))


def with_mailer(function):
    """Supplies a function's first argument, and commits nothing."""

    @functools.wraps(function)
    def wrapper(*args):
        return function("mailer", *args)

    return wrapper


class OtherDecoratorsTest(TestCase):
    def locked_functions(self, register):
        """Registers two functions with the decorator `register(name)`. Returns
        a dictionary in which they record whether they ran under the lock."""
        hold = self.locks.hold("order", exp=60)
        locked = {}

        @register("below")
        @hold
        def below():
            locked["below"] = self.locks.check("order")

        @hold
        @register("above")
        def above():
            locked["above"] = self.locks.check("order")

        return locked

    @needs("fastapi")
    def test_fastapi_takes_only_a_lock_below_its_decorator(self):
        from fastapi import FastAPI

        app = FastAPI()
        locked = self.locked_functions(lambda name: app.post(f"/{name}"))
        post(app, "/below")
        post(app, "/above")
        self.assertEqual(locked, {"below": True, "above": False})

    @needs("celery")
    def test_celery_takes_only_a_lock_below_its_decorator(self):
        from celery import Celery

        app = self.enterContext(Celery(broker="memory://"))
        locked = self.locked_functions(lambda name: app.task(name=name))
        # A worker also looks up each task by its name.
        app.tasks["below"].apply(throw=True)
        app.tasks["above"].apply(throw=True)
        self.assertEqual(locked, {"below": True, "above": False})

    def test_once_skips_work_unless_it_is_below_a_supplied_argument(self):
        sent = {"below": [], "above": []}

        @with_mailer
        @self.locks.once(lambda number: f"below/{number}", done=3600)
        def below(mailer, number, language="en"):
            sent["below"].append(number)

        @self.locks.once(lambda number: f"above/{number}", done=3600)
        @with_mailer
        def above(mailer, number, language="en"):
            sent["above"].append(number)

        for send in below, above:
            for number in 7, 8, 7:
                send(number, "de")
        self.assertEqual(sent, {"below": [7, 8], "above": [7]})
