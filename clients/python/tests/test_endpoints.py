"""If these fail, one bad endpoint stops a program although the cluster works."""

import select
import socket
import threading
from contextlib import suppress
from typing import Any
from unittest import mock

import fencekv
from support import PATIENCE, Remote, Story, fault, problem, start_cluster, wait_for


def always(status: int, **more: Any) -> Any:
    return fault("answer", status=status, body="{}", times=-1, **more)


OTHER_CLUSTER = always(200, header={"Fencekv-Node": "n1", "Fence-Store": "other"})


def forward(listener: socket.socket, port: int, dark: threading.Event) -> None:
    """Lead one connection to port. Once dark is set, its data gets lost."""
    with suppress(OSError), listener.accept()[0] as near:
        with socket.create_connection(("127.0.0.1", port)) as far:
            while data := (source := select.select([near, far], [], [])[0][0]).recv(1 << 16):
                if not dark.is_set():
                    (far if source is near else near).sendall(data)


class Endpoints(Story):
    def connect(self, *endpoints: str, timeout: float = 45) -> fencekv.Client:
        kv = fencekv.Client(endpoints, timeout=timeout)
        self.addCleanup(kv.close)
        return kv

    def resolve(self, **names: list[str]) -> None:
        """Replace DNS. The lookup of a name without addresses hangs."""
        real, over = socket.getaddrinfo, threading.Event()

        def look_up(host: str, *args: Any) -> list[Any]:
            if names.get(host) == []:
                over.wait(PATIENCE)
            return [found for name in names.get(host, [host]) for found in real(name, *args)]

        patch = mock.patch("socket.getaddrinfo", look_up)
        patch.start()
        self.addCleanup(patch.stop)
        self.addCleanup(over.set)

    def test_bad_endpoint(self) -> None:
        """Go: TestBadEndpoint."""
        codes = {"wrong_host": 421, "internal": 500, "route_not_found": 404, "unauthenticated": 401}
        refusals = [problem(code, status, times=-1) for code, status in codes.items()]
        both = self.gate.endpoints + self.cluster.endpoints
        for bad in [always(200), always(302), always(401), always(404), *refusals]:
            self.faults(bad)
            with self.connect(*both).lock(self.key) as lease:
                written = lease.put(self.key, "v")
            with self.connect(*both).watch(self.key, after=written.revision - 1) as watch:
                self.assertEqual(next(watch).revision, written.revision)

    def test_no_endpoint_serves(self) -> None:
        """Go: TestNoEndpointServes."""
        second = Remote(self.cluster.do("gate"))
        second.do("faults", [always(404)])
        self.faults(problem("unauthenticated", 401, times=-1))
        kv = self.connect(*self.gate.endpoints, *second.endpoints)
        self.raises(fencekv.AccessError, kv.get, self.key)
        self.raises(fencekv.AccessError, next, kv.watch(self.key, after=0))
        self.assertEqual(len(self.requests("GET")), 2)

    def test_node_of_another_cluster(self) -> None:
        """Go: TestNodeOfAnotherCluster."""
        first = Remote(self.cluster.do("gate"))
        self.faults(OTHER_CLUSTER)
        kv = self.connect(*first.endpoints, *self.gate.endpoints)
        kv.put(self.key, "1")
        first.do("faults", [fault("lose-request", times=3)])
        kv.put(self.key, "2")
        first.do("faults", [fault("lose-request")])
        self.assertEqual(kv.get(self.key).text, "2")
        self.assertEqual(self.requests("PUT"), [])

    def test_no_lock_from_the_odd_cluster(self) -> None:
        """Go: TestNoLockFromTheOddCluster."""
        (odd,), real = self.cluster.endpoints[:1], start_cluster(nodes=3).endpoints
        with self.connect(*real).lock(self.key, ttl=60):
            self.raises(fencekv.LockHeldError, self.connect(odd, *real[1:]).lock, self.key)
            self.raises(fencekv.UnavailableError, self.connect(odd, real[1]).lock, self.key)

    def test_name_with_several_addresses(self) -> None:
        """Go: TestNameWithSeveralAddresses."""
        port = int(self.gate.endpoints[0].rpartition(":")[2])
        self.addCleanup(socket.create_server(("127.0.0.2", port)).close)  # hangs
        self.resolve(nodes=["127.0.0.2", "127.0.0.1"])
        self.other.put(self.key, "v")
        self.assertEqual(self.connect(f"nodes:{port}", timeout=9).get(self.key).text, "v")

    def test_lease_outlives_an_address(self) -> None:
        port, dark = int(self.gate.endpoints[0].rpartition(":")[2]), threading.Event()
        first = socket.create_server(("127.0.0.2", port))
        self.addCleanup(first.close)
        threading.Thread(target=forward, args=(first, port, dark), daemon=True).start()
        self.resolve(nodes=["127.0.0.2", "127.0.0.1"])
        with self.connect(f"nodes:{port}").lock(self.key, ttl=9) as lease:
            dark.set()
            end = lease.deadline
            wait_for(lambda: lease.deadline > end + 1 or not lease.held)
            lease.check()

    def test_lookup_hangs(self) -> None:
        self.resolve(nodes=[])
        self.other.put(self.key, "v")
        kv = self.connect("nodes:1", *self.gate.endpoints, timeout=9)
        self.assertEqual(kv.get(self.key).text, "v")
