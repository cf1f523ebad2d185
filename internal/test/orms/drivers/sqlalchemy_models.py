"""The model that the SQLAlchemy drivers share."""

from sqlalchemy import Column, Integer
from sqlalchemy.orm import declarative_base


class Account(declarative_base()):
    __tablename__ = "account"
    id = Column(Integer, primary_key=True)
    balance = Column(Integer)
