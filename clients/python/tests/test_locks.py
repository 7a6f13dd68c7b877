"""If these fail, two workers can run under one lock, or a lock stays held for nobody."""

import json
import os
import signal
import threading
import time
from unittest import mock

import fencekv
from fencekv import LeaseLostError
from support import PATIENCE, Remote, Story, fault, http, in_thread, outage, problem
from support import shared_cluster, wait_for

ACQUIRE, RENEW, RELEASE = "POST /v1/acquire/", "POST /v1/renew/", "POST /v1/release/"


class Locks(Story):
    def suspend(self, seconds):
        """Advance only the wall clock, as a suspend of the machine does."""
        clock = time.time
        patch = mock.patch("time.time", lambda: clock() + seconds)
        patch.start()
        self.addCleanup(patch.stop)

    def waiting(self):
        return http(f"{self.cluster.endpoints[0]}/v1/locks/{self.key}")["waiting"]

    def revoke(self):
        http(f"{self.cluster.endpoints[0]}/v1/revoke/{self.key}", b"")

    def test_slots_with_keys(self) -> None:
        prefix = self.key + "/"
        with self.kv.lock(prefix, slots=2, key="owner", value=b"\xff") as first:
            with self.kv.lock(prefix, slots=2, key="owner", value="B", wait=PATIENCE) as second:
                self.assertEqual((first.slot, second.slot), (0, 1))
                self.assertEqual(self.kv.get(prefix + "0/owner").value, b"\xff")
                self.assertRaises(fencekv.LockHeldError, self.kv.lock, prefix, slots=2)
            self.assertRaises(fencekv.NotFoundError, self.kv.get, prefix + "1/owner")

    def test_waiter_confirms_its_key(self) -> None:
        """Go: TestVanishedStandbyIsNeverPublished."""
        with self.other.lock(self.key, ttl=900):
            locking = in_thread(self.kv.lock, self.key, ttl=900, wait=PATIENCE, value="B")
            wait_for(self.waiting)
        with locking.result():
            self.assertEqual(self.other.get(self.key).text, "B")
            self.assertIn("confirm-grant", self.requests(ACQUIRE)[0]["header"]["Prefer"])
            self.assertTrue(self.requests(RENEW))

    def test_put_with_ttl(self) -> None:
        written = self.kv.put_with_ttl(self.key, "A", 3600, if_revision=0)
        self.assertEqual(self.kv.get(self.key).revision, written.revision)
        self.kv.put_with_ttl(self.key, "B", 1)
        wait_for(lambda: self.key not in self.kv.tree(self.key))

    def test_late_worker(self):
        """Go: TestLateWorker, here with a real SIGSTOP."""
        worker = self.worker(
            """
            try:
                with kv.lock(key, ttl=2) as lease:
                    draft = fencekv.Request("draft")
                    lease.put(key, "A", request=draft)
                    os.kill(os.getpid(), signal.SIGSTOP)
                    print(lease.held, lease.remaining)
                    for request in None, draft:
                        try:
                            lease.put(key, "A", request=request)
                        except fencekv.StaleOwnerError as error:
                            print(error.holder, error.applied, str(error).split(":")[0])
            except fencekv.LeaseLostError:
                print("lost")
            """
        )
        os.waitpid(worker.pid, os.WUNTRACED)
        with self.other.lock(self.key, wait=PATIENCE, holder="B") as lease:
            lease.put(self.key, "B")
            worker.send_signal(signal.SIGCONT)
            refusals = "B False not applied", "B True applied earlier, but now refused"
            self.assert_prints(worker, "False 0", *refusals, "lost")
        entry = self.kv.get(self.key)
        self.assertEqual((entry.text, entry.token), ("B", lease.token))
        error = self.raises(fencekv.TokenError, lease.delete, self.key)
        self.assertEqual(error.code, "token_retired")

    def test_lease_ends_before_hand_over(self):
        """Go: TestLeaseEndsInTime, TestContextEndsBeforeHandOver."""
        lease = self.kv.lock(self.key, ttl=2, grace=0)
        self.faults(fault("hold-request", RENEW, times=-1))
        sleeper = in_thread(lease.sleep, PATIENCE)
        with self.other.lock(self.key, wait=PATIENCE):
            self.assertFalse(lease.held)
        self.raises(LeaseLostError, sleeper.result, 10)

    def test_lease_counts_from_sending(self):
        """Go: TestLeaseEndsInTime, TestShortSuspendOnlyRenews."""
        self.faults(fault("hold-answer", ACQUIRE), fault("hold-answer", RENEW))
        locking = in_thread(self.kv.lock, self.key, ttl=900)
        wait_for(lambda: self.requests(ACQUIRE))
        self.suspend(100)
        self.gate.do("release")
        with locking.result() as lease:
            self.assertLess(lease.remaining, 800)
            self.suspend(300)
            wait_for(lambda: self.requests(RENEW))
            self.suspend(100)
            self.gate.do("release")
            wait_for(lambda: lease.remaining > 700)
            self.assertLess(lease.deadline, time.monotonic() + 800)

    def test_lost_renewal_answer(self):
        """Go: TestLostRenewalAnswer."""
        self.faults(fault("lose-answer", RENEW, times=-1))
        with self.kv.lock(self.key, ttl=900) as lease:
            self.suspend(400)
            wait_for(lambda: len({r["header"]["Request-Id"] for r in self.requests(RENEW)}) > 1)
            self.assertLess(lease.remaining, 500)
            self.faults()
            wait_for(lambda: lease.remaining > 800)

    def test_suspend(self):
        """Go: TestLeaseEndsAfterSuspend."""
        with self.assertRaises(LeaseLostError), self.kv.lock(self.key, ttl=900) as lease:
            self.suspend(-3600)
            self.assertLess(lease.remaining, 900)
            self.suspend(3600 + 820)  # into the grace
            self.assertFalse(lease.held)
            self.suspend(-820)
            self.assertFalse(lease.held)

    def test_revoke(self):
        """Go: TestRevokedLease."""
        lease = self.kv.lock(self.key, ttl=900)
        self.revoke()
        self.suspend(400)
        self.assertIn("not_holder", str(self.raises(LeaseLostError, lease.sleep, PATIENCE)))
        self.assertEqual(lease.remaining, 0)
        self.raises(fencekv.NotHolderError, lease.release)

    def test_end_of_block(self):
        """The end of a block reports a loss, hides no exception, and doesn't fail finished work."""
        with self.assertRaises(LeaseLostError), self.kv.lock(self.key):
            self.revoke()
        with self.assertRaises(KeyError), self.kv.lock(self.key):
            self.revoke()
            raise KeyError
        with self.assertLogs("fencekv"), self.kv.lock(self.key):
            self.faults(outage(RELEASE))

    def test_release(self):
        """Go: TestLeaseEndsWithItsHolder."""
        with self.kv.lock(self.key, ttl=900) as lease:
            (renewer,) = (t for t in threading.enumerate() if t.name == repr(lease))
            self.faults(fault("lose-answer", RELEASE), outage(), outage())
            self.raises(fencekv.UnknownOutcomeError, lease.release)
            self.raises(fencekv.UnknownOutcomeError, lease.release)
            lease.release()
        wait_for(lambda: not renewer.is_alive())
        self.other.lock(self.key).release()

    def test_wait(self):
        """Go: TestLockWaits, TestLeaseAfterWait, TestLockWaitsPastExpiredRequest."""
        with self.other.lock(self.key, ttl=9000, holder="A"):
            self.faults(fault("lose-answer", ACQUIRE))
            self.assertEqual(self.raises(fencekv.LockHeldError, self.kv.lock, self.key).holder, "A")
            self.faults(problem("request_expired", 410, ACQUIRE, "unknown"))
            locking = in_thread(self.kv.lock, self.key, wait=PATIENCE)
            wait_for(self.waiting)
            self.gate.do("cut")
            wait_for(lambda: len(self.requests(ACQUIRE)) >= 5)
            self.suspend(100)  # the wait is longer than the lease
        with locking.result() as lease:
            self.assertTrue(lease.held)
        expired, first, again = self.requests(ACQUIRE)[2:5]
        self.assertNotEqual(expired["header"]["Request-Id"], first["header"]["Request-Id"])
        self.assertEqual(again["header"]["Request-Id"], first["header"]["Request-Id"])
        self.assertLess(json.loads(again["body"])["waitMs"], json.loads(first["body"])["waitMs"])

    def test_ctrl_c_leaves_queue(self):
        """Go: TestCanceledLockLeavesQueue."""
        with self.other.lock(self.key):
            worker = self.worker(
                """
                signal.signal(signal.SIGINT, signal.default_int_handler)
                try:
                    kv.lock(key, wait=600)
                except KeyboardInterrupt:
                    print("interrupted")
                """
            )
            wait_for(self.waiting)
            worker.send_signal(signal.SIGINT)
            self.assert_prints(worker, "interrupted")
            self.assertEqual(self.waiting(), 0)

    def test_unheard_grant(self):
        """Go: TestUnheardGrantIsReleased."""
        self.faults(fault("lose-answer", ACQUIRE), outage("POST"))
        self.raises(fencekv.UnavailableError, self.kv.lock, self.key, wait=1)
        self.other.lock(self.key).release()
        self.faults(fault("lose-answer", ACQUIRE), outage("POST"), outage("POST /v1/seal/"))
        self.raises(fencekv.UnknownOutcomeError, self.kv.lock, self.key)
        self.raises(fencekv.LockHeldError, self.other.lock, self.key)

    def test_wait_outlasts_records(self):
        """Go: TestForgottenAcquire, here with a store that really forgets."""
        self.gate = Remote(shared_cluster(flags=("--max-requests", "10")).do("gate"))
        kv = fencekv.Client(self.gate.endpoints, timeout=45)
        with kv.lock("k", ttl=900):
            self.faults(fault("hold-answer", ACQUIRE), outage(ACQUIRE))
            locking = in_thread(kv.lock, "k")
            wait_for(lambda: len(self.requests(ACQUIRE)) == 2)
            for _ in range(20):
                kv.put("other", "")
            self.gate.do("cut")
            self.raises(fencekv.UnavailableError, locking.result)

    def test_touch(self):
        """Go: TestTouch. A program that never releases its lease must still be able to end."""
        worker = self.worker("print(kv.lock(key, ttl=1, fence='write').token)")
        old = int(worker.communicate(timeout=PATIENCE)[0])
        with self.kv.lock(self.key, wait=PATIENCE, fence="write") as lease:
            self.kv.put(self.key, "in time", token=old)
            lease.touch()
            self.raises(fencekv.StaleOwnerError, self.kv.put, self.key, "late", token=old)

    def test_fork(self):
        """A child must neither use its parent's connections nor release its lock."""
        worker = self.worker(
            """
            with kv.lock(key) as lease:
                if not os.fork():
                    sys.addaudithook(lambda event, _: event == "socket.connect" and print(event))
                    kv.put(key, "child", token=lease.token)
                    sys.exit()
                os.wait()
                lease.delete(key)
            """
        )
        self.assert_prints(worker, "socket.connect")
