"""Work under a lock, and let the store refuse your writes if somebody else has taken over.

    kv = fencekv.Client("http://127.0.0.1:8700")
    with kv.lock("app/report", wait=60) as lease:
        lease.put("app/report", make_report())

A call that fails raises RefusedError or UnavailableError if it was not applied, and
UnknownOutcomeError if it may have been. But if the `problem` of a RefusedError has "applied", an
earlier try took effect. All times are in seconds. For asyncio, use AsyncClient.
"""

from ._async import AsyncClient, AsyncLease, AsyncLock, AsyncRegistration, AsyncWatch
from ._async_config import AsyncConfig
from ._client import Client
from ._config import Config
from ._errors import (
    AccessError,
    CompactedError,
    Error,
    LeaseLostError,
    LimitError,
    LockHeldError,
    NotFoundError,
    NotHolderError,
    RefusedError,
    RequestError,
    RevisionMismatchError,
    SchemaError,
    StaleOwnerError,
    TokenError,
    UnavailableError,
    UnknownOutcomeError,
)
from ._history import Change, Difference, History, Policy
from ._lease import Lease
from ._register import Registration
from ._types import Check, Delete, Entry, Event, Fate, Put, Receipt, Request, Tree
from ._watch import Watch

__version__ = "0.14.0"

__all__ = [
    "AccessError",
    "AsyncClient",
    "AsyncConfig",
    "AsyncLease",
    "AsyncLock",
    "AsyncRegistration",
    "AsyncWatch",
    "Change",
    "Check",
    "Client",
    "CompactedError",
    "Config",
    "Delete",
    "Difference",
    "Entry",
    "Error",
    "Event",
    "Fate",
    "History",
    "Lease",
    "LeaseLostError",
    "LimitError",
    "LockHeldError",
    "NotFoundError",
    "NotHolderError",
    "Policy",
    "Put",
    "Receipt",
    "RefusedError",
    "Registration",
    "Request",
    "RequestError",
    "RevisionMismatchError",
    "SchemaError",
    "StaleOwnerError",
    "TokenError",
    "Tree",
    "UnavailableError",
    "UnknownOutcomeError",
    "Watch",
]
