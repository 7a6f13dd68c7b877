"""Let PostgreSQL refuse your late writes, in the tables that `fencekv postgres protect` guards.

with kv.lock("reports/daily") as lease, postgres.register(lease, connect) as name:
    with db, db.cursor() as cursor:
        cursor.execute("SELECT fencekv_use(%s)", [name])
        cursor.execute("UPDATE reports SET body = 'done'")
"""

import os
import re
import threading
import time
import uuid
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from functools import partial
from typing import Any

from . import _fork, _log
from ._async import AsyncLease
from ._call import Call
from ._errors import Error, LeaseLostError
from ._jobs import Job, in_new_thread
from ._lease import Lease

__all__ = ["Registration", "register"]

_TRIES = 8

# An order of two clients in which no pooler keeps them apart by chance.
_TURNS = (0, 1, 1, 0, 0, 1)

# Finds the guard. Outside the search_path, it trusts only this role and the database's owner.
_HOME = """SELECT coalesce((
    SELECT quote_ident(nspname) || '.' FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
    WHERE proname = 'fencekv_register'
      AND (nspname = ANY (current_schemas(false)) OR nspname !~ '^(pg_|fencekv_demo_)'
        AND (SELECT pg_has_role(proowner, current_user, 'MEMBER')
          OR pg_has_role(proowner, datdba, 'MEMBER')
          FROM pg_database WHERE datname = current_database()))
    ORDER BY array_position(current_schemas(false), nspname), p.oid LIMIT 1), '')"""

# Replaces fencekv_gaps for the guards before version 3, whose age alone is no gap.
_GAP_OF_OLD_GUARD = """SELECT CASE WHEN EXISTS (SELECT FROM pg_trigger
      WHERE position(convert_to(%s::text, getdatabaseencoding()) || decode('00', 'hex')
        || 'per-transaction'::bytea IN tgargs) = 1)
    THEN 'The guard is outdated, and ignores --per-transaction. Run fencekv postgres repair.'
    WHEN %s THEN 'A pooler mixes up names. Protect the tables again, with --per-transaction.'
    ELSE '' END"""

# Names a table of the lock whose trigger is missing or disabled, if this role may not restore it.
# Like the command line, it reads only the catalog, and so works with every guard.
_OPEN_TABLE = """SELECT min(c.oid::regclass::text)
    FROM pg_proc saved, json_to_recordset(nullif(split_part(prosrc, '$rules$', 2), '')::json)
        AS r(schema name, name name, rule text[])
      JOIN pg_namespace n ON nspname = r.schema
      JOIN pg_class c ON relnamespace = n.oid AND relname = r.name AND relkind IN ('r', 'p', 'f')
    WHERE saved.proname = 'fencekv_saved_rules' AND rule[1] = %s
      AND rule[2] IS DISTINCT FROM 'warn' AND NOT pg_has_role(relowner, 'USAGE')
      AND NOT coalesce((
        SELECT bool_or(tgenabled IN ('O', 'A')) FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid
        WHERE tgrelid = c.oid AND tgtype & 1 = 0
          AND p.proname IN ('fencekv_guard', 'fencekv_lenient_guard')
      ), has_table_privilege(c.oid, 'TRIGGER'))"""

# The planner overestimates queries of the catalog, and would compile them for seconds.
_PREPARE_FOR_CATALOG = """SELECT set_config('jit', 'off', true),
    set_config('statement_timeout', '5s', true),
    set_config('idle_in_transaction_session_timeout', '5s', true)"""


def register(lease: Lease | AsyncLease, *connect: Callable[[], Any]) -> Registration:
    """Do for this program what `fencekv lock --postgres` does for a command.

    Use the result in a with or async with statement. It makes each database accept only the token
    of the lease, ends the open transactions of older holders, and reports the database to the
    store. During the block, a thread with its own connection ends the sessions of older holders
    that get in the way. It only borrows a pooled one. The end of the block retires the token.

    The statement gives you a name that shows the token. Begin each transaction with
    `SELECT fencekv_use(%s)` and that name. It also works as an application_name, but some poolers
    pass that on to their other clients. If this call finds such a pooler, the guard refuses
    connections with that name. The gaps of the guard are logged as warnings.

    Args:
        connect: For each database, a function that opens a new blocking connection of psycopg2 or
            psycopg. If a connection breaks, the function is called again.

    Raises:
        LeaseLostError: A database has seen a newer holder.
        Error: A table of the lock has lost its trigger, and the role can't restore it. Nothing was
            registered. Other errors are those of the driver.
    """
    if not connect or not all(map(callable, connect)):
        raise TypeError("register needs a function for each database\nPass lambda: connect(url).")
    return Registration(lease._blocking if isinstance(lease, AsyncLease) else lease, connect)


class Registration:
    """What register returns."""

    def __init__(self, lease: Lease, databases: tuple[Callable[[], Any], ...]) -> None:
        self._lease = lease
        self._databases = databases
        self._registered: list[Callable[[], Any]] = []
        self._pid = os.getpid()
        self._ended = threading.Event()

    def __enter__(self) -> str:
        lease = self._lease
        self._ended.clear()
        for connect in self._databases:
            self._check_triggers(connect)
        mixes_names = False
        try:
            for connect in self._databases:
                point = self._call(connect, "fencekv_register")
                self._registered.append(connect)
                in_new_thread(partial(self._unblock, connect))
                path = f"/v1/points/{lease.resource}/{point}"
                lease._write(Call("PUT", path, headers={"Fence-Token": lease.token}))
                mixes_names |= self._log_gaps(connect)
        except BaseException as error:
            self.__exit__()
            if _sqlstate(error) in ("FK409", "FK410"):
                why = str(error).splitlines()[0]
                raise LeaseLostError(lease.resource, lease.token, why) from error
            raise
        return f"fencekv:{lease.token}" + (",fencekv_pooled" if mixes_names else "")

    def __exit__(self, *_: object) -> None:
        while self._registered and os.getpid() == self._pid:  # a forked child must not retire it
            self._ended.set()
            try:
                self._call(self._registered.pop(), "fencekv_retire")
            except Exception as error:  # the work is done, so don't make it look like a failure
                _log.warning("PostgreSQL may still accept the token of %r: %s", self._lease, error)

    async def __aenter__(self) -> str:
        job = Job[str]().start(self.__enter__)
        try:
            return await job.result()
        except BaseException:  # after a cancellation, the thread may still register the token
            job.future.add_done_callback(lambda _: in_new_thread(self.__exit__))
            raise

    async def __aexit__(self, raised: type[BaseException] | None, *_: object) -> None:
        if raised is not GeneratorExit:  # a destroyed task can't wait
            await Job[None]().start(self.__exit__).finish()

    def _call(self, connect: Callable[[], Any], function: str) -> Any:
        """Call a function of the guard until the database has decided. It can safely run twice."""
        warnings: list[str] = []
        for attempt in range(1, _TRIES + 1):
            try:
                with closing(connect()) as connection:
                    notices = _collect_notices(connection)
                    result = self._execute(connection, function, self._lease.token)
                    # The last try may have mistaken a translated LOG for a warning.
                    label = _ask_warning_label(connection, notices) if warnings else ""
                    notices.clear()
                    connection.commit()
                    # A warning is the only sign that the wait for a standby was cancelled.
                    if warnings := [text for text in notices if _may_be_warning(text, label)]:
                        raise connection.OperationalError(f"unconfirmed commit: {warnings[0]}")
                    return result
            except Exception as error:
                if attempt == _TRIES or not _may_pass(error):
                    raise
            time.sleep(attempt / 10)

    def _check_triggers(self, connect: Callable[[], Any]) -> None:
        """Refuse a lock whose table would accept late writes."""
        try:
            with closing(connect()) as connection:
                connection.autocommit = False
                try:
                    cursor = connection.cursor()
                    cursor.execute(_PREPARE_FOR_CATALOG)
                    cursor.execute(_OPEN_TABLE, (self._lease.resource,))
                    table = _fetch_value(cursor)
                finally:
                    connection.rollback()
        except Exception as error:  # that proves nothing, so it is no reason to refuse
            _log.warning("the tables of %r could not be checked: %s", self._lease.resource, error)
            return
        if table:
            raise Error(
                f"{table} would accept late writes, because its trigger is missing or disabled, "
                "and this role can't restore it\nRun fencekv postgres repair as its owner. "
                "If your jobs replace the table, run that as a superuser."
            )

    def _log_gaps(self, connect: Callable[[], Any]) -> bool:
        """Warn of the ways around the guard, and return whether a pooler mixes up names."""
        mixes_names = False
        try:
            with closing(connect()) as connection:
                if not _may_be_pooled(connection):  # or there may be no second one
                    with suppress(connection.Error), closing(connect()) as second:
                        mixes_names = _mixes_names(connection, second)
                try:
                    gaps = self._read_gaps(connection, mixes_names)
                finally:
                    connection.rollback()
        except Exception as error:  # the lock works without this check
            gaps = f"The guard could not be checked: {' '.join(str(error).split())}"
        for gap in gaps.splitlines():
            _log.warning("the guard of %r has a gap: %s", self._lease.resource, gap)
        return mixes_names

    def _read_gaps(self, connection: Any, mixes_names: bool) -> str:
        try:
            return str(self._execute(connection, "fencekv_gaps", mixes_names))
        except Exception as error:
            if _sqlstate(error) != "42883":
                raise
        _log.debug("the guard of %r is outdated, and can't list its gaps", self._lease.resource)
        connection.rollback()
        cursor = connection.cursor()
        cursor.execute(_GAP_OF_OLD_GUARD, (self._lease.resource, mixes_names))
        return str(_fetch_value(cursor))

    def _unblock(self, connect: Callable[[], Any]) -> None:
        """End the sessions of older holders that block this one, twice a second."""
        while self._pause():
            try:
                with closing(connect()) as connection:
                    while self._execute(connection, "fencekv_unblock", self._lease.token):
                        connection.commit()
                        if _may_be_pooled(connection) or not self._pause():
                            break
                    else:
                        return
            except Exception as error:
                if _sqlstate(error) == "42883":  # the guard is that of 0.3.0
                    return
                _log.debug("can't look for holders before %r: %s", self._lease, error)

    def _pause(self) -> bool:
        """Wait for half a second, and return whether the token is still in use."""
        ended = self._ended.wait(0.5)
        _fork.halt_if_inherited()
        return not ended and self._lease.held

    def _execute(self, connection: Any, function: str, argument: object) -> Any:
        """Begin a transaction, and call a function of the guard in it."""
        connection.autocommit = False
        cursor = connection.cursor()
        cursor.execute(
            "SELECT set_config('statement_timeout', '5s', true),"
            # If the connection breaks unnoticed, this try must not block the next one.
            " set_config('idle_in_transaction_session_timeout', '5s', true),"
            " set_config('client_min_messages', 'warning', true),"
            " set_config('fencekv.cluster', %s, true)",
            (self._lease._store_id,),
        )
        cursor.execute(_HOME)
        home = _fetch_value(cursor).replace("%", "%%")
        cursor.execute(f"SELECT {home}{function}(%s, %s)", (self._lease.resource, argument))
        return _fetch_value(cursor)


def _mixes_names(*clients: Any) -> bool:
    """Return whether a pooler gives one of two new connections the application_name of another."""

    def ask(client: int, expression: str, *arguments: str) -> Any:
        clients[client].autocommit = True
        cursor = clients[client].cursor()
        cursor.execute(f"SELECT {expression}", arguments)
        return _fetch_value(cursor)

    # ProxySQL would answer a plain SELECT pg_backend_pid() itself.
    sessions = {(i, ask(i, "pid FROM pg_backend_pid() pid")) for i in _TURNS}
    if len(sessions) == len({pid for _, pid in sessions}) == 2:
        return False  # each has its own
    get_name = "current_setting('application_name')"
    set_name = "set_config('application_name', %s, false)"
    before = [ask(i, get_name) for i in (0, 1)]
    tokens = re.findall("fencekv:[0-9]+", " ".join(before))
    if any(token not in os.environ.get("PGAPPNAME", "") for token in tokens):
        return True  # and restoring that name would spread it
    names = [f"fencekv-{uuid.uuid4().hex}" for _ in clients]
    try:
        ask(0, set_name, names[0])
        if ask(1, get_name) == names[0]:
            return True
        ask(1, set_name, names[1])
        return not all(ask(i, get_name).startswith(names[i]) for i in _TURNS[1:])
    finally:
        for i in (0, 1):
            ask(i, set_name, before[i])


def _may_be_pooled(connection: Any) -> bool:
    """Return whether close may give the connection to a pool, where the program waits for it."""
    plain = type(connection).__module__.startswith("psycopg")
    return not plain or getattr(connection, "_pool", None) is not None


def _fetch_value(cursor: Any) -> Any:
    row = cursor.fetchone()
    return next(iter(row.values())) if isinstance(row, Mapping) else row[0]


def _collect_notices(connection: Any) -> list[str]:
    """Return a list that gets the notices of the server."""
    notices: list[str] = getattr(connection, "notices", [])  # psycopg2
    if hasattr(connection, "add_notice_handler"):  # psycopg
        connection.add_notice_handler(
            lambda notice: notices.append(f"{notice.severity}: {notice.message_primary}")
        )
    return notices


def _ask_warning_label(connection: Any, notices: list[str]) -> str:
    """Return the server's word for WARNING, or "". The notices of psycopg2 have only their text."""
    notices.clear()
    connection.cursor().execute("DO $$BEGIN RAISE WARNING 'fencekv tests how this looks'; END$$")
    return notices[-1].partition(":")[0] if notices else ""


def _may_be_warning(notice: str, label: str) -> bool:
    return notice.startswith(label) if label else not notice.startswith(("LOG", "DEBUG"))


def _sqlstate(error: BaseException) -> str:
    return getattr(error, "pgcode", None) or getattr(error, "sqlstate", None) or ""


def _may_pass(error: Exception) -> bool:
    """Return whether an error means a lost connection, a conflict, or an interrupted server."""
    if state := _sqlstate(error):
        return state.startswith(("08", "25P03", "40", "57"))
    return type(error).__name__ in ("OperationalError", "InterfaceError", "DatabaseError")
