"""Each job prints its connection, and waits for seven others. Every fifth job rolls back."""

import os
import sys
import threading

import django
from django.conf import settings
from django.db import close_old_connections, connection, models, transaction
from halod import Halod

url, file = sys.argv[1:]
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": file, "OPTIONS": {"timeout": 60}}})
django.setup()
together = threading.Barrier(8)


class Bill(models.Model):
    class Meta:
        app_label, db_table = "shop", "bill"


def bill(message):
    close_old_connections()
    with transaction.atomic():
        os.write(1, b"%d\n" % id(connection.connection))
        together.wait()
        Bill.objects.create(id=message["data"])
        transaction.set_rollback(message["data"] % 5 == 0)


connection.ensure_connection()
Halod(url).consume("work", bill, match="job:*", concurrency=8, lease=120)
