"""The writes, which a client and a lease have in common."""

import base64
from collections.abc import Iterable, Mapping
from numbers import Number
from typing import Any

from ._call import Call, without_none
from ._caller import Caller
from ._types import Check, Delete, Put, Receipt, Request, Tree


class Writer:
    def __init__(self, caller: Caller, token: int | None = None) -> None:
        self._caller = caller
        self._token = token

    def put(
        self,
        key: str,
        value: bytes | str,
        *,
        if_revision: int | None = None,
        content_type: str | None = None,
        reason: str | None = None,
        now: bool = False,
        token: int | None = None,
        request: Request | None = None,
    ) -> Receipt:
        """Write a value. A str is stored as UTF-8.

        Args:
            if_revision: Write only if the key is at this revision. 0 means that it must not exist.
            content_type: Is stored with the value.
            reason: Is shown in the history of the key.
            now: Gives this write to all consumers, past canaries and stages. It needs the right
                rollout. The call doesn't wait until they have it.
            token: The fencing token of a lock that another process holds. A lease sends its own.
            request: Makes this call a resend of an earlier one. By default it is a new request.
        """
        headers = {**self._conditions(token, if_revision), "Content-Type": content_type}
        call = Call("PUT", "/v1/kv/" + key, headers=headers, body=to_bytes(value), request=request)
        return self._write(call, reason, now)

    def delete(
        self,
        key: str,
        *,
        if_revision: int | None = None,
        reason: str | None = None,
        now: bool = False,
        token: int | None = None,
        request: Request | None = None,
    ) -> Receipt:
        """Delete a key, or raise NotFoundError. The options are those of put."""
        headers = self._conditions(token, if_revision)
        return self._write(
            Call("DELETE", "/v1/kv/" + key, headers=headers, request=request), reason, now
        )

    def txn(
        self,
        scope: str,
        ops: Iterable[Put | Delete | Check],
        *,
        reason: str | None = None,
        now: bool = False,
        tokens: Iterable[int] = (),
        unchanged: Mapping[str, int] | None = None,
        request: Request | None = None,
    ) -> Receipt:
        """Apply all operations or none.

        Args:
            scope: A key, or a prefix that ends in a slash. The request is recorded under it.
            now: Works as in put.
            tokens: The fencing tokens of the locks that cover the keys. A lease adds its own.
            unchanged: Prefixes, each with a revision after which no key under it may have changed.
        """
        trees = _encode_unchanged(unchanged)
        body = {
            "resource": scope,
            "tokens": self._tokens(tokens),
            "ops": [_encode_op(op) for op in ops],
            **({"unchanged": trees} if trees else {}),
        }
        return self._write(Call("POST", "/v1/txn", body=body, request=request), reason, now)

    def rollback(
        self,
        prefix: str,
        to: int | None = None,
        *,
        if_unchanged_since: int | None = None,
        reason: str | None = None,
        now: bool = False,
        tokens: Iterable[int] = (),
        request: Request | None = None,
    ) -> Receipt:
        """Return a tree to a revision, or undo its last change.

        It is one transaction if that fits. If it stops between two parts, it raises
        UnknownOutcomeError, and the same call does the rest. now works as in put.

        Raises CompactedError unless the store still has all old values, and RevisionMismatchError
        if a key of the tree changes meanwhile or has changed after if_unchanged_since.
        """
        body = {"to": to, "ifUnchangedSince": if_unchanged_since, "tokens": self._tokens(tokens)}
        call = Call("POST", "/v1/rollback/" + prefix, body=without_none(body), request=request)
        return self._write(call, reason, now)

    def _tokens(self, others: Iterable[int]) -> list[int] | None:
        # The node refuses the characters of other text, but would see nothing of an empty one.
        if isinstance(others, (str, bytes, Tree)) and not others:
            raise TypeError(f"tokens can't be an empty {type(others).__name__}\nPass [token].")
        return [t for t in dict.fromkeys((self._token, *others)) if t is not None] or None

    def _conditions(self, token: int | None, if_revision: int | None) -> dict[str, Any]:
        return {
            "Fence-Token": self._token if token is None else token,
            "If-Match": None if if_revision is None else f'"{if_revision}"',
        }

    def _write(self, call: Call, reason: str | None = None, now: bool = False) -> Receipt:
        call.headers["Change-Reason"] = reason or None
        call.headers["Change-Now"] = str(now).lower() if now else None  # "false" must not count
        receipt = self._caller.run(call).json()
        return Receipt(receipt["revision"], receipt["replayed"])


def _encode_unchanged(unchanged: Mapping[str, int] | None) -> list[dict[str, Any]]:
    # Revision 0, empty text and an empty Tree are false, but they don't mean "no condition".
    if isinstance(unchanged, (Number, str, bytes, Tree)) and unchanged is not False:
        kind = type(unchanged).__name__
        raise TypeError(f"unchanged can't be of type {kind}\nPass {{prefix: revision}}.")
    return [{"prefix": prefix, "since": since} for prefix, since in (unchanged or {}).items()]


def _encode_op(op: Put | Delete | Check) -> dict[str, Any]:
    fields = {"op": "check", "key": op.key, "ifRevision": op.if_revision}
    if isinstance(op, Put):
        value = base64.b64encode(to_bytes(op.value)).decode()
        fields.update(op="put", valueBase64=value, contentType=op.content_type)
    elif isinstance(op, Delete):
        fields.update(op="delete")
    return without_none(fields)


def encode_key(
    key: str | None, value: bytes | str | None, content_type: str | None
) -> dict[str, Any]:
    """Return the fields of an acquire for the key that ends with its lease. Some may be None."""
    encoded = None if value is None else base64.b64encode(to_bytes(value)).decode()
    return {"key": key, "valueBase64": encoded, "contentType": content_type}


def to_bytes(value: bytes | str) -> bytes:
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    raise TypeError(f"a value can't be of type {type(value).__name__}\nPass bytes or a str.")
