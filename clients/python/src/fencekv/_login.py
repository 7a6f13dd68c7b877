"""The secret that a try sends: a fixed one, one from a file, or that of a login."""

import codecs
import os
import re
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from . import _cancel, _clock, _fork
from ._call import Answer, Call, Kind, Moment
from ._failure import Failure, NoToken
from ._files import Lane
from ._transport import Endpoint, File

_MAX_CREDENTIAL = 64 << 10
_LOGIN_TIMEOUT = 5  # of a login in the background
_LOGIN_PAUSE = 0.25  # between those, and after a failure to get a token
_LOGIN_TURN = 1  # for so long, other threads wait for a login

Send = Callable[[Call, Endpoint, float], Answer]  # makes one try with a deadline


class Credential:
    """A secret. If it comes from a file, it can change."""

    def __init__(self, secret: str, file: File) -> None:
        self._file = file and os.path.abspath(file)
        self.secret = secret
        self.reload()

    def reload(self) -> None:
        secret = self.secret
        if self._file:
            with open(self._file, "rb") as file:
                secret = _decode_text(self._file, file.read(4 * _MAX_CREDENTIAL))  # even as UTF-16
        if not re.fullmatch("[!-~]*", secret.strip()):
            raise ValueError("the credential is not one word of visible ASCII\nPass only a secret.")
        if len(secret.strip()) > _MAX_CREDENTIAL:
            raise ValueError("the credential is larger than 64 KiB\nPass only a secret or a token.")
        self.secret = secret.strip()


class Session(NamedTuple):
    """The result of a login. Its times are seconds after sent."""

    secret: str
    sent: Moment
    lasts: float
    renew_after: float


class Login:
    """A file or a function that has a token, and the last session that it has given."""

    def __init__(self, file: File, function: Callable[[], str] | None) -> None:
        self._file = Credential("", file)
        self._function = function
        self.session: Session | None = None
        self._has_worked = False  # then the settings are right, and a failure may pass
        self._turn: tuple[int, int, float] | None = None  # process, thread, and when it lapses
        self._failed: tuple[Exception, float] | None = None  # why there was no token, and when

    def secret_for(self, send: Send, kind: Kind, endpoint: Endpoint, deadline: float) -> str:
        """Return the secret for a try, and log in at its endpoint if there is no valid one.

        Once half of a session is over, a thread gets the next one. So renewals don't wait for it.
        """
        while not (session := self.session) or (age := session.sent.elapsed()) >= session.lasts:
            if self._take_turn():
                try:
                    return self._log_in(send, kind, endpoint, deadline)
                finally:
                    self._end_turn()
            if _clock.now() >= deadline:
                raise Failure(endpoint, "the login has timed out", retry=True, received=False)
            _cancel.sleep(0.05)
        if age >= session.renew_after:
            pause = max((session.lasts - age) / 8, _LOGIN_PAUSE)  # in case it fails
            self.session = session._replace(renew_after=age + pause)
            renew = partial(self._renew, send, kind, endpoint)
            with suppress(RuntimeError):  # no thread starts while the program exits
                _fork.thread(renew).start()
        return session.secret

    def _renew(self, send: Send, kind: Kind, endpoint: Endpoint) -> None:
        with suppress(Failure):  # the old secret stays in use
            self._log_in(send, kind, endpoint, _clock.now() + _LOGIN_TIMEOUT)

    def _log_in(self, send: Send, kind: Kind, endpoint: Endpoint, deadline: float) -> str:
        """Return a new secret. A failure counts as that of a call that was never sent."""
        token = self._token_for(endpoint)
        call = Call("POST", "/v1/access/login", login_token=token, lane=Lane.RENEWAL, kind=kind)
        try:
            answer = send(call, endpoint, deadline)
        except Failure as failure:
            failure.received = failure.proxied = False
            raise
        secret, lasts = str(answer.json()["secret"]), answer.json()["remainingMs"] / 1000
        self._has_worked = True
        self.session = Session(secret, answer.sent, lasts, max(lasts / 2, _LOGIN_PAUSE))
        return secret

    def _take_turn(self) -> bool:
        """Report whether this thread should log in, and not wait for another one.

        A turn is no mutex. It lapses, and holds up neither a fork nor a signal handler.
        """
        pid, thread, now = os.getpid(), threading.get_ident(), time.monotonic()
        if (turn := self._turn) and turn[0] == pid and turn[1] != thread and now < turn[2]:
            return False
        self._turn = pid, thread, now + _LOGIN_TURN
        return True

    def _end_turn(self) -> None:
        if (turn := self._turn) and turn[1] == threading.get_ident():
            self._turn = None

    def _token_for(self, endpoint: Endpoint) -> str:
        """Return a token, or raise NoToken. Threads that have waited share a failure."""
        failed, retry = self._failed, self._has_worked
        if not (retry and failed and time.monotonic() - failed[1] < _LOGIN_PAUSE):
            try:
                return self._read_token()
            except Exception as error:  # the user's function may raise anything
                failed = self._failed = error, time.monotonic()
        why = f"the login token can't be read: {failed[0]}"
        raise NoToken(endpoint, why, retry=retry, received=False, lasting=not retry) from failed[0]

    def _read_token(self) -> str:
        self._file.reload()
        text: object = self._function() if self._function else self._file.secret
        if not isinstance(text, str):
            raise TypeError(f"login_token has returned {type(text).__name__}, and not str")
        if not (token := Credential(text, None).secret):
            raise ValueError("it is empty" if self._function else "its file is empty")
        return token


def _decode_text(name: str, data: bytes) -> str:
    """Return the text of a file in UTF-8, or in UTF-16 with a byte order mark."""
    is_utf16 = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    text = data.decode("utf-16" if is_utf16 else "utf-8-sig", "replace")
    if "\0" in text or "\ufffd" in text:
        raise ValueError(f"{name} is damaged or not UTF-8\nSave it as UTF-8.")
    return text
