"""Writes each line of its input to the report, and prints the SQLSTATE."""

import sys

import sqlalchemy

engine = sqlalchemy.create_engine("postgresql+psycopg2://")
for line in sys.stdin:
    try:
        with engine.begin() as db:
            db.execute(sqlalchemy.text("UPDATE reports SET body = :body"), {"body": line.strip()})
        print("00000", flush=True)
    except sqlalchemy.exc.DBAPIError as error:
        print(error.orig.pgcode, flush=True)
