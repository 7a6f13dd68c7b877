"""The consumer of ../stages_test.go. With the argument asyncio, it uses AsyncClient."""

import asyncio
import json
import signal
import sys

import fencekv

verdicts: list[str] = []


def use(tree: fencekv.Tree) -> None:
    print(json.dumps({key: entry.text for key, entry in tree.items()}), flush=True)
    verdicts.append(input())
    if verdicts[-1] not in ("accept", "crash"):
        raise ValueError(verdicts[-1])


def work() -> None:
    if verdicts[-1] != "accept":
        sys.exit(verdicts[-1])


async def follow() -> None:
    task = asyncio.current_task()
    assert task
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)

    async def report(tree: fencekv.Tree) -> None:
        await asyncio.to_thread(use, tree)

    trees = fencekv.AsyncClient().follow("app/", report=report, name="asyncio")
    try:
        async for _ in trees:
            work()
    except asyncio.CancelledError:
        pass
    finally:
        await trees.aclose()


if "asyncio" in sys.argv:
    asyncio.run(follow())
else:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    for _ in fencekv.Client().follow("app/", report=use, name="Python"):
        work()
