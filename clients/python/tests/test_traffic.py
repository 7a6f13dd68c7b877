"""If these fail, a fleet of programs costs a slow cluster so many handshakes that it stays down."""

import asyncio
import queue
import select
import socket
import threading
from contextlib import suppress
from typing import Any
from unittest import mock

import fencekv
from clocks import timeouts_stopped_until
from fencekv._caller import Caller
from support import PATIENCE, Remote, Story, fault, shared_cluster, wait_for


class SlowNode:
    """Accepts connections, but leads them to a node only once proceed is set."""

    def __init__(self, endpoint: str) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.endpoint = f"https://127.0.0.1:{self.listener.getsockname()[1]}"
        self.handshakes: list[socket.socket] = []
        self.proceed = threading.Event()
        self._port = int(endpoint.rpartition(":")[2])
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        with suppress(OSError):
            while near := self.listener.accept()[0]:
                threading.Thread(target=self._forward, args=(near,), daemon=True).start()

    def _forward(self, near: socket.socket) -> None:
        if not near.recv(1, socket.MSG_PEEK):
            return
        self.handshakes.append(near)
        self.proceed.wait()
        with suppress(OSError), near, socket.create_connection(("127.0.0.1", self._port)) as far:
            while data := (source := select.select([near, far], [], [])[0][0]).recv(1 << 16):
                (far if source is near else near).sendall(data)


def works_in_background() -> bool:
    return any(thread.name == "fencekv" for thread in threading.enumerate())


class Traffic(Story):
    def patch(self, name: str, value: object) -> None:
        patch = mock.patch(name, value)
        patch.start()
        self.addCleanup(patch.stop)

    def record_dials(self, *gates: Remote) -> list[str]:
        """Return a list that gets the endpoint of each new connection to the gates."""
        dials: list[str] = []
        real = socket.socket.connect

        def connect(sock: socket.socket, address: Any) -> None:
            endpoint = "http://%s:%d" % address[:2]
            if any(endpoint in gate.endpoints for gate in gates):
                dials.append(endpoint)
            real(sock, address)

        self.patch("socket.socket.connect", connect)
        return dials

    def start_slow_node(self) -> tuple[SlowNode, dict[str, str]]:
        cluster = shared_cluster(tls=True)
        folder = cluster.facts["tlsDir"]
        options = {"cacert": folder + "/ca.pem"}
        with fencekv.Client(cluster.endpoints, timeout=45, **options) as direct:
            direct.put(self.key, "v")
        node = SlowNode(cluster.endpoints[0])
        self.addCleanup(node.listener.close)
        self.addCleanup(node.proceed.set)
        return node, options

    def test_follower_has_two_connections(self) -> None:
        self.patch("fencekv._traffic.REPORT_COPY_AFTER", PATIENCE)  # for a busy machine
        leader, third = Remote(self.cluster.do("gate")), Remote(self.cluster.do("gate"))
        self.faults(fault("pass", times=-1, header={"Fencekv-Leader": leader.endpoints[0]}))
        dials = self.record_dials(self.gate, leader, third)
        layer = self.key + "/"

        def await_report(revision: int) -> None:
            reports = f"rollouts/{layer}@consumers/"
            wait_for(  # the record of a canary can follow the write
                lambda: any(
                    e.json()["running"] >= revision for e in self.other.tree(reports).values()
                )
            )

        first = self.other.put(layer + "n", "1")
        kv = fencekv.Client(self.gate.endpoints + leader.endpoints + third.endpoints, timeout=45)
        with kv, kv.config(layer):
            await_report(first.revision)
            await_report(self.other.put(layer + "n", "2").revision)
            self.assertIn(dials, (self.gate.endpoints, 2 * self.gate.endpoints))

    def test_slow_read_of_a_follower_keeps_its_connection(self) -> None:
        self.other.put(self.key, "v")
        dials = self.record_dials(self.gate)
        self.faults(fault("hold-answer", "GET /v1/config", times=-1))
        kv = fencekv.Client(self.gate.endpoints, timeout=0.3)
        with timeouts_stopped_until(lambda: any(r["status"] for r in self.requests("GET"))):
            self.raises(fencekv.UnavailableError, kv.config, self.key + "/")
        self.faults()
        self.gate.do("release")
        wait_for(lambda: not works_in_background())
        before = len(dials)
        kv._caller = Caller(kv._caller.nodes, PATIENCE)  # for a busy machine
        self.raises(fencekv.NotFoundError, kv.config, self.key + "/")
        self.assertEqual(len(dials), before)

    def test_cancelled_call_leaves_its_handshake(self) -> None:
        self.patch("fencekv._transport._CONNECT_TIMEOUT", PATIENCE)
        node, options = self.start_slow_node()
        kv = fencekv.AsyncClient(node.endpoint, timeout=45, **options)

        async def main() -> None:
            put = asyncio.ensure_future(kv.put(self.key, "late", request=fencekv.Request("late")))
            await asyncio.to_thread(wait_for, lambda: node.handshakes)
            put.cancel()
            with self.assertRaises(asyncio.CancelledError):
                await put
            wait_for(works_in_background)
            node.proceed.set()
            wait_for(lambda: not works_in_background())
            self.assertEqual((await kv.get(self.key)).text, "v")

        asyncio.run(main())
        self.assertEqual(len(node.handshakes), 1)

    def test_registration_waits_for_the_handshake_of_a_call_that_timed_out(self) -> None:
        self.patch("fencekv._register._HORIZON", 0.3)  # so on_error comes soon
        self.patch("fencekv._way.Way.is_silent", lambda *_: False)  # so no copy pays a token
        node, options = self.start_slow_node()
        kv = fencekv.Client(node.endpoint, timeout=0.3, **options)
        with timeouts_stopped_until(lambda: node.handshakes):
            self.raises(fencekv.UnavailableError, kv.get, self.key)
        before = len(node.handshakes)
        errors: queue.SimpleQueue[fencekv.Error] = queue.SimpleQueue()
        with kv.register(self.key + "/", "a", on_error=errors.put) as registration:
            errors.get(timeout=PATIENCE)
            self.assertEqual(len(node.handshakes), before)
            node.proceed.set()
            wait_for(lambda: registration.listed)
