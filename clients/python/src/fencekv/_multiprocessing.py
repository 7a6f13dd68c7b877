"""Recognizes the processes that multiprocessing starts. They import the program's modules again."""

import sys
import traceback

_FORK_SERVER = "multiprocessing.forkserver", "main"


def is_child() -> bool:
    """Report whether this process is a child of multiprocessing, or its fork server."""
    process = sys.modules.get("multiprocessing.process")
    if not process:
        return False
    if process.parent_process():
        return True
    # A child learns of its parent only after it has imported the main module and its target.
    if getattr(process.current_process(), "_inheriting", False):
        return True
    # A fork server has no mark while it preloads modules.
    return any(
        (frame.f_globals.get("__name__"), frame.f_code.co_name) == _FORK_SERVER
        for frame, _ in traceback.walk_stack(sys._getframe())
    )
