"""One case for each rule about connections and lookups. Time passes only when a case says so.

If one fails, a program loses its lock at a healthy cluster, or costs a slow one more handshakes.
"""

import itertools
import os
import queue
import socket
import threading
import unittest
from concurrent.futures import Future
from contextlib import suppress
from typing import Any, NamedTuple
from unittest import mock

import fencekv
from fencekv._call import Answer, Call, Copy, Kind
from fencekv._cancel import Cancelled, Scope
from fencekv._failure import Failure, Skipped
from fencekv._files import Lane
from fencekv._names import Names, _Lookup
from fencekv._way import State
from support import PATIENCE, in_thread, wait_for

NODE = "200 OK\r\nFencekv-Node: n1"
PROXY = "502 Bad Gateway"
OVERDUE = 2
TIMEOUT = 100  # of a try
# Each system and language has its own words, so only the code may tell these apart.
FAILED = socket.gaierror(socket.EAI_AGAIN, "the lookup has failed")
DELETED = socket.gaierror(socket.EAI_NONAME, "the lookup has failed")
OLD, NEW = ["127.0.0.1"], ["127.0.0.2"]


class Simulated(unittest.TestCase):
    def setUp(self) -> None:
        self.now = 0.0
        ticks = itertools.count()  # so that all readings have an order

        def read() -> float:
            return self.now + next(ticks) * 1e-9

        for module in "_way", "_pool", "_transport", "_traffic", "_names":
            self.patch(f"fencekv.{module}.time", mock.Mock(monotonic=read))
        self.patch("fencekv._clock.now", read)
        self.patch("fencekv._clock.announce", lambda seconds: min(seconds, 0.01))
        real = socket.getaddrinfo

        def getaddrinfo(host: str, *args: Any) -> list[Any]:
            found = self.look_up(host) if host.endswith(".test") else [host]
            return [each for address in found for each in real(address, *args)]

        self.patch("socket.getaddrinfo", getaddrinfo)

    def look_up(self, host: str) -> list[str]:
        return OLD

    def patch(self, name: str, value: object) -> None:
        patch = mock.patch(name, value)
        patch.start()
        self.addCleanup(patch.stop)


class Try(NamedTuple):
    """A request that has arrived."""

    call: Call
    result: Future[Answer]
    sock: socket.socket  # the server's end

    def respond(self, head: str = NODE) -> socket.socket:
        self.sock.sendall(f"HTTP/1.1 {head}\r\nContent-Length: 0\r\n\r\n".encode())
        self.result.exception(PATIENCE)
        return self.sock


class Ways(Simulated):
    def setUp(self) -> None:
        super().setUp()
        self.arrived: queue.SimpleQueue[socket.socket] = queue.SimpleQueue()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.addCleanup(self.listener.close)
        threading.Thread(target=self.accept, daemon=True).start()
        self.open_client("http")

    def open_client(self, scheme: str) -> None:
        kv = fencekv.Client(f"{scheme}://kv.test:{self.listener.getsockname()[1]}")
        self.addCleanup(kv.close)
        self.nodes = kv._caller.nodes
        self.endpoint = self.nodes.current
        self.way = self.nodes.pool.way(self.endpoint)

    def accept(self) -> None:
        with suppress(OSError):
            while sock := self.listener.accept()[0]:
                self.addCleanup(self.hang_up, sock)
                threading.Thread(target=self.receive, args=(sock,), daemon=True).start()

    def receive(self, sock: socket.socket) -> None:
        with suppress(OSError), sock:
            while sock.recv(1 << 16):
                self.arrived.put(sock)

    def hang_up(self, sock: socket.socket) -> None:
        with suppress(OSError):
            sock.shutdown(socket.SHUT_RDWR)

    def start(self, call: Call, timeout: float = TIMEOUT) -> Future[Answer]:
        def run() -> Answer:
            try:
                return self.nodes.send(call, self.endpoint, self.now + timeout)
            finally:
                self.way.copies.discard(call.copy)

        if call.copy:
            self.way.copies.add(call.copy)
        return in_thread(run)

    def send(self, call: Call, timeout: float = TIMEOUT) -> Try:
        return Try(call, self.start(call, timeout), self.arrived.get(timeout=PATIENCE))

    def read(self, kind: Kind = Kind.ORDINARY) -> Try:
        return self.send(Call("GET", "/", kind=kind))

    def renewal(self) -> Call:
        copy = Copy(self.endpoint, Kind.URGENT, self.now + OVERDUE)
        return Call("GET", "/", lane=Lane.RENEWAL, kind=Kind.URGENT, copy=copy)

    def renew(self) -> Try:
        return self.send(self.renewal())

    def hang(self, timeout: float = TIMEOUT) -> Try:
        hung = self.send(self.renewal(), timeout)
        self.now += OVERDUE
        return hung

    def assert_tokens(self, want: int) -> None:
        budget, count = self.nodes.traffic.budget, 0
        while budget.has_token():
            budget.pay()
            count += 1
        self.assertEqual(count, want)

    def assert_skipped(self, result: Future[Answer], *, received: bool) -> None:
        failure = result.exception(PATIENCE)
        self.assertIsInstance(failure, Skipped)
        self.assertEqual(failure.received, received)

    def test_budget_limits_replacements(self) -> None:
        for _ in range(5):
            self.hang()
        self.assertFalse(self.way.admits_copy(Kind.URGENT))
        self.assert_skipped(self.start(self.renewal()), received=False)
        self.now += 15
        self.assertTrue(self.way.admits_copy(Kind.URGENT))

    def test_one_replacement_at_a_time(self) -> None:
        self.hang()
        self.renew()
        self.assertIs(self.way.state(self.renewal()), State.REPLACING)
        self.assert_skipped(self.start(self.renewal()), received=False)
        self.now += 1
        self.assertIs(self.way.state(self.renewal()), State.SILENT)

    def test_prompt_replacement_refunds_itself_and_those_that_hang(self) -> None:
        for _ in range(3):
            self.hang()
        self.renew().respond()
        self.assert_tokens(4)

    def test_slow_replacement_costs_a_token_and_retires_nothing(self) -> None:
        idle = self.read().respond()
        self.hang()
        replacement = self.renew()
        self.now += 1.1
        replacement.respond()
        self.assert_tokens(3)
        self.assertIs(self.read().sock, idle)

    def test_success_on_an_old_connection_refunds_those_that_hang(self) -> None:
        hung = [self.hang().call.copy for _ in range(3)]
        self.way.note_success(mock.Mock(endpoint=self.endpoint, reached_at=self.now), hung)
        self.assert_tokens(4)

    def test_response_of_a_proxy_proves_nothing(self) -> None:
        self.hang()
        self.renew().respond(PROXY)
        self.assertIs(self.way.state(self.renewal()), State.SILENT)
        self.assert_tokens(3)

    def test_idle_siblings_are_retired(self) -> None:
        burst = [self.renew(), self.renew(), self.read(), self.read(Kind.PATIENT)]
        old = {each.respond() for each in burst}
        self.hang()
        new = self.renew().respond()
        later = [self.renew(), self.renew(), self.read(), self.read(Kind.PATIENT)]
        self.assertIs(later[0].sock, new)
        self.assertFalse(old & {each.sock for each in later})

    def test_retired_renewal_is_unknown_and_no_fault_of_the_node(self) -> None:
        hung = self.hang(timeout=3)
        new = self.renew().respond()
        hung.call.copy.wanted = False
        self.now += 1
        self.assert_skipped(hung.result, received=True)
        self.assertIn(self.endpoint, self.nodes.store.confirmed)
        self.assertIs(self.renew().sock, new)

    def test_renewal_is_also_retired_after_its_timeout(self) -> None:
        self.read().respond()
        hung = self.hang(timeout=1)
        wait_for(lambda: not self.nodes.store.confirmed)
        self.renew().respond()
        hung.call.copy.wanted = False
        self.now += 3
        self.assert_skipped(hung.result, received=True)

    def test_slow_disk_loses_no_call(self) -> None:
        slow = [self.read(), self.hang(timeout=3)]
        self.renew().respond()
        self.now += 1
        wait_for(lambda: not self.nodes.store.confirmed)
        for each in slow:
            each.respond()
            self.assertIsNone(each.result.exception())

    def test_cancelled_renewal_costs_nothing(self) -> None:
        self.read().respond()
        self.hang()
        call = self.renewal()
        call.copy.wanted = False
        self.assert_skipped(self.start(call), received=False)
        self.assertIn(self.endpoint, self.nodes.store.confirmed)
        self.assert_tokens(4)

    def test_failed_call_closes_idle_connections_except_for_renewals(self) -> None:
        reserved, failing, idle = self.renew().respond(), self.read(), self.read().respond()
        failing.respond(PROXY)
        self.assertNotIn(self.read().sock, (idle, failing.sock))
        self.assertIs(self.renew().sock, reserved)

    def test_surplus_connection_of_a_follower_is_closed(self) -> None:
        needed, surplus = self.read(Kind.PATIENT), self.read(Kind.PATIENT).respond()
        self.now += 15
        needed.respond()
        self.assertNotIn(surplus, [self.read(Kind.PATIENT).sock for _ in range(2)])

    def test_few_handshakes_continue_until_a_newer_connection_works(self) -> None:
        self.open_client("https")
        hung = [self.read() for _ in range(9)]
        self.now += 3
        for each in hung:
            self.assertIsInstance(each.result.exception(PATIENCE), Failure)
        wait_for(lambda: sum(each.sock.fileno() >= 0 for each in hung) == 8)
        self.assertIs(self.way.state(self.renewal()), State.OPENING)
        self.way.note_response(mock.Mock(dialed_at=self.now), None)
        wait_for(lambda: self.way.state(self.renewal()) is State.CLOSED)

    def test_first_renewal_needs_no_lookup(self) -> None:
        idle = self.read().respond()
        self.look_up = mock.Mock(side_effect=FAILED)
        watch = self.start(Call("GET", "/", lane=Lane.WAIT))
        self.assertIsInstance(watch.exception(PATIENCE), Failure)
        self.assertIs(self.renew().sock, idle)

    def test_unlisted_leader_gets_no_call(self) -> None:
        self.read().respond(NODE + "\r\nFencekv-Leader: http://leader.test")
        self.assertEqual(self.nodes.first_for(Call("PUT", "/")), self.endpoint)


class Lookups(Simulated):
    def setUp(self) -> None:
        super().setUp()
        self.asked: list[str] = []
        self.answers: queue.SimpleQueue[list[str] | OSError] = queue.SimpleQueue()
        self.names = Names(["kv.test"])

    def look_up(self, host: str) -> list[str]:
        self.asked.append(host)
        if isinstance(answer := self.answers.get(), OSError):
            raise answer
        return answer

    def resolve(self, answer: object = None, *, tls: bool = False) -> list[str]:
        if answer:
            self.answers.put(answer)
        return self.names.resolve("kv.test", TIMEOUT, verified=tls)

    def give_up(self) -> None:
        self.assertRaises(socket.timeout, self.names.resolve, "kv.test", 0, verified=False)

    def test_each_connection_looks_up(self) -> None:
        self.assertEqual([self.resolve(OLD, tls=True), self.resolve(NEW, tls=True)], [OLD, NEW])

    def test_slow_lookup_serves_later_tries(self) -> None:
        self.give_up()
        self.give_up()
        self.now += 5
        self.assertEqual(self.resolve(OLD), OLD)
        self.now += 9
        self.assertEqual(self.resolve(NEW), OLD)
        self.assertEqual(self.asked, ["kv.test"])

    def test_slow_names_are_looked_up_together(self) -> None:
        self.names = Names(["kv.test", "other.test"])
        self.give_up()
        wait_for(lambda: "other.test" in self.asked)

    def test_last_addresses_need_tls(self) -> None:
        self.resolve(OLD)
        self.assertEqual(self.resolve(FAILED, tls=True), OLD)
        self.assertRaises(socket.gaierror, self.resolve, FAILED)

    def test_deleted_name_stays_deleted(self) -> None:
        self.resolve(OLD)
        for answer in DELETED, FAILED:
            self.assertRaises(socket.gaierror, self.resolve, answer, tls=True)
        self.resolve(NEW)
        self.assertEqual(self.resolve(FAILED, tls=True), NEW)

    def test_late_answer_wins(self) -> None:
        self.resolve(OLD)
        self.give_up()
        self.now += 0.3
        self.addCleanup(self.answers.put, NEW)
        self.assertEqual(in_thread(self.resolve, tls=True).result(PATIENCE), OLD)
        self.answers.put(NEW)
        wait_for(lambda: self.resolve(tls=True) == NEW)

    def test_answer_in_the_middle_of_a_try_serves_it(self) -> None:
        self.give_up()
        self.now += 0.3
        name = self.names._names["kv.test"]

        def answer_first(host: str) -> _Lookup:
            self.answers.put(OLD)
            wait_for(lambda: not name._lookups)
            return _Lookup(host)

        self.patch("fencekv._names._Lookup", answer_first)
        self.addCleanup(self.answers.put, NEW)
        self.assertEqual(in_thread(self.resolve).result(PATIENCE), OLD)
        self.assertEqual(self.asked, ["kv.test"])

    def test_lookup_that_hangs_lapses(self) -> None:
        self.give_up()
        self.now += 61
        self.give_up()
        wait_for(lambda: len(self.asked) == 2)

    def test_child_of_a_fork_has_its_own_lookup(self) -> None:
        self.give_up()
        wait_for(lambda: self.asked)
        self.patch("fencekv._names.os", mock.Mock(getpid=os.getppid))
        self.give_up()
        wait_for(lambda: len(self.asked) == 2)

    def test_cancelled_task_stops_waiting(self) -> None:
        self.addCleanup(self.answers.put, OLD)
        scope = Scope()
        result = in_thread(scope.run, self.resolve)
        wait_for(lambda: self.asked)
        scope.cancel()
        self.assertIsInstance(result.exception(PATIENCE), Cancelled)
