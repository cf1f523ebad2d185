"""Runs the Django example as a view, with ATOMIC_REQUESTS."""

import os

import django
from commands import example, keep_pool_busy, serve
from django.conf import settings
from django.db import connection, models
from django.test import Client
from django.urls import path

settings.configure(
    ALLOWED_HOSTS=["testserver"],
    ROOT_URLCONF="__main__",
    SECRET_KEY="test",
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.postgresql",
            "NAME": os.environ["PGDATABASE"],
            "ATOMIC_REQUESTS": True,
        }
    },
)
django.setup()


class Account(models.Model):
    id = models.IntegerField(primary_key=True)
    balance = models.IntegerField()

    class Meta:
        app_label = "bank"
        db_table = "account"


view = example(Account)
urlpatterns = [
    path("<int:source>/<int:target>/<int:amount>", view),
]


def load():
    list(Account.objects.all())


def transfer(source, target, amount):
    try:
        response = Client().post(f"/{source}/{target}/{amount}")
        assert response.status_code == 204, response
    finally:
        # A server does this after each request, but the test client does not.
        connection.close_if_unusable_or_obsolete()


def other_request():
    load()
    connection.close()


def slow(source, target, amount):
    """Calls the view as a worker would, with no cleanup after a request."""

    def after_write(instance, **_):
        if instance.id == source:
            keep_pool_busy(other_request)

    models.signals.post_save.connect(after_write)
    try:
        view(None, source, target, amount)
    finally:
        models.signals.post_save.disconnect(after_write)


serve(load=load, transfer=transfer, slow=slow)
