"""Runs many Python clients for the table of network faults. See doc.go."""

import os
import sys
import threading
from collections import defaultdict
from contextlib import ExitStack

import fencekv


class Program:
    """One client with all that it has begun. Each method is a call of the test."""

    def ping(self) -> None:
        pass

    def open(self, endpoints: str, ca: str) -> None:
        self.begun = ExitStack()
        self.kv = self.begun.enter_context(fencekv.Client(endpoints.split(","), cacert=ca))

    def get(self, key: str) -> None:
        self.kv.get(key)

    def put(self, key: str) -> None:
        self.kv.put(key, "")

    def lock(self, key: str) -> None:
        self.lease = self.kv.lock(key)
        self.begun.callback(self.lease.release)

    def held(self) -> None:
        self.lease.check()

    def register(self, key: str) -> None:
        self.begun.enter_context(self.kv.register(key, ""))

    def follow(self, layer: str) -> None:
        self.config = self.begun.enter_context(self.kv.config(layer))

    def changed(self) -> None:
        assert "changed" in self.config.current, "the configuration is the old one"

    def watch(self, key: str, after: str) -> None:
        with self.kv.watch(key, after=int(after)) as events:
            next(events)

    def close(self) -> None:
        self.begun.close()


def run(program: Program, call_id: str, call: str, *args: str) -> None:
    failure = ""
    try:
        getattr(program, call)(*args)
    except Exception as error:
        failure = repr(f"{type(error).__name__}: {error}")
    os.write(1, f"{call_id} {failure}\n".encode())


def main() -> None:
    programs: dict[str, Program] = defaultdict(Program)
    for line in sys.stdin:
        call_id, client, *words = line.split()
        threading.Thread(target=run, args=(programs[client], call_id, *words), daemon=True).start()


main()
