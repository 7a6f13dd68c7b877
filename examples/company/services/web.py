"""A Python service that takes new settings without a restart. Usage: web.py ENVIRONMENT NAME"""

import signal
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import fencekv


@dataclass(frozen=True)
class Settings:
    timeout: int
    host: str
    pool: int
    password: str = field(repr=False)


def connect(settings: Settings) -> None:
    """A real service would ask its database. Here, a file of passwords plays that."""
    if settings.password not in Path(settings.host).read_text().splitlines():
        raise PermissionError("the database refuses the password")


def check(document: Any) -> Settings:
    """Raises if the service can't work with a document. The old settings then stay."""
    db = document["db"]
    settings = Settings(document["timeout"], db["host"], db["pool"], db["password"])
    if settings.timeout <= 0:
        raise ValueError("timeout must be positive")
    connect(settings)
    return settings


def show(settings: Settings) -> None:
    print(settings, flush=True)


def main(env: str, name: str) -> None:
    def health() -> None:
        """Runs every five seconds. A rollout undoes a change that makes it raise."""
        connect(config.current)

    signal.signal(signal.SIGTERM, lambda *_: sys.exit())  # so that a stop doesn't count as a crash
    kv = fencekv.Client()
    layers = [f"cfg/{env}/defaults/", f"cfg/{env}/web/", f"secrets/{env}/web/"]
    with kv.config(
        layers, name=name, check=check, retry_check_for=5, on_change=show, health=health,
        cache=f"{name}.json",
    ) as config:
        show(config.current)
        while True:  # a real service reads config.current once for each request
            time.sleep(0.5)  # signal.pause would miss a SIGTERM that reaches another thread


if __name__ == "__main__":
    main(*sys.argv[1:])
