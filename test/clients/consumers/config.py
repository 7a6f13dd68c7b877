"""The program of ../config_test.go. With the argument asyncio, it uses AsyncClient."""

import asyncio
import os
import queue
import signal
import sys
from contextlib import suppress

import fencekv

ends = queue.SimpleQueue()
verdicts = []
failures = []  # that the listener still has to raise


def show(event, document):
    os.write(1, f"{event} {document['mode']} {document['db']['id']}\n".encode())


def check(document):
    show("check", document)
    verdicts.append(os.read(0, 1000).decode().strip())  # sys.stdin has a lock, which the exit needs
    if verdicts[-1].startswith("fail "):
        count = int(verdicts[-1].removeprefix("fail "))
        failures.extend(ValueError("halfway") for _ in range(count))
    elif verdicts[-1] not in ("accept", "crash"):
        raise ValueError(verdicts[-1])


def on_change(document):
    show("reuse" if "used" in document else "change", document)
    document["used"] = True
    if verdicts[-1] == "crash":
        ends.put("crash")
    if failures:
        raise failures.pop()


async def on_change_in_loop(document):
    await asyncio.sleep(0)
    on_change(document)


def follow(kind):
    return kind(timeout=int(os.environ["TIMEOUT_MS"]) / 1000).config(
        os.environ["LAYERS"].split(","),
        optional=filter(None, os.environ["OPTIONAL"].split(",")),
        name=os.environ["NAME"],
        cache=os.environ["CACHE"],
        check=check,
        retry_check_for=int(os.environ["RETRY_MS"]) / 1000,
        on_change=on_change if kind is fencekv.Client else on_change_in_loop,
        **({"strict_cache": False} if os.environ["ANY_CACHE"] else {}),
    )


def run_child(config):
    child = os.fork()
    if not child:
        config.close()
        sys.exit()
    assert os.waitpid(child, 0)[1] == 0


def await_end():
    while True:
        with suppress(queue.Empty):  # Python may sleep through a signal
            return ends.get(timeout=0.1)


def work(config):
    show("started", config.current)
    if await_end() == "crash":
        raise RuntimeError("crash")


async def work_in_loop():
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, ends.put, "stop")
    async with follow(fencekv.AsyncClient) as config:
        await asyncio.to_thread(work, config)
    return config


signal.signal(signal.SIGTERM, lambda *_: ends.put("stop"))
try:
    if "asyncio" in sys.argv:
        config = asyncio.run(work_in_loop())
    else:
        config = follow(fencekv.Client)
        if os.environ["FORK"]:
            run_child(config)
        work(config)
        config.close()
except (fencekv.Error, ValueError) as error:
    print("failed", getattr(error, "code", "other"))
    raise
show("stopped", config.current)
