"""The exceptions. Each passes its arguments on to Exception, so that it can be pickled."""

from typing import Any

from ._types import Request


class Error(Exception):
    """The base of all exceptions of this package."""


class UnavailableError(Error):
    """No node decided on the call in time. It was not applied and never will be."""

    def __str__(self) -> str:
        return f"not applied: {self.args[0]}\nCheck the connection to the cluster, and call again."


class UnknownOutcomeError(Error):
    """The call may have been applied, or may still be.

    Make the same call again with `request=error.request`, or pass that to `Client.seal`.
    `refusal` is set if the last try was refused, which says nothing about the earlier ones.
    """

    def __init__(self, why: str, request: Request, refusal: RefusedError | None) -> None:
        super().__init__(why, request, refusal)
        self.request = request
        self.refusal = refusal

    def __str__(self) -> str:
        advice = "Send it again as the same request, or seal it."
        if self.refusal and self.refusal.problem.get("outcome") == "unknown":
            advice = "Read the data to find out."
            if self.refusal.problem.get("horizon"):
                advice = f"The store no longer knows this request. {advice}"
        return f"outcome of request {self.request.id} unknown: {self.args[0]}\n{advice}"


class LeaseLostError(Error):
    """Somebody else may hold the lock now. Writes that the store has confirmed stay applied."""

    def __init__(self, resource: str, token: int, why: str) -> None:
        super().__init__(resource, token, why)
        self.resource = resource
        self.token = token

    def __str__(self) -> str:
        return (
            f"the lease of {self.resource!r} with token {self.token} is lost: {self.args[2]}\n"
            "Stop the work, and take the lock again."
        )


class RefusedError(Error):
    """The store refused the call. `code` says why, and `problem` is the node's whole response.

    If `problem` has "applied", an earlier try took effect, and only its resend was refused.
    """

    _advice = "The page /problems/{code} of any node says what to do."
    _effect = ""  # begins the text, if the program has not made the call itself

    def __init__(self, problem: dict[str, Any]) -> None:
        super().__init__(problem)
        self.problem = problem
        self.code: str = problem["code"]

    def __str__(self) -> str:
        outcome = "applied earlier, but now refused" if "applied" in self.problem else "not applied"
        advice = self._advice.format(code=self.code)
        return f"{self._effect}{outcome}: {describe(self.problem)}\n{advice}"


class TokenError(RefusedError):
    """The write has no token, or one that is not valid for its key."""

    _advice = "Take a lock that covers the key, and write through its lease."


class StaleOwnerError(TokenError):
    """Somebody else got the lock after you."""

    _advice = "Stop the work. Take the lock again, and read before you write."

    @property
    def holder(self) -> str:
        """Who took over. It can be empty, for example after a revoke."""
        return str(self.problem.get("enforcedBy", {}).get("holder", ""))

    @property
    def applied(self) -> bool:
        """Whether an earlier send of this very write took effect, while the token was valid."""
        return "applied" in self.problem


class LockHeldError(RefusedError):
    """Somebody else holds the lock or one that overlaps it, or is waiting for it."""

    _advice = "Try again later, or pass a longer wait."

    @property
    def holder(self) -> str:
        """Who holds the lock."""
        return str(self.problem.get("holder", ""))


class NotHolderError(RefusedError):
    """The lease has already ended."""

    _advice = "Stop the work, and take the lock again."


class RevisionMismatchError(RefusedError):
    """A key is not at the revision that if_revision asks for."""

    _advice = "Read the key again, and decide again."

    @property
    def current_revision(self) -> int:
        """The revision of the key, or 0 if it doesn't exist."""
        return int(self.problem.get("currentRevision", 0))


class NotFoundError(RefusedError, LookupError):
    """The key doesn't exist, or there is no record of the request."""

    _advice = "Check the name, or catch NotFoundError if it may be missing."


class CompactedError(RefusedError):
    """The store no longer keeps this revision."""

    _advice = "Read the current keys, and continue from their revision."


class RequestError(RefusedError):
    """The request ID is sealed, or was used for a different write."""

    _advice = "If you still want this change, make it with a new request ID."


class AccessError(RefusedError):
    """The credential is missing or invalid, or lacks a right."""

    _advice = "Check your credential and its grants with: fencekv access whoami"


class LimitError(RefusedError):
    """The call would exceed a limit of the store."""


class SchemaError(RefusedError):
    """The value doesn't match the JSON Schema of its key, or the schema is broken."""


_TYPES: dict[str, type[RefusedError]] = {
    "compacted": CompactedError,
    "forbidden": AccessError,
    "key_not_found": NotFoundError,
    "limit_exceeded": LimitError,
    "lock_held": LockHeldError,
    "not_holder": NotHolderError,
    "request_mismatch": RequestError,
    "request_not_found": NotFoundError,
    "request_sealed": RequestError,
    "revision_mismatch": RevisionMismatchError,
    "schema_invalid": SchemaError,
    "schema_violation": SchemaError,
    "stale_owner": StaleOwnerError,
    "storage_low": LimitError,
    "token_not_issued": TokenError,
    "token_not_yours": TokenError,
    "token_required": TokenError,
    "token_retired": TokenError,
    "too_large": LimitError,
    "unauthenticated": AccessError,
}


def typed_refusal(problem: dict[str, Any]) -> RefusedError:
    return _TYPES.get(problem["code"], RefusedError)(problem)


def describe(problem: dict[str, Any]) -> str:
    return f"{problem.get('detail', '')} ({problem['code']})"
