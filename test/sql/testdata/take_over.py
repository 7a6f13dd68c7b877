"""Checks that a holder's transactions pass, and that those of the one before don't.

An argument is the SQLSTATE for a connection that has the holder's name. PER_TRANSACTION=true says
that the table ignores names.
"""

import os
import sys
from contextlib import closing
from typing import Any

import psycopg2

import fencekv
from fencekv import postgres


def connect() -> Any:
    return psycopg2.connect("")


def write(name: str, first: str = "") -> str:
    """Return the SQLSTATE of a write. Without a first statement, the connection has the name."""
    with closing(psycopg2.connect("", application_name="web" if first else name)) as db:
        try:
            with db, db.cursor() as cursor:
                if first:
                    cursor.execute(first, [name])
                cursor.execute("UPDATE reports SET body = 'python'")
        except psycopg2.Error as error:
            return str(error.pgcode)
    return "00000"


beginnings = ["SELECT fencekv_use(%s)"]
if os.environ.get("PER_TRANSACTION") != "true":
    beginnings.append("SELECT set_config('application_name', %s, true)")

with fencekv.Client(timeout=60) as kv:
    with kv.lock("reports/daily", ttl=3600) as a, postgres.register(a, connect) as late:
        pass
    with kv.lock("reports/daily", ttl=3600) as b, postgres.register(b, connect) as current:
        for first in beginnings:
            states = write(current, first), write(late, first), write("web")
            assert states == ("00000", "FK409", "FK428"), states
        for state in sys.argv[1:]:
            assert write(current) == state, current
