cat >sale.py <<'end'
import threading, django, holdfast_lock
from django.conf import settings
settings.configure(ALLOWED_HOSTS=["testserver"], ROOT_URLCONF="__main__", DATABASES={
    "default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "seats.db", "ATOMIC_REQUESTS": True}})
django.setup()
from django.db import connection, models, transaction
from django.http import HttpResponse
from django.test import Client
from django.urls import path
class Seat(models.Model):
    id, show, buyer = models.AutoField(primary_key=True), models.IntegerField(), models.TextField(null=True)
    class Meta: app_label = "theatre"
locks, answers = holdfast_lock.Client(), []
exec(open("seats.py").read())
urlpatterns = [path("buy/<int:show>", buy)]
with connection.schema_editor() as editor: editor.create_model(Seat)
Seat.objects.bulk_create(Seat(show=show) for show in range(20))
def visit(name):
    for show in range(20): answers.append(Client().get(f"/buy/{show}", {"name": name}).content)
visitors = [threading.Thread(target=visit, args=[name]) for name in ("anna", "ben", "cleo")]
for each in visitors: each.start()
for each in visitors: each.join()
print(answers.count(b"sold"), "sold,", answers.count(b"sold out"), "refused")
end
PYTHONPATH="$SOURCE/clients/python" PYTHONDONTWRITEBYTECODE=1 /usr/bin/python3 sale.py 2>&1 | grep '^20 sold, 40 refused'
