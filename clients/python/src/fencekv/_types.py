"""The values that calls take and return."""

import base64
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal


@dataclass(frozen=True)
class Entry:
    """A key with its value."""

    key: str
    value: bytes = field(repr=False)  # may be a secret, so it stays out of logs
    content_type: str
    revision: int  # when the value was written; pass it as if_revision
    version: int  # how often the key was written
    token: int  # the fencing token of the write, or 0
    deleted: bool = False  # only in the events of a watch
    leased: bool = False  # the key expires; not set by get
    expired: bool = False  # this delete is an expiry, and not a release
    missing: bool = False  # only with keep_leased: the store lacks the key at the moment

    @property
    def text(self) -> str:
        """The value, decoded as UTF-8."""
        return self.value.decode()

    def json(self) -> Any:
        """Parse the value as JSON."""
        return json.loads(self.value)


def parse_entry(item: dict[str, Any]) -> Entry:
    """Return the entry for a key of a list or a watch."""
    return Entry(
        key=item["key"],
        value=item.get("value", "").encode() or base64.b64decode(item.get("valueBase64", "")),
        content_type=item.get("contentType", "application/octet-stream"),
        revision=item["revision"],
        version=item["version"],
        token=item.get("token", 0),
        deleted=item.get("deleted", False),
        leased=item.get("leased", False),
        expired=item.get("expired", False),
    )


class Tree(Mapping[str, Entry]):
    """The keys under a prefix, in order, as they were at one revision of the store.

    Attributes:
        store_id: Says which store that is. Revisions of different stores can't be compared.
    """

    def __init__(self, entries: dict[str, Entry], revision: int, store_id: str = "") -> None:
        self._entries = entries
        self.revision = revision
        self.store_id = store_id

    def __getitem__(self, key: str) -> Entry:
        return self._entries[key]

    def __iter__(self) -> Iterator[str]:
        return iter(self._entries)

    def __len__(self) -> int:
        return len(self._entries)

    def __repr__(self) -> str:
        return f"<Tree of {len(self)} keys at revision {self.revision}>"


@dataclass(frozen=True)
class Event:
    """What changed at one revision: one key, or the keys of a transaction."""

    revision: int
    changes: tuple[Entry, ...]


@dataclass(frozen=True)
class Receipt:
    """The store's confirmation of a write."""

    revision: int  # the new revision of the written keys
    replayed: bool  # an earlier send of the same request took effect


@dataclass(frozen=True)
class Request:
    """The identity of a write. The store applies it once, however often it is sent."""

    id: str
    # A revision of the store from before the first send. With it, the store doesn't apply the
    # request again even after it has forgotten the ID.
    base: int | None = None
    # Whether an earlier call may have taken effect. If so, a failed resend is still unknown.
    sent: bool = False
    # The store that base comes from, if it is known. Another store doesn't trust the base.
    store_id: str = field(default="", compare=False)


@dataclass(frozen=True)
class Fate:
    """What became of a request."""

    state: Literal["applied", "refused", "sealed", "waiting", "unknown"]
    revision: int  # of the decision
    code: str  # why it was refused, or empty


@dataclass(frozen=True)
class Put:
    """Writes a key in a transaction."""

    key: str
    value: bytes | str = field(repr=False)
    if_revision: int | None = None
    content_type: str | None = None


@dataclass(frozen=True)
class Delete:
    """Deletes a key in a transaction."""

    key: str
    if_revision: int | None = None


@dataclass(frozen=True)
class Check:
    """Makes a transaction depend on a key that it doesn't change."""

    key: str
    if_revision: int
