"""Measure the Python client of fencekv or etcd in a closed loop. See languages.go."""

import importlib
import json
import random
import sys
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import NamedTuple, get_type_hints
from urllib.parse import urlsplit

Operation = Callable[[str], object]


class Plan(NamedTuple):
    store: str
    leader: str
    kind: str
    callers: int
    prefix: str
    keys: int
    size: int
    warmup: float
    seconds: float


@contextmanager
def on_fencekv(plan: Plan) -> Iterator[Operation]:
    import fencekv  # not at the top, because etcd's client runs on an older Python

    kv = fencekv.Client(plan.leader)
    if plan.kind == "fenced write":
        with kv.lock(plan.prefix, ttl=60) as lease:
            yield lambda key: lease.put(key, random.randbytes(plan.size))
    elif plan.kind == "plain put":
        yield lambda key: kv.put(key, random.randbytes(plan.size))
    else:
        yield kv.get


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

    def put(key: str) -> None:
        kv.put(key, random.randbytes(plan.size))

    def read(key: str) -> None:
        if kv.get(key)[0] is None:
            raise KeyError(key)

    with kv:
        kv.put(fence, token)
        yield {"fenced write": write, "plain put": put, "linearizable read": read}[plan.kind]


def measure(plan: Plan, operate: Operation) -> dict[str, object]:
    """Run each caller in a thread, and return a loadOutput."""
    start = time.monotonic() + plan.warmup
    end = start + plan.seconds
    millis: list[float] = []

    def run_caller(_: int) -> None:
        while (sent := time.monotonic()) < end:
            operate(f"{plan.prefix}{random.randrange(plan.keys)}")
            millis.append((time.monotonic() - sent) * 1000)

    def sample_at(moment: float) -> tuple[int, float]:
        time.sleep(max(moment - time.monotonic(), 0))
        return len(millis), time.process_time()

    with ThreadPoolExecutor(plan.callers) as pool:
        callers = pool.map(run_caller, range(plan.callers))
        first, cpu_before = sample_at(start)
        last, cpu_after = sample_at(end)
        list(callers)  # raises the error of a failed call
    return {"Sent": len(millis), "CPU": cpu_after - cpu_before, "Millis": millis[first:last]}


def main() -> None:
    if len(sys.argv) == 1:
        importlib.import_module("etcd3")
        return
    plan = Plan(*(parse(arg) for parse, arg in zip(get_type_hints(Plan).values(), sys.argv[1:])))
    with {"fencekv": on_fencekv, "etcd": on_etcd}[plan.store](plan) as operate:
        print(json.dumps(measure(plan, operate)))


if __name__ == "__main__":
    main()
