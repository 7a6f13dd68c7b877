"""Writes each line of its input to the report, and prints the SQLSTATE."""

import os
import sys

import django
from django.conf import settings
from django.db import DatabaseError, models

database = {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}
settings.configure(DATABASES={"default": database})
django.setup()


class Report(models.Model):
    id = models.IntegerField(primary_key=True)
    body = models.TextField()

    class Meta:
        app_label = "reports"
        db_table = "reports"


for line in sys.stdin:
    try:
        Report(id=1, body=line.strip()).save()
        print("00000", flush=True)
    except DatabaseError as error:
        print(getattr(error.__cause__, "pgcode"), flush=True)
