"""Reads the head of a simple response, and leaves all others to http.client.

Its parser is made for email, and takes over a third of a call in the benchmark's row python-read.
"""

import re
from http.client import HTTPMessage, HTTPResponse
from typing import Any

# A final status, and lines of plain ASCII, all well within the limits of http.client.
_SIMPLE_HEAD = re.compile(
    rb"HTTP/1\.1 ([2-5][0-9][0-9]) ([ -~]{0,100}+)"
    rb"(\r\n(?:[-0-9A-Za-z]{1,100}+: [!-~][ -~]{0,1000}+\r\n){1,50}+)\r\n"
)
_WITHOUT_BODY = (204, 304)  # whatever Content-Length says


class Headers(HTTPMessage):
    """Headers that stay text, because a call needs few of them. They are only for reading."""

    def __init__(self, text: str) -> None:
        """The text has a line break before and after each header."""
        self._text = text
        self._lowered = text.lower()

    def get(self, name: str, failobj: Any = None) -> Any:
        start = self._lowered.find(f"\n{name.lower()}: ")
        if start < 0:
            return failobj
        return self._text[start + len(name) + 3 : self._text.find("\r", start)]

    __getitem__ = get

    def __contains__(self, name: str) -> bool:
        return f"\n{name.lower()}: " in self._lowered

    def __getattr__(self, name: str) -> Any:
        """Build the whole message when an inherited method needs it, as for VCR.py's records."""
        # A copy has no text at first, and a message that is built has a policy.
        if "_text" in vars(self) and "policy" not in vars(self):
            super().__init__()
            for line in self._text.splitlines()[1:]:
                self.set_raw(*line.split(": ", 1))
        return super().__getattribute__(name)


class Response(HTTPResponse):
    """The response to any method but HEAD."""

    def begin(self) -> None:
        if self.debuglevel or not self._begin_simple():
            super().begin()

    def _begin_simple(self) -> bool:
        """Read a head that has arrived whole and gives a length. Otherwise consume nothing."""
        head = _SIMPLE_HEAD.match(self.fp.peek())
        if not head:
            return False
        status = int(head[1])
        headers = Headers(head[3].decode())
        length = headers.get("Content-Length", "")
        if status in _WITHOUT_BODY or not length.isdecimal() or "Transfer-Encoding" in headers:
            return False
        self.fp.read(head.end())
        self.version = 11
        self.code = self.status = status
        self.reason = head[2].decode().strip()
        self.headers = self.msg = headers
        self.length = int(length)
        self.chunked = False
        self.will_close = "close" in headers.get("Connection", "").lower()
        return True
