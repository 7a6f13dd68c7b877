"""A program's configuration, which a thread keeps up to date."""

import inspect
import json
import os
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, Generic, NamedTuple, TypeVar

from . import _cancel, _exit, _fork, _fork_gate, _health_function, _log, _multiprocessing
from ._cache import Cache
from ._caller import Caller, backoff
from ._check_retries import CheckRetries
from ._errors import Error
from ._failure import Failure
from ._offers import Offer, Offers, digest_of
from ._report import FAILED, STOPPED, CheckReturnedFalse, Reporter, reason_for

_T = TypeVar("_T")

_RESUME_TIMEOUT = 3  # for so long, a forked child waits for the store


@dataclass(frozen=True)
class Options:
    """The arguments of Client.config."""

    caller: Caller
    new_reporter: Callable[[Callable[[Error], None] | None], Reporter]
    layers: list[str]
    optional: list[str]
    cache: Cache | None
    check: Callable[[dict[str, Any]], object] | None
    on_change: Callable[[Any], object] | None
    on_error: Callable[[Exception], object] | None
    retry_check_for: float
    parse_float: Callable[[str], Any]
    health: Callable[[], object] | None
    healthy_within: float

    def __post_init__(self) -> None:
        if not self.layers or not all(isinstance(layer, str) for layer in self.layers):
            raise ValueError("the layers are no list of prefixes\nPass one such as ['app/'].")
        for layer in self.optional:
            if layer not in self.layers:
                raise ValueError(f"{layer!r} is optional, but no layer\nAdd it to the layers.")
        if isinstance(self.retry_check_for, bool) or not self.retry_check_for >= 0:
            raise ValueError("retry_check_for is no time\nPass seconds, such as 30.")
        for name in "check", "on_change", "on_error":
            function = getattr(self, name)
            if function and (not callable(function) or inspect.iscoroutinefunction(function)):
                raise TypeError(f"{name} is no plain function\nPass one that is not async.")
        _health_function.check_arguments(self.health, self.healthy_within)


class Config(Generic[_T]):
    """What Client.config returns. All threads may use it, and so may the children of a fork."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self._closed = False
        self._stopping_in: set[int] = set()  # a child may stop before its first read
        self._latest = _Follower(options)
        self._followers = {os.getpid(): self._latest}  # by process, because a fork has no threads
        self._latest.start()
        self._observe_sigterm()

    @property
    def current(self) -> _T:
        """The last value that the program has accepted. Read it once for each piece of work.

        This sends no request. Only the first read in a forked child waits up to 3 s for the store.
        A forked child, or any child of multiprocessing, becomes a consumer with its first read.
        """
        follower = self._followers.get(os.getpid()) or self._resume()
        value: _T = follower.read()
        self._observe_sigterm()  # a server may have installed its handler since the start
        return value

    def stopping(self) -> None:
        """End the health checks of this process, so that a drain is not taken for sickness.

        Any thread or signal handler may call this when a shutdown begins. close does it too.
        """
        self._stopping_in.add(os.getpid())
        if follower := self._followers.get(os.getpid()):
            follower.stop_checks()

    def close(self, *, failed: bool | None = None) -> None:
        """Stop following in this process, and wait up to 3 s to tell rollouts.

        Any thread or signal handler may call this, and the program's exit does.

        Args:
            failed: False reports an orderly stop, and True a crash. By default it is a crash while
                a failure is being handled, as in a finally clause. Pass False in a shutdown hook,
                because Celery and others run those while they handle an exception of their own.
        """
        self._end(_exit.is_caller_orderly(failed))

    def __enter__(self) -> Config[_T]:
        self._become_consumer()
        return self

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        self._end(_exit.is_orderly(error))

    def __repr__(self) -> str:
        return f"<Config of {self._options.layers!r}>"

    def _become_consumer(self) -> None:
        """A block is no side effect of an import. A server's worker enters it while it is idle."""
        if follower := self._followers.get(os.getpid()):
            follower.become_consumer()

    def _end(self, orderly: bool) -> None:
        self._closed = True
        if follower := self._followers.get(os.getpid()):
            follower.close(orderly)

    def _observe_sigterm(self) -> None:
        if self._options.health is not None and not self._closed:
            _exit.Sigterm.observe()

    def _resume(self) -> _Follower:
        """Make a forked child a consumer. Many children never read, so the fork doesn't do it."""
        if self._closed:
            return self._latest
        new = self._latest.for_child()
        self._latest = self._followers.setdefault(os.getpid(), new)
        if os.getpid() in self._stopping_in:
            self._latest.stop_checks()
        if self._latest is new:
            with suppress(RuntimeError):  # no thread starts while the program exits
                new.follow_in_thread()
        return self._latest


class _Value(NamedTuple):
    digest: str
    response: bytes
    value: object


class _Follower:
    """The consumer of one process. No fork or signal can make it wait for a mutex forever."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self._errors = _log.relay_to_on_error()
        self._reporter = options.new_reporter(self._call_on_error if options.on_error else None)
        self._offers = Offers(options.caller, options.layers, options.optional, self._reporter.key)
        self._pid = os.getpid()
        self._scope = _cancel.Scope()
        self._thread = _fork.thread(self._run, "fencekv config")
        self._forget_exit: Callable[[], None] = lambda: None
        self._closed = False
        self._forks_at_start = self._forks_at_read = _fork.count()
        self._has_forked_for_check: Callable[[], bool] = bool
        if options.health is not None and not _health_function.is_left_with_parent(options.health):
            self._reporter.add_check(options.health, options.healthy_within, self._only_forks)

        # After the start, only the thread changes these.
        self._current: _Value | None = None
        self._settled: _Value | None = None  # the last value that every consumer may run
        self._is_torn = False  # on_change may have applied parts of another value than _current
        self._readable_at = 0.0
        self._refused = "", ""  # the digest of the last offer and the reason, if it was refused
        self._saved = ""  # the digest in the cache
        self._store: str | None = None
        self._revision = 0  # of the last report
        self._failed: int | None = None  # the first revision refused since it was healthy
        self._trouble = ""  # why the store gives no offers
        self._retries = CheckRetries(options.retry_check_for)

    def start(self) -> None:
        """Get the first value from the store, or else from the cache."""
        if _multiprocessing.is_child():  # it may only import the module, and its pool will kill it
            self._reporter.keep_silent()
        try:
            if self._options.cache and (flaw := self._options.cache.find_flaw()):
                self._warn(flaw, "problem with the cache")
            while error := self._ask_first():
                if getattr(error, "code", "") == "invalid_request":
                    raise error
                if self._load_cache():
                    self._warn(error, "using the cache, because the cluster gave no usable values")
                    break
                if not self._retries.delays_refusal():
                    self._report_first_failure()
                    self._reporter.end_silence()  # values that stop a start do make a difference
                    self._reporter.await_put()
                    if self._try_open_change():
                        break
                    raise error
                _cancel.sleep(max(self._retries.wait(), 0.1))
            self.follow_in_thread()
        except BaseException as failure:
            self.close(_exit.is_orderly(failure))
            raise

    def for_child(self) -> _Follower:
        """A child is a new consumer, so it must not inherit what its parent runs as a canary."""
        assert self._settled
        child = _Follower(self._options)
        child._current = child._settled = self._settled
        child._is_torn = self._is_torn or self._current is not self._settled
        child._saved = self._saved
        child._readable_at = time.monotonic() + _RESUME_TIMEOUT
        return child

    def follow_in_thread(self) -> None:
        self._forget_exit = _exit.at_exit(self.close)
        self._thread.start()

    def become_consumer(self) -> None:
        if self._reporter.is_silent() and os.getpid() == self._pid:
            with suppress(RuntimeError):  # no thread starts while the program exits
                self._reporter.end_silence()

    def read(self) -> Any:
        self.become_consumer()
        if not _health_function.is_caller():  # a check doesn't show that a parent uses the values
            self._forks_at_read = _fork.count()
            if self._forks_at_read == self._forks_at_start:
                self._has_forked_for_check = _fork_gate.watch_running_calls()
        while self._readable_at and time.monotonic() < self._readable_at:
            if threading.current_thread() is self._thread:
                break
            time.sleep(0.005)
        assert self._current
        return self._current.value

    def stop_checks(self) -> None:
        self._reporter.stop_checks()

    def close(self, orderly: bool) -> None:
        if os.getpid() != self._pid:  # a child inherits atexit, and the socket of the poll
            return
        if not self._closed:
            self._closed = True
            self._scope.cancel()
        self._reporter.close(STOPPED if orderly else FAILED)
        self._forget_exit()

    def _ask_first(self) -> Exception | None:
        try:
            offer = self._offers.ask() or self._retries.offer
        except (Error, ValueError) as error:  # the latter is a damaged response
            self._trouble = _kind_of(error)
            return error
        assert offer
        self._trouble = ""
        return self._consider(offer)

    def _try_open_change(self) -> bool:
        """Ask once more after a refusal, because new code may need a key that stages hold back."""
        if not self._reporter.is_held_back():
            return False
        try:
            offer = self._offers.ask()
        except (Error, ValueError):  # the refusal is the better error
            return False
        return offer is not None and self._consider(offer) is None

    def _run(self) -> None:
        with suppress(_cancel.Cancelled):
            self._scope.run(self._follow)

    def _follow(self) -> None:
        pauses = backoff(0.1, 5)
        polls = self._store is not None
        while not self._closed:
            began = time.monotonic()
            wait = self._retries.wait()
            try:
                offer = self._offers.poll(wait) if polls else self._offers.ask()
            except Exception as error:
                self._readable_at = 0
                if not isinstance(error, Failure) and _kind_of(error) != self._trouble:
                    self._trouble = _kind_of(error)
                    self._warn(error, "cut off from the cluster, keeping the current values")
                pause = next(pauses)
                if not polls and self._offers.is_cut_off():  # it has waited for the shared backoff
                    pause -= time.monotonic() - began
                polls = False
                _cancel.sleep(max(pause, 0))
                continue
            self._trouble = ""
            ended_early = polls and not offer and time.monotonic() - began < wait / 2
            if polls and not ended_early:
                pauses = backoff(0.1, 5)
            polls = not ended_early
            if ended_early:  # at a node that shuts down, or behind a proxy that allows no polls
                _cancel.sleep(next(pauses))
            elif offer and self._is_only_held_back(offer):
                self._report("refused", offer, self._refused[1])
            elif offer := offer or self._retries.due_offer():
                known = self._refused
                refusal = self._consider(offer)
                if refusal and self._refused != known:
                    self._warn(refusal, f"refused revision {offer.revision}, keeping older values")
            self._readable_at = 0

    def _is_only_held_back(self, offer: Offer) -> bool:
        """A write that is held back may be the undo, which must not bring refused values again."""
        if offer.flaw or self._retries.offer or offer.digest != self._refused[0]:
            return False
        return max(offer.held, default=0) > self._revision

    def _consider(self, offer: Offer) -> Exception | None:
        """Use an offer if the program accepts it, and report. Return its refusal."""
        self._retries.offer = None
        if offer.store != self._store:
            self._retries.first = None
        if offer.flaw:
            return self._refuse(offer, offer.flaw, offer.flaw.problem.get("detail", ""))
        if self._is_torn or not self._current or offer.digest != self._current.digest:
            # A refused document is tried again, but a rollout must not miss the refusal.
            if offer.digest != self._refused[0] and not offer.skips_trying:
                self._report("trying", offer)
            try:
                value = self._check(offer.response)
            except Exception as error:
                reason = reason_for(error, self._offers.list_keys)
                self._retries.schedule(offer, reason, offer.digest != self._refused[0])
                return self._refuse(offer, error, reason)
            try:
                self._use(_Value(offer.digest, offer.response, value))
            except Exception as error:
                return self._refuse(offer, error, reason_for(error, self._offers.list_keys))
        self._refused = "", ""
        self._retries.first = None
        if not offer.canary:
            self._settled = self._current
            self._save_cache(offer)
        self._report("healthy", offer)
        return None

    def _refuse(self, offer: Offer, error: Exception, reason: str) -> Exception:
        self._refused = offer.digest, reason
        if self._retries.delays_refusal():
            self._report("trying", offer)
        else:
            self._report_first_failure()
            self._report("refused", offer, reason)
        return error

    def _report_first_failure(self) -> None:
        """Keep rollouts from blaming a change that has arrived during the retries."""
        if first := self._retries.first:
            self._retries.first = None
            self._report("refused", *first)

    def _check(self, response: bytes) -> object:
        document = json.loads(response, parse_float=self._options.parse_float)["document"]
        checked = self._call(self._options.check, document)
        if self._closed:
            raise _cancel.Cancelled
        if checked is False:
            raise CheckReturnedFalse("check has returned False")
        return document if checked is None or checked is True else checked

    def _use(self, new: _Value) -> None:
        if self._options.on_change:
            self._errors.flush()  # or on_error would get an earlier refusal after this change
        previous, self._current = self._current, new
        if not previous:
            return
        was_torn, self._is_torn = self._is_torn, True  # also for a child that is forked meanwhile
        try:
            self._call(self._options.on_change, new.value)
        except BaseException as error:
            self._current = previous
            if isinstance(error, Exception) and new.digest != previous.digest:
                self._restore_listener(previous, was_torn)
            raise
        self._is_torn = False

    def _restore_listener(self, previous: _Value, was_torn: bool) -> None:
        """Let on_change take back what it has done with a refused value."""
        fresh = previous
        # The program may have changed its value, for example to take a password out. But a check
        # can fail for a while, and on_change must go back even then.
        with suppress(Exception):
            fresh = previous._replace(value=self._check(previous.response))
        self._current = fresh
        if self._settled is previous:
            self._settled = fresh
        try:
            self._call(self._options.on_change, fresh.value)
            self._is_torn = False
        except Exception as error:
            if not was_torn:
                self._warn(error, "on_change fails with the previous values too")

    def _call(self, function: Callable[[Any], object] | None, argument: object) -> object:
        """Call a function of the program. close doesn't interrupt the requests that it makes."""
        if not function or self._closed:
            return None
        try:
            with _cancel.postponed():
                return function(argument)
        except (Exception, KeyboardInterrupt, _cancel.Cancelled):
            raise
        except BaseException as error:  # such as gevent's Timeout, which would end the follower
            if not self._thread.ident:  # the caller of start gets it
                raise
            if isinstance(error, SystemExit):
                raise RuntimeError("sys.exit can't end the program from a thread") from error
            raise RuntimeError(f"the callback has raised {type(error).__name__}") from error
        finally:
            _fork.halt_if_inherited()

    def _report(self, state: str, offer: Offer, reason: str = "") -> None:
        fields: dict[str, object] = {}
        self._revision = offer.revision
        if offer.store != self._store:  # the revisions of another store mean nothing
            self._store = offer.store
            self._failed = None
            fields.update(running=0, runningHeld=[], tried={"revision": 0})
        if state == "healthy":
            self._failed = None
        elif state == "refused":
            self._failed = self._failed or offer.revision
        if state != "healthy" and not self._only_forks():
            fields.update(tried={"revision": offer.revision, "held": offer.held})
        fields.update(reason=reason, failed=self._failed)
        self._reporter.send(state, offer.store, offer.revision, offer.held, offer.canary, **fields)

    def _only_forks(self) -> bool:
        """Report whether the process leaves the values to its children, like gunicorn's master.

        It is the oldest consumer, but proves nothing as a canary. An idle worker looks the same
        if its handler reads and then forks, but it does both during one of its own checks.
        """
        if self._has_forked_for_check():
            return False
        is_unread_since_fork = self._forks_at_read == self._forks_at_start < _fork.count()
        return is_unread_since_fork and not self._options.on_change

    def _load_cache(self) -> bool:
        try:
            response = self._options.cache.load() if self._options.cache else None
            if not response or (digest := digest_of(response)) == self._refused[0]:
                return False
            self._use(_Value(digest, response, self._check(response)))
        except Exception as error:
            self._warn(error, "can't start from the cache")
            return False
        self._settled = self._current
        return True

    def _save_cache(self, offer: Offer) -> None:
        if not self._options.cache or offer.digest == self._saved:
            return
        try:
            self._options.cache.save(offer.response)
            self._saved = offer.digest
        except OSError as error:
            self._warn(error, "a start during an outage won't have these values")

    def _warn(self, error: Exception, what: str) -> None:
        if not self._options.on_error:
            layers = self._options.layers
            _log.warning("configuration %r: %s: %s: %s", layers, what, type(error).__name__, error)
        elif threading.current_thread() is self._thread:
            self._errors.send(partial(self._call_on_error, error))
        else:  # during the start, on_error may end the program
            self._call_on_error(error)

    def _call_on_error(self, error: Exception) -> None:
        try:
            self._call(self._options.on_error, error)
        except Exception:
            _log.exception("on_error of the config of %r has failed", self._options.layers)


def _kind_of(error: Exception) -> str:
    return getattr(error, "code", type(error).__name__)
