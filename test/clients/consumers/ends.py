"""The program of ../ends_test.go. Its argument names the way in which it ends."""

import asyncio
import multiprocessing
import os
import signal
import sys
import threading
import time
from contextlib import closing, suppress

import fencekv

kv, prefix = fencekv.Client(timeout=30), os.environ["OPTIONAL"]
signal.signal(signal.SIGTERM, lambda *_: sys.exit())


def terminate():
    signal.raise_signal(signal.SIGTERM)


def crash():
    raise RuntimeError("crash")


def follow(client=kv):
    return client.follow(prefix, report=len)


def in_thread(trees):
    ready = threading.Event()
    thread = threading.Thread(target=lambda: [ready.set() for _ in trees], daemon=True)
    thread.start()
    ready.wait()
    return thread


def thread(end):
    in_thread(follow())
    end()


def exit_code(end):
    in_thread(follow())
    try:
        end()
    except RuntimeError:
        sys.exit("error: crash")


def late_handler(end):
    in_thread(follow())
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    end()


def closed_thread(end):
    try:
        with closing(follow()) as trees:
            reader = in_thread(trees)
            end()
    finally:
        reader.join()


def body(end):
    for _ in follow():
        end()


def delegated(end):
    def trees():
        yield from follow()

    for _ in trees():
        end()


def task(end):
    async def main():
        async for _ in follow(fencekv.AsyncClient(timeout=30)):
            if end is crash:
                crash()
            asyncio.current_task().cancel()
            await asyncio.sleep(60)

    with suppress(asyncio.CancelledError):
        asyncio.run(main())


def child(end):
    process = multiprocessing.get_context("fork").Process(target=thread, args=(end,))
    process.start()
    process.join()


def config(end):
    kv.config(prefix)
    end()


def config_exit_code(end):
    kv.config(prefix)
    with suppress(SystemExit):
        sys.exit(2)
    if end is crash:
        sys.exit("error: crash")


def config_finally(end):
    config = kv.config(prefix)
    try:
        end()
    finally:
        config.close()


def config_handler(end):
    config = kv.config(prefix)
    signal.signal(signal.SIGTERM, lambda *_: config.close())
    try:
        time.sleep(-1)
    except ValueError:  # has nothing to do with the signal
        end()


def declared(end):
    trees = follow()
    next(trees)
    if end is crash:
        trees.close(failed=True)
        crash()
    try:
        sys.exit(1)
    except SystemExit:  # as in a shutdown hook of Celery
        trees.close(failed=False)


globals()[sys.argv[1]](globals()[sys.argv[2]])
