"""Calls real nodes while the library in the first argument wraps HTTP or sockets.

It prints the library's version. No library gets an address to report to.
"""

import importlib.metadata
import sys
import tempfile
import unittest
import uuid
from collections.abc import Callable
from functools import partial
from typing import Any

import fencekv
from support import PATIENCE, start_cluster

Connect = Callable[[], fencekv.Client]

check = unittest.TestCase()


def make_calls(connect: Connect) -> None:
    prefix = uuid.uuid4().hex + "/"
    with connect() as kv:
        kv.put(prefix + "a", "first")
        with check.assertRaises(fencekv.RevisionMismatchError):
            kv.put(prefix + "a", "second", if_revision=0)
        with kv.lock(prefix, ttl=3600) as lease:
            lease.txn(prefix, [fencekv.Put(prefix + "b", "fenced")])
        check.assertEqual(kv.get(prefix + "b").token, lease.token)
        values = {key: entry.text for key, entry in kv.tree(prefix).items()}
        check.assertEqual(values, {prefix + "a": "first", prefix + "b": "fenced"})


def make_calls_and_watch(connect: Connect) -> None:
    make_calls(connect)
    key = uuid.uuid4().hex
    with connect() as kv:
        revision = kv.put(key, "seen").revision
        with kv.watch(key, after=revision - 1) as watch:
            check.assertEqual(next(watch).changes[0].text, "seen")


def with_vcrpy(connect: Connect) -> None:
    import vcr

    with tempfile.TemporaryDirectory() as folder:
        with vcr.use_cassette(folder + "/ignored.yaml", ignore_localhost=True):
            make_calls_and_watch(connect)
        with vcr.use_cassette(folder + "/recorded.yaml") as cassette:
            make_calls(connect)
            check.assertIn("PUT", [request.method for request in cassette.requests])
        for value in "recorded", "changed":
            connect().put("replayed", value)
            with vcr.use_cassette(folder + "/replayed.yaml"):
                check.assertEqual(connect().get("replayed").text, "recorded")


def with_httpretty(connect: Connect) -> None:
    import httpretty

    with httpretty.enabled(allow_net_connect=True):
        make_calls_and_watch(connect)
        check.assertIn("PUT", [request.method for request in httpretty.latest_requests()])


def with_mocket(connect: Connect) -> None:
    from mocket import Mocketizer

    with Mocketizer():
        make_calls_and_watch(connect)


def with_pook(connect: Connect) -> None:
    import pook

    with pook.use(network=True) as engine:
        make_calls_and_watch(connect)
        check.assertIn("PUT", [request.method for request in engine.unmatched_requests()])


def with_pytest_socket(connect: Connect) -> None:
    import pytest_socket

    pytest_socket.socket_allow_hosts(["127.0.0.1"])
    make_calls_and_watch(connect)


def with_sentry_sdk(connect: Connect) -> None:
    import sentry_sdk
    from sentry_sdk.integrations.stdlib import StdlibIntegration

    exported: list[bytes] = []

    class InMemory(sentry_sdk.Transport):
        def capture_envelope(self, envelope: Any) -> None:
            exported.append(envelope.serialize())

    sentry_sdk.init(
        dsn="",
        spotlight=False,
        transport=InMemory(),
        default_integrations=False,
        integrations=[StdlibIntegration()],
        traces_sample_rate=1,
    )
    with sentry_sdk.start_span(name="work"):
        make_calls_and_watch(connect)
    sentry_sdk.flush()
    check.assertRegex(b"".join(exported), rb'"name": ?"PUT ')


# The second field says whether the library lets real TLS through.
LIBRARIES = {
    "vcrpy": (with_vcrpy, True),
    "httpretty": (with_httpretty, False),
    "mocket": (with_mocket, False),
    "pook": (with_pook, True),
    "pytest-socket": (with_pytest_socket, True),
    "sentry-sdk": (with_sentry_sdk, True),
}


def main(library: str) -> None:
    run, passes_tls = LIBRARIES[library]
    clusters = [(start_cluster().endpoints, None)]
    if passes_tls:
        secure = start_cluster(tls=True)
        clusters.append((secure.endpoints, secure.facts["tlsDir"] + "/nodes/n1/ca.pem"))
    for endpoints, cacert in clusters:
        run(partial(fencekv.Client, endpoints, cacert=cacert, timeout=PATIENCE / 2))
    print("version", importlib.metadata.version(library))


if __name__ == "__main__":
    main(sys.argv[1])
