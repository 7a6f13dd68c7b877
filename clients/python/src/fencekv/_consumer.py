"""A follower that reports to rollouts, and takes part in their stages. The store decides all."""

import os
import threading
from collections.abc import Callable, Generator
from concurrent.futures import Future
from contextlib import closing, suppress
from typing import Any, NamedTuple

from . import _cancel, _exit, _log
from ._call import Call, Kind
from ._caller import Caller, backoff
from ._errors import Error
from ._files import Lane
from ._follow import Follower
from ._jobs import in_new_thread
from ._report import STOPPED, Reporter, reason_for
from ._types import Tree, parse_entry

_POLL = 25  # seconds. Proxies take a longer silence for a failure of the node


class View(NamedTuple):
    """The keys that a consumer may use, and the revisions of the changes that they lack."""

    tree: Tree
    held: list[int]
    is_canary: bool


class Consumer(Generator[Tree, None, None]):
    """A generator that any thread can close. A plain one can't tell close from being dropped."""

    def __init__(self, loop: Loop) -> None:
        self._loop = loop
        self._trees = loop.trees()

    def __iter__(self) -> Generator[Tree, None, None]:
        return self._trees  # yield from calls close after a crash, too

    def send(self, value: None) -> Tree:
        return self._trees.send(value)

    def throw(self, *error: Any) -> Tree:
        return self._trees.throw(*error)

    def stopping(self) -> None:
        """End the health checks, like Config.stopping."""
        self._loop.stop_checks()

    def close(self, *, failed: bool | None = None) -> None:
        """End the loop. failed works as in Config.close."""
        self._end(_exit.is_caller_orderly(failed))

    def _end(self, orderly: bool) -> None:
        self._loop.stop(orderly)
        if self._loop.paused_in:
            with suppress(ValueError):  # its thread has just continued it, and sees the stop
                self._trees.close()


class _Stopped(Exception):
    pass


class Loop:
    """Passes each new view to use, reports the result, and yields the views that it accepts."""

    def __init__(
        self,
        caller: Caller,
        read: Callable[[str], Tree],
        keep_leased: bool,
        reporter: Reporter,
        use: Callable[[Tree], object],
    ) -> None:
        self._follower = Follower(caller, reporter.prefixes[0], self._read_tree, keep_leased)
        self._admission = _Admission(caller, reporter)
        self._read = read
        self._reporter = reporter
        self._use = use
        self._stopped = False
        self._pid: int | None = None  # where the loop has begun
        self._checking = False
        self.paused_in: threading.Thread | None = None  # runs the body of the program's loop
        _exit.Sigterm.observe()  # the loop may run in a thread, which can't do that

    def trees(self) -> Generator[Tree, None, None]:
        self._pid = os.getpid()
        forget_exit = _exit.at_exit(self._on_exit)
        orderly = False  # also after GeneratorExit, which may mean that the body has crashed
        try:
            _exit.Sigterm.observe()
            with closing(self._admission), closing(self._accepted_trees()) as trees:
                for tree in trees:
                    self._check_running()
                    self.paused_in = threading.current_thread()
                    yield tree
                    self.paused_in = None
                    _exit.Sigterm.observe()
        except _Stopped:
            pass
        except (KeyboardInterrupt, SystemExit, _cancel.Cancelled) as error:
            orderly = _exit.is_orderly(error) or not self._checking
            raise
        finally:
            self._close_report(orderly)
            forget_exit()

    def stop(self, orderly: bool) -> None:
        self._close_report(orderly)
        self._stopped = True

    def stop_checks(self) -> None:
        self._reporter.stop_checks()

    def _accepted_trees(self) -> Generator[Tree, None, None]:
        shown, reason = None, ""
        with closing(self._follower.every_tree(self._has_news)) as trees:
            for tree, held, is_canary in filter(None, map(self._admission.view_of, trees)):
                about = tree.store_id, tree.revision, held, is_canary
                keys = tree.store_id, [(e.key, e.revision, e.missing) for e in tree.values()]
                if is_new := keys != shown:
                    shown = keys
                    self._reporter.send("trying", *about)
                    self._check_running()
                    self._checking = True
                    reason = _try(self._use, tree)
                    self._checking = False
                state = "refused" if reason else "healthy"
                self._reporter.send(state, *about, reason=reason)
                if is_new and not reason:
                    yield tree

    def _on_exit(self, orderly: bool) -> None:
        """The loop is not ended here, because its thread might begin another one."""
        thread = self.paused_in
        abandoned = thread and (thread is threading.main_thread() or not thread.is_alive())
        self._close_report(orderly and not abandoned and _exit.may_have_been_told_to_stop())

    def _close_report(self, orderly: bool) -> None:
        orderly = orderly or _exit.Sigterm.received
        self._reporter.close(STOPPED if orderly and not self._reporter.is_refusing_all() else "")

    def _read_tree(self, prefix: str) -> Tree:
        self._check_running()
        return self._read(prefix)

    def _has_news(self) -> bool:
        self._check_running()
        return self._admission.has_news()

    def _check_running(self) -> None:
        if self._stopped:
            raise _Stopped
        if os.getpid() != self._pid:  # it would get what only the parent is admitted to
            prefix = self._reporter.prefixes[0]
            _log.warning("a forked child can't keep following %r. Call follow in the child", prefix)
            raise _Stopped


def _try(use: Callable[[Tree], object], tree: Tree) -> str:
    """Return why use refuses a tree, without the exception's text, which may quote a secret."""
    try:
        use(tree)
    except Exception as error:
        _log.warning_of_follower("the keys of revision %d are refused: %r", tree.revision, error)
        return reason_for(error)
    return ""


class _Admission:
    """Asks the store which changes are held back. A retry or a long poll runs in a thread."""

    def __init__(self, caller: Caller, reporter: Reporter) -> None:
        self._caller = caller
        self._patient = Caller(caller.nodes, 3 * (_POLL + caller.try_timeout), Kind.PATIENT)
        self._query = {"prefix": reporter.prefixes[0], "consumer": reporter.key}
        self._pauses = backoff(0.1, 5)
        self._failing = False
        self._scope = _cancel.Scope()  # of the thread
        self._next: Future[View | None] = Future()  # its result
        self._about: tuple[str, int] | None = None  # the store and revision of its question

    def has_news(self) -> bool:
        return self._next.done()

    def view_of(self, tree: Tree) -> View | None:
        """Return None if there is nothing to show until the next tree, or until has_news."""
        known = self._next if self.has_news() else None
        if self._about != (tree.store_id, tree.revision):
            known = None
        self.close()
        try:
            view = known.result() if known else self._ask(tree, [])
        except Error as error:
            if not self._failing:
                prefix = self._query["prefix"]
                _log.warning_of_follower(
                    "the follower of %r is cut off from the cluster: %s", prefix, error
                )
            self._failing = True
            self._ask_later(tree, [], next(self._pauses))
            return None
        self._pauses, self._failing = backoff(0.1, 5), False
        if view:
            self._query["canary"] = "false"  # shows that the program runs, for a restore
        if view and view.held:
            self._ask_later(tree, view.held, 0)
        return view

    def close(self) -> None:
        self._scope.cancel()
        self._scope, self._next = _cancel.Scope(), Future()

    def _ask_later(self, tree: Tree, held: list[int], pause: float) -> None:
        scope, result, self._about = self._scope, self._next, (tree.store_id, tree.revision)

        def ask() -> None:
            _cancel.sleep(pause)
            try:
                result.set_result(self._ask(tree, held))
            except Exception as error:
                result.set_exception(error)

        def run() -> None:
            with suppress(_cancel.Cancelled):
                scope.run(ask)

        in_new_thread(run)

    def _ask(self, tree: Tree, held: list[int]) -> View | None:
        query: dict[str, object] = {**self._query, "revision": tree.revision}
        call = Call("GET", "/v1/admission", query, {"Fence-Store": tree.store_id or None})
        if held:
            query.update(held=",".join(map(str, held)), wait=f"{_POLL}s")
            call.lane = Lane.WAIT
        answer = (self._patient if held else self._caller).run(call).json()
        if answer.get("outdated"):
            return None
        entries = dict(tree) | {item["key"]: parse_entry(item) for item in answer["keys"]}
        kept = {key: entries[key] for key in sorted(entries) if not entries[key].deleted}
        usable = Tree(kept, answer["revision"], tree.store_id)
        return View(usable, answer["held"], answer.get("canary", False))
