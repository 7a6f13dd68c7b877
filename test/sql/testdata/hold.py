"""Registers a token, and says so."""

import psycopg2

import fencekv
from fencekv import postgres

with fencekv.Client(timeout=60).lock("reports/daily", ttl=3600) as lease:
    with postgres.register(lease, lambda: psycopg2.connect("")):
        print("RUNS", flush=True)
