"""The file from which a program starts while the store gives it no configuration."""

import json
import os
import re
import stat
import sys
import tempfile
from contextlib import suppress

_FORMAT = 1
_MAX_SIZE = 64 << 20  # as for a response
_HOST_AND_PORT = re.compile(r"https?://(.+?)\.?(?::80|:443|(:\d+))?/?")


class Cache:
    """Holds a response of the store as text, so that no number is rounded.

    It may contain secrets, and decides what the program runs. So nobody else may read or write it.
    """

    def __init__(
        self, path: str | os.PathLike[str], layers: list[str], endpoints: list[str], strict: bool
    ) -> None:
        self._path = os.path.abspath(path)
        self._head = {"format": _FORMAT, "layers": layers, "endpoints": endpoints}
        self._endpoints = endpoints
        self._strict = strict

    def find_flaw(self) -> OSError | None:
        """Return a flaw that the next write would hide until an outage."""
        try:
            if os.path.isfile(self._path) and os.path.getsize(self._path) > 0:
                self._check(self._read())
            return None
        except OSError as error:
            return OSError(
                f"the cache {self._path} is not fit for an outage, because the program can't "
                f"start from it: {error}"
            )

    def load(self) -> bytes | None:
        """Return the response, or None if there is no file. Raise OSError if it is unusable."""
        try:
            text = self._read()
            self._check(text)
            return text
        except FileNotFoundError:
            return None
        except OSError as error:
            raise OSError(f"the cache {self._path} is not used: {error}") from None

    def save(self, response: bytes) -> None:
        """Replace the file in one step, or raise OSError."""
        try:
            self._write(response.rstrip()[:-1] + b"," + json.dumps(self._head)[1:].encode())
        except OSError as error:
            raise OSError(f"the cache {self._path} can't be written: {error}") from None

    def _read(self) -> bytes:
        # Opening a pipe would block.
        careful = getattr(os, "O_NOFOLLOW", 0) | getattr(os, "O_NONBLOCK", 0)
        with open(self._path, "rb", opener=lambda path, how: os.open(path, how | careful)) as file:
            info = os.fstat(file.fileno())
            if not stat.S_ISREG(info.st_mode) or info.st_size > _MAX_SIZE:
                raise OSError("it is not a regular file of up to 64 MiB")
            if sys.platform != "win32" and (info.st_uid != os.geteuid() or info.st_mode & 0o077):
                raise OSError(
                    "it must belong to this user, and have the mode 600. If Kubernetes' fsGroup "
                    "changes it, set fsGroupChangePolicy: OnRootMismatch"
                )
            return file.read()

    def _check(self, text: bytes) -> None:
        try:
            saved = json.loads(text)
            valid = saved["format"] == _FORMAT and isinstance(saved["document"], dict)
        except (ValueError, LookupError, TypeError, RecursionError):
            valid = False
        if not valid:
            raise OSError("it is damaged, or has another format")
        if saved.get("layers") != self._head["layers"]:
            raise OSError("it has the values of other layers")
        if self._strict and isinstance(saved.get("endpoints"), list):  # 0.6.0 names none
            self._check_origin([str(endpoint) for endpoint in saved["endpoints"]])

    def _check_origin(self, saved: list[str]) -> None:
        if saved and set(map(_address, saved)).isdisjoint(map(_address, self._endpoints)):
            own = ",".join(self._endpoints)
            raise OSError(
                f"it was written for {','.join(saved)}, but this program uses {own}. If that is "
                "the same cluster, also list one of the old endpoints for a start"
            )

    def _write(self, text: bytes) -> None:
        if os.path.exists(self._path) and not os.path.isfile(self._path):  # such as /dev/null
            raise OSError("it is not a regular file")
        folder, name = os.path.split(self._path)
        descriptor, temporary = tempfile.mkstemp(prefix=f".{name}.", dir=folder)
        try:
            with open(descriptor, "wb") as file:
                file.write(text)
                file.flush()
                os.fsync(descriptor)
            os.replace(temporary, self._path)
        except BaseException:
            with suppress(OSError):
                os.unlink(temporary)
            raise


def _address(endpoint: str) -> str:
    """The same for all spellings. It has no scheme, because a cluster may begin to use TLS."""
    parts = _HOST_AND_PORT.fullmatch(endpoint.lower())
    if not parts:
        return endpoint
    host, port = parts.groups("")
    return ("localhost" if host in ("127.0.0.1", "[::1]") else host) + port
