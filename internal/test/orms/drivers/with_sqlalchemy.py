"""Runs the SQLAlchemy example in a session that keeps what it has loaded."""

from functools import partial

from commands import example, keep_pool_busy, serve
from sqlalchemy import create_engine, event
from sqlalchemy.orm import Session
from sqlalchemy_models import Account

engine = create_engine("postgresql://")
session = Session(engine, expire_on_commit=False)
transfer = partial(example(Account), session)

# The session caches an object only while the program refers to it.
loaded = []


def load():
    loaded[:] = session.query(Account).all()


def other_request():
    with Session(engine) as other:
        other.query(Account).all()


def slow(*numbers):
    @event.listens_for(session, "after_flush_postexec", once=True)
    def after_write(*_):
        keep_pool_busy(other_request)

    transfer(*numbers)


serve(load=load, transfer=transfer, slow=slow)
