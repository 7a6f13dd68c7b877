"""A follower that reports to rollouts, and takes part in their stages. The store decides all."""

from __future__ import annotations

import json
import logging
import secrets
import time
from collections.abc import Callable, Generator
from concurrent.futures import Future
from contextlib import closing, suppress
from typing import NamedTuple

from . import _cancel
from ._caller import Caller, backoff
from ._errors import Error, RefusedError
from ._files import Lane
from ._follow import Follower
from ._jobs import in_new_thread
from ._nodes import Call
from ._register import Registration
from ._types import Tree, parse_entry

_log = logging.getLogger("fencekv")

_POLL = 25  # seconds. Proxies take a longer silence for a failure of the node


class View(NamedTuple):
    """The keys that a consumer may use, and the revisions of the changes that they lack."""

    tree: Tree
    held: list[int]


class Reporter:
    """Keeps the newest report in a registered key. put builds the call that stores a value."""

    def __init__(
        self,
        prefix: str,
        name: str,
        put: Callable[[str, str], Call],
        register: Callable[[str, Call], Registration],
    ) -> None:
        self.key = f"rollouts/{prefix}@consumers/{secrets.token_hex(16)}"
        if not prefix.endswith("/") or self.key.startswith(prefix):
            raise ValueError(f"a follower of {prefix!r} can't report\nPass a prefix such as app/.")
        self.prefix = prefix
        self._put = put
        self._register = register
        self._registration: Registration | None = None
        self._report: dict[str, object] = {"name": name, "prefixes": [prefix], "stages": True}
        self._report.update(startedMs=int(time.time() * 1000), running=0)

    def send(self, state: str, view: View, reason: str = "") -> None:
        """Wait a moment for the store unless all is well, so that a crash counts against view."""
        report = dict(self._report, state=state, reason=reason)
        report.update(revision=view.tree.revision, held=view.held)
        if state == "healthy":
            report.update(running=view.tree.revision, runningHeld=view.held)
        if report == self._report:
            return
        self._report = report
        fields = {name: value for name, value in report.items() if value not in ("", [])}
        put = self._put(self.key, json.dumps(fields))
        if self._registration:
            self._registration._replace(put)
        else:
            self._registration = self._register(self.key, put)
        if state != "healthy":
            self._registration._await_put()

    def close(self, orderly: bool) -> None:
        if self._registration:
            if orderly and self._report["state"] == "healthy":
                self._registration._farewell = "the consumer has stopped"
            self._registration.close()


def consume(
    caller: Caller, follower: Follower, reporter: Reporter, use: Callable[[Tree], object]
) -> Generator[Tree, None, None]:
    """Pass each new view to use, report the result, and yield the views that it accepts."""
    admission = _Admission(caller, reporter)
    shown, reason, orderly = None, "", False
    try:
        with closing(admission), closing(follower.every_tree(admission.has_news)) as trees:
            for view in filter(None, map(admission.view_of, trees)):
                writes = [(e.key, e.revision, e.missing) for e in view.tree.values()]
                keys = view.tree.store_id, writes
                if is_new := keys != shown:
                    shown = keys
                    reporter.send("trying", view)
                    reason = _try(use, view.tree)
                reporter.send("refused" if reason else "healthy", view, reason)
                if is_new and not reason:
                    yield view.tree
    except (KeyboardInterrupt, SystemExit, _cancel.Cancelled):
        orderly = True  # not after GeneratorExit, which may mean that the loop's body has crashed
        raise
    finally:
        reporter.close(orderly)


def _try(use: Callable[[Tree], object], tree: Tree) -> str:
    """Return why use refuses a tree, without the exception's text, which may quote a secret."""
    try:
        use(tree)
    except Exception as error:
        _log.warning("the keys of revision %d are refused: %r", tree.revision, error)
        return f"the program raised {type(error).__name__}; see its log"
    return ""


class _Admission:
    """Asks the store which changes are held back. A retry or a long poll runs in a thread."""

    def __init__(self, caller: Caller, reporter: Reporter) -> None:
        self._caller = caller
        self._patient = Caller(caller.nodes, 3 * (_POLL + caller.try_timeout))
        self._query = {"prefix": reporter.prefix, "consumer": reporter.key}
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
                _log.warning("the follow of %r is cut off: %s", self._query["prefix"], error)
            self._failing = True
            self._ask_later(tree, [], next(self._pauses))
            return None
        self._pauses, self._failing = backoff(0.1, 5), False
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
        call.optional = True
        if held:
            query.update(held=",".join(map(str, held)), wait=f"{_POLL}s")
            call.lane = Lane.WAIT
        try:
            answer = (self._patient if held else self._caller).run(call).json()
        except RefusedError as error:
            if error.code != "route_not_found":
                raise
            return View(tree, [])  # a cluster with such a node has no stages
        if answer.get("outdated"):
            return None
        entries = dict(tree) | {item["key"]: parse_entry(item) for item in answer["keys"]}
        kept = {key: entries[key] for key in sorted(entries) if not entries[key].deleted}
        return View(Tree(kept, answer["revision"], tree.store_id), answer["held"])
