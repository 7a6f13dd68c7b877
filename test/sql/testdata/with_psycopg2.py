"""Writes each line of its input to the report, and prints the SQLSTATE."""

import sys

import psycopg2

db = psycopg2.connect("")
for line in sys.stdin:
    try:
        with db, db.cursor() as cursor:
            cursor.execute("UPDATE reports SET body = %s", (line.strip(),))
        print("00000", flush=True)
    except psycopg2.Error as error:
        print(error.pgcode, flush=True)
