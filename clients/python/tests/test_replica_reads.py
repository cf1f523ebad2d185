"""The Django and SQLAlchemy examples of docs/database-writes.md, in
applications that send their reads to a replica.

The replica never catches up, so the second of two transfers overwrites the
first if it reads there. internal/test/orms tests competing and paused owners.
"""

import re

from .bank import DJANGO, SQLALCHEMY, BankTestCase
from .harness import needs
from .test_frameworks import DOCS, example, examples_of

PAGE = DOCS / "database-writes.md"
EXAMPLES = examples_of(PAGE)
PROSE = " ".join(PAGE.read_text().split())

# This advice is prose. If it changes, change the code that follows it too.
RELATED_OBJECTS_ADVICE = (
    'make `db_for_read` return `"default"` while `connection.in_atomic_block` '
    "is true, and add `transaction.atomic()` as the last context manager of "
    "the `with` statement."
)
SESSION_ADVICE = (
    "If your session's `get_bind` sends reads to a replica, use a plain "
    "`Session` on the primary instead."
)

REPLICA = '"replica"'
PRIMARY_IF_ATOMIC = '"default" if connection.in_atomic_block else "replica"'

SERVE_VIEW = """
from django.test import Client as Browser
from django.urls import path

class Router:
    def db_for_read(self, model, **hints):
        return {db_for_read}

    def db_for_write(self, model, **hints):
        return "default"

settings.DATABASE_ROUTERS = [Router()]
urlpatterns = [path("<int:source>/<int:target>/<int:amount>", transfer)]
for url in {urls}:
    print(Browser(raise_request_exception=False).post(url).status_code)
print(Account.objects.get(id=1).balance)
"""

ROUTING_SESSION = """
from sqlalchemy.sql import Select

class RoutingSession(Session):
    def get_bind(self, mapper=None, clause=None, **options):
        return replica if isinstance(clause, Select) else primary
"""


def edit(code, pattern, replacement):
    """Replaces a pattern that must occur in the code exactly once."""
    edited, count = re.subn(pattern, replacement, code)
    if count != 1:
        raise AssertionError(f"expected {pattern} once in:\n{code}")
    return edited


def printed_view():
    return example("from django", EXAMPLES)


def counting_transfers(view):
    """Makes the view also change a related object."""
    return edit(
        view,
        r"( +)account\.save\(\)\n",
        r"\g<0>\1account.owner.transfers += 1\n\1account.owner.save()\n",
    )


def with_atomic(view):
    return edit(view, r"(with locks\.hold.*):", r"\1, transaction.atomic():")


@needs("django")
@needs("psycopg2")
class RouterTest(BankTestCase):
    def post(self, view, db_for_read, urls):
        """Sends a request to each URL, and returns the status codes."""
        serve = SERVE_VIEW.format(db_for_read=db_for_read, urls=urls)
        *statuses, balance = self.run_program(DJANGO + view + serve).split()
        self.assertEqual(balance, "100", "other reads must use the replica")
        return statuses

    def transfer_twice(self, view, db_for_read=REPLICA):
        statuses = self.post(view, db_for_read, ["/1/2/10", "/1/2/1"])
        self.assertEqual(statuses, ["204", "204"])

    def transfers(self):
        return self.execute("SELECT transfers FROM owner ORDER BY id")

    def test_view_loses_no_update(self):
        self.transfer_twice(printed_view())
        self.assertEqual(self.balances(), [89, 111])

    def test_view_without_using_loses_an_update(self):
        self.transfer_twice(printed_view().replace('.using("default")', ""))
        self.assertEqual(self.balances(), [99, 101])

    def test_refreshed_object_loses_no_update(self):
        (refresh,) = re.findall(r"`(refresh_from_db\(.*?\))`", PROSE)
        view = edit(
            printed_view(),
            r"( +)account = .*",
            rf"\1account = loaded[id]\n\1account.{refresh}",
        )
        view = edit(
            view,
            r"( +)keys = ",
            r"\1loaded = Account.objects.in_bulk()\n\g<0>",
        )
        self.transfer_twice(view)
        self.assertEqual(self.balances(), [89, 111])

    def test_related_object_loses_no_update_and_failed_work_rolls_back(self):
        self.assertTrue(RELATED_OBJECTS_ADVICE in PROSE, "the advice changed")
        view = with_atomic(counting_transfers(printed_view()))
        urls = ["/1/2/10", "/1/3/5", "/1/2/1"]  # account 3 does not exist
        statuses = self.post(view, PRIMARY_IF_ATOMIC, urls)
        self.assertEqual(statuses, ["204", "500", "204"])
        self.assertEqual(self.balances(), [89, 111])
        self.assertEqual(self.transfers(), [2, 2])

    def test_related_object_loses_an_update_without_atomic(self):
        view = counting_transfers(printed_view())
        self.transfer_twice(view, PRIMARY_IF_ATOMIC)
        self.assertEqual(self.transfers(), [1, 1])

    def test_related_object_loses_an_update_without_the_router_change(self):
        self.transfer_twice(with_atomic(counting_transfers(printed_view())))
        self.assertEqual(self.transfers(), [1, 1])


@needs("sqlalchemy")
@needs("psycopg2")
class RoutingSessionTest(BankTestCase):
    def transfer_twice(self, session):
        transfer = example("fence.transaction(session", EXAMPLES)
        calls = f"""
for amount in 10, 1:
    with {session} as session:
        transfer(session, 1, 2, amount)
"""
        self.run_program(SQLALCHEMY + ROUTING_SESSION + transfer + calls)

    def test_plain_session_on_the_primary_loses_no_update(self):
        self.assertTrue(SESSION_ADVICE in PROSE, "the advice changed")
        self.transfer_twice("Session(primary)")
        self.assertEqual(self.balances(), [89, 111])

    def test_routing_session_loses_an_update(self):
        self.transfer_twice("RoutingSession()")
        self.assertEqual(self.balances(), [99, 101])
