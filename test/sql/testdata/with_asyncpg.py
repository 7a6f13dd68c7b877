"""Writes each line of its input to the report, and prints the SQLSTATE."""

import asyncio
import os
import sys

import asyncpg


async def main() -> None:
    # The pool sends RESET ALL whenever it gets a connection back.
    async with asyncpg.create_pool(min_size=1, max_size=1, statement_cache_size=0) as pool:
        for line in sys.stdin:
            try:
                async with pool.acquire() as db, db.transaction():
                    await db.execute("SELECT fencekv_use($1)", os.environ["PGAPPNAME"])
                    await db.execute("UPDATE reports SET body = $1", line.strip())
                print("00000", flush=True)
            except asyncpg.PostgresError as error:
                print(error.sqlstate, flush=True)


asyncio.run(main())
