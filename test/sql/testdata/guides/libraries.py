"""Sets up each library as its manual says.

A function returns the names that the guide's code uses, and select, which serves one request.
hook is what a program may have to keep its pool from its children.
"""

import os

OPTIONS = os.environ["OPTIONS"].split()


def with_sqlalchemy():
    from sqlalchemy import create_engine, text
    from sqlalchemy.orm import scoped_session, sessionmaker

    engine = create_engine("postgresql+psycopg://")
    Session = scoped_session(sessionmaker(engine))
    hook = {"before": engine.dispose}

    def select(n):
        try:
            return Session.scalar(text(f"SELECT {n}"))
        finally:
            Session.remove()

    return locals()


def with_django():
    import django
    from django.conf import settings
    from django.core import signals
    from django.db import connection

    database = {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}
    database["OPTIONS"] = {"pool": "pool" in OPTIONS}
    settings.configure(DATABASES={"default": database})
    django.setup()
    assert connection.vendor  # loads the driver, as models do
    inherited = []

    def forget_pools():
        inherited.extend(connection._connection_pools.values())
        connection._connection_pools.clear()

    hook = {"after_in_child": forget_pools}

    def query(n):
        with connection.cursor() as cursor:
            cursor.execute(f"SELECT {n}")
            return cursor.fetchone()[0]

    def select(n):
        try:
            return query(n)
        finally:
            signals.request_finished.send(None)

    return locals()


def with_peewee():
    from peewee import PostgresqlDatabase
    from playhouse.pool import PooledPostgresqlDatabase

    if "pool" in OPTIONS:
        db = PooledPostgresqlDatabase(os.environ["PGDATABASE"], max_connections=4)
        hook = {"before": db.close_idle}
    else:
        db = PostgresqlDatabase(os.environ["PGDATABASE"])

    def select(n):
        with db.connection_context():
            return db.execute_sql(f"SELECT {n}").fetchone()[0]

    return locals()
