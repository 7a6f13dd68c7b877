"""Notices that the program is still importing its modules.

Servers such as gunicorn and Celery import a program, and then fork. A health check before the fork
would open a connection that all their workers share.
"""

import os
import sys
from typing import Any

_inherited: frozenset[str] = frozenset()  # imports that were running at a fork, and may never end


def are_running() -> bool:
    """Report whether any thread is inside an import. Running __main__ is no import."""
    return bool(_running() - _inherited)


def _running() -> frozenset[str]:
    # A module has a lock from the import of its parent packages until its own last line.
    # A traceback that the program keeps also keeps the released lock alive.
    locks: dict[str, Any] = getattr(sys.modules.get("_frozen_importlib"), "_module_locks", {})
    return frozenset(name for name, lock in locks.copy().items() if getattr(lock(), "count", 0))


def _enter_child() -> None:
    global _inherited
    _inherited = _running()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_enter_child)
