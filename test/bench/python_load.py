"""Measure the Python client of fencekv or etcd in a closed loop. A failed call ends the run."""

import importlib
import json
import random
import sys
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import NamedTuple
from urllib.parse import urlsplit

import fencekv

Operation = Callable[[str], object]


class Plan(NamedTuple):
    store: str
    leader: str
    writes: bool
    callers: int
    prefix: str
    keys: int
    size: int
    warmup: float
    seconds: float


@contextmanager
def on_fencekv(plan: Plan) -> Iterator[Operation]:
    kv = fencekv.Client(plan.leader)
    if not plan.writes:
        yield kv.get
        return
    with kv.lock(plan.prefix, ttl=60) as lease:
        yield lambda key: lease.put(key, random.randbytes(plan.size))


@contextmanager
def on_etcd(plan: Plan) -> Iterator[Operation]:
    """Send the same requests as etcd_load.go."""
    leader = urlsplit(plan.leader)
    kv = importlib.import_module("etcd3").client(leader.hostname, leader.port, timeout=10)
    fence, token, ops = "fence/bench", str(2**64 - 1), kv.transactions

    def write(key: str) -> None:
        request = "requests/" + uuid.uuid4().hex
        applied, _ = kv.transaction(
            compare=[ops.value(fence) == token, ops.create(request) == 0],
            success=[ops.put(key, random.randbytes(plan.size)), ops.put(request, f"{key} {token}")],
            failure=[],
        )
        if not applied:
            raise RuntimeError(f"the write of {key} was refused")

    def read(key: str) -> None:
        if kv.get(key)[0] is None:
            raise KeyError(key)

    with kv:
        kv.put(fence, token)
        yield write if plan.writes else read


def measure(plan: Plan, operate: Operation) -> dict[str, float]:
    """Return the fields of a result in store.go."""
    start = time.monotonic() + plan.warmup
    end = start + plan.seconds
    calls: list[tuple[float, float]] = []

    def run_caller(_: int) -> None:
        while (sent := time.monotonic()) < end:
            operate(f"{plan.prefix}{random.randrange(plan.keys)}")
            calls.append((sent, time.monotonic()))

    cpu = time.process_time()
    with ThreadPoolExecutor(plan.callers) as pool:
        list(pool.map(run_caller, range(plan.callers)))
    cpu = time.process_time() - cpu
    millis = sorted((done - sent) * 1000 for sent, done in calls if start <= done < end)
    if not millis:
        return {"Sent": len(calls)}
    return {
        "Operations": len(millis),
        "Sent": len(calls),
        "Seconds": plan.seconds,
        "PerSecond": len(millis) / plan.seconds,
        "P50": millis[len(millis) // 2],
        "P99": millis[len(millis) * 99 // 100],
        "Max": millis[-1],
        "ClientCPU": cpu * len(millis) / len(calls),
    }


def main() -> None:
    plan = Plan(**json.loads(sys.argv[1]))
    with {"fencekv": on_fencekv, "etcd": on_etcd}[plan.store](plan) as operate:
        print(json.dumps(measure(plan, operate)))


if __name__ == "__main__":
    main()
