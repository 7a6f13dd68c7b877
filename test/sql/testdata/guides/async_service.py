"""A service of ../../guide_checks_python_test.go: the guide's example for FastAPI.

The options replace its check with one that takes a connection and doesn't give it back.
"""

import asyncio
import os

import libraries
from sqlalchemy import text
from sqlalchemy.ext.asyncio import async_scoped_session, async_sessionmaker, create_async_engine

engine = create_async_engine("postgresql+psycopg://")
example = os.environ["EXAMPLE"].replace('"shop/"', '"app/"')
if not os.environ["CHECKED"]:
    example = example.replace(", health=health", "")
guide = {"engine": engine}
exec(example, guide)
app = guide["app"]

if "scoped" in libraries.OPTIONS:
    Session = async_scoped_session(async_sessionmaker(engine), asyncio.current_task)

    async def query_in_task():
        await Session.execute(text("SELECT 1"))

    guide["health"] = query_in_task

if "django" in libraries.OPTIONS:
    from asgiref.sync import sync_to_async

    query = libraries.with_django()["query"]

    async def query_like_the_orm():
        await sync_to_async(query)(1)

    guide["health"] = query_like_the_orm


@app.get("/")
async def select(n: int):
    async with engine.connect() as connection:
        return await connection.scalar(text(f"SELECT {n}"))
