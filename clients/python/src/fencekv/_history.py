"""What the calls about the history of a tree and about policies return."""

from dataclasses import dataclass
from typing import Any, Literal

from ._types import Entry, parse_entry


@dataclass(frozen=True)
class Change:
    """What one revision did to a tree, or all revisions of a change in parts."""

    revision: int
    at: str  # RFC 3339
    author: str
    reason: str
    keys: dict[str, Literal["add", "update", "delete"]]
    partial: bool  # keys may be missing, and an update may have been an add
    rollback: bool  # it has returned the tree to an earlier revision
    first_revision: int | None = None  # of a change in parts; revision is that of its last part
    more_keys: int = 0  # left out of keys, after 10,000 of one action
    person_id: str = ""  # of somebody who has signed in; author is then their role
    person_name: str = ""


@dataclass(frozen=True)
class History:
    """One page of the changes of a tree, the newest first."""

    changes: tuple[Change, ...]
    next: int | None  # pass it as before to get the next page; None on the last
    complete: bool  # no change is missing that since and after ask for
    complete_from: int  # the tree is known at this revision and all later ones


@dataclass(frozen=True)
class Difference:
    """How a key differs between two revisions. A side is None where the key doesn't exist."""

    key: str
    old: Entry | None
    new: Entry | None


@dataclass(frozen=True)
class Policy:
    """The retention and the quota of a prefix, with what its keys use. A zero sets nothing."""

    prefix: str
    retention: float  # seconds
    max_bytes: int
    max_keys: int
    bytes: int
    keys: int
    history_bytes: int  # the part of bytes that is not for current values
    lock_bytes: int  # what locks and their fences use; only counted with a quota
    max_lock_bytes: int


def parse_history(page: dict[str, Any]) -> History:
    changes = tuple(
        Change(
            revision=item["revision"],
            at=item.get("at", ""),
            author=item["author"],
            reason=item.get("reason", ""),
            keys={one["key"]: one["action"] for one in item["keys"]},
            partial=item.get("partial", False),
            rollback=item.get("rollback", False),
            first_revision=item.get("firstRevision"),
            more_keys=sum(item.get("moreKeys", {}).values()),
            person_id=item.get("person", {}).get("id", ""),
            person_name=item.get("person", {}).get("name", ""),
        )
        for item in page["changes"]
    )
    return History(changes, page.get("next"), page["complete"], page["completeFrom"])


def parse_difference(item: dict[str, Any]) -> Difference:
    def side(name: str) -> Entry | None:
        return parse_entry({"key": item["key"], **item[name]}) if name in item else None

    return Difference(item["key"], side("old"), side("new"))


def parse_policy(item: dict[str, Any]) -> Policy:
    return Policy(
        prefix=item["prefix"],
        retention=item.get("retentionMs", 0) / 1000,
        max_bytes=item.get("maxBytes", 0),
        max_keys=item.get("maxKeys", 0),
        bytes=item["bytes"],
        keys=item["keys"],
        history_bytes=item["historyBytes"],
        lock_bytes=item.get("lockBytes", 0),
        max_lock_bytes=item.get("maxLockBytes", 0),
    )
