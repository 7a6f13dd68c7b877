"""The addresses of the names in the endpoints. Each counts as an endpoint."""

from __future__ import annotations

import ipaddress
import queue
import socket

from . import _clock, _fork

_MAX_ADDRESSES = 32  # of one name


class Names:
    """Resolves a name for each new connection, so a change in DNS needs no restart."""

    def __init__(self) -> None:
        self._addresses: dict[str, list[str]] = {}

    def count(self, host: str) -> int:
        """Return how many addresses host had at the last lookup, or 0 before the first."""
        return 1 if _is_address(host) else len(self._addresses.get(host, ()))

    def resolve(self, host: str, port: int, timeout: float) -> list[str]:
        if _is_address(host):
            return [host]
        found = _look_up(host, port, timeout)
        # Known addresses keep their order, because many DNS servers shuffle their answers.
        kept = [address for address in self._addresses.get(host, ()) if address in found]
        addresses = self._addresses[host] = list(dict.fromkeys(kept + found))[:_MAX_ADDRESSES]
        return addresses


def _look_up(host: str, port: int, timeout: float) -> list[str]:
    """Ask in a thread, because getaddrinfo has no timeout."""
    results: queue.SimpleQueue[list[str] | OSError] = queue.SimpleQueue()

    def ask() -> None:
        try:
            found = socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM)
            results.put([str(address[0]) for *_, address in found])
        except OSError as error:
            results.put(error)

    def receive(seconds: float) -> list[str] | OSError:
        try:
            return results.get(timeout=seconds)
        except queue.Empty:
            raise socket.timeout from None

    try:
        _fork.thread(ask, f"look up {host}").start()
    except RuntimeError:  # no thread can start while the interpreter exits
        ask()
    try:
        result = _clock.wait(_clock.now() + timeout, receive)
    except socket.timeout:
        raise socket.timeout(f"the lookup of {host} timed out") from None
    if isinstance(result, OSError):
        raise result
    return result


def _is_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
