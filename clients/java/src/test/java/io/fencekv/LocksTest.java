package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;

/** If these fail, two programs work at once, or a lock stays held for nobody. */
class LocksTest extends Story {
  @Test
  void successorShutsOutTheOldToken() throws Exception {
    Lease first = kv.lock(prefix, HOUR.withHolder("Zoë"));
    first.put(key, "1");
    first.reportEnforced("database");
    assertEquals(first.token(), other.get(key).orElseThrow().token());
    assertEquals(Optional.empty(), other.tryLock(key));
    assertRefused("token_required", () -> other.put(key, "2"));
    other.put(key, "2", WriteOption.token(first.token()));
    var held = assertRefused("lock_held", () -> other.lock(key, HOUR.withWait(Duration.ZERO)));
    assertEquals(Optional.of("Zoë"), held.fact("holder"));

    Future<Lease> waiter = inThread(() -> other.lock(prefix, HOUR));
    Remote.await(() -> waiters() == 1);
    first.close();
    first.close();
    try (Lease second = waiter.get()) {
      assertFalse(first.isHeld());
      assertRefused("stale_owner", () -> first.txn(prefix, List.of(Op.delete(key))));
      second.txn(prefix, List.of(Op.delete(key)));
    }
  }

  @Test
  void noLockComesFromTheOddCluster() {
    String odd = NODE.endpoints()[0];
    Remote cluster = Remote.startCluster(Map.of("nodes", 2));
    String[] real = cluster.endpoints();
    try (Fencekv holder = cluster.client().build();
        Fencekv mixed = cluster.client().endpoints(odd, real[0], real[1]).build();
        Fencekv tied = cluster.client().endpoints(odd, real[1]).build()) {
      holder.lock(key, HOUR);
      assertEquals(Optional.empty(), mixed.tryLock(key));
      assertThrows(UnavailableException.class, () -> tied.tryLock(key));
    }
  }

  @Test
  void revokeIsSignaledAtTheNextRenewal() throws Exception {
    Lease lease = kv.lock(key, HOUR);
    var signal = new CompletableFuture<LeaseLostException>();
    lease.onLost(signal::complete);
    assertRenews(clock, lease);
    NODE.command("locks", "revoke", key, "--yes");
    clock.suspend(Duration.ofMinutes(30));
    assertTrue(signal.get().getMessage().contains("not_holder"));
    assertThrows(LeaseLostException.class, lease::close);
  }

  @Test
  void closeReportsAnUnnoticedRevoke() throws Exception {
    Lease lease = kv.lock(key, HOUR);
    NODE.command("locks", "revoke", key, "--yes");
    assertThrows(LeaseLostException.class, lease::close);
  }

  @Test
  void eitherClockEndsTheLeaseAtOnceAndForGood() throws Exception {
    for (Consumer<Duration> jump : List.<Consumer<Duration>>of(clock::suspend, clock::freeze)) {
      Lease lease = kv.tryLock(key, HOUR).orElseThrow();
      var steps = new ArrayList<Integer>();
      lease.beforeRelease(() -> steps.add(1));
      lease.beforeRelease(() -> {
        steps.add(2);
        throw new IOException("this must not prevent the release");
      });
      jump.accept(Duration.ofMinutes(55));
      assertFalse(lease.isHeld());
      clock.suspend(Duration.ofMinutes(-55));
      assertThrows(LeaseLostException.class, lease::check);
      var late = new CompletableFuture<LeaseLostException>();
      lease.onLost(late::complete);
      late.get();
      assertThrows(LeaseLostException.class, lease::close);
      assertEquals(List.of(2, 1), steps);
    }
  }

  @Test
  void slotsHaveKeysThatEndWithTheirLeases() throws Exception {
    LockOptions options = HOUR.withSlots(2).withKey("address", "here");
    Lease first = kv.lock(prefix, options);
    Lease second = kv.lock(prefix, options);
    assertEquals(OptionalInt.of(1), second.slot());
    assertEquals(Optional.empty(), kv.tryLock(prefix, options));
    Future<Lease> third = inThread(() -> kv.lock(prefix, options.withKey("address", "there")));
    Remote.await(() -> gate.requests("POST /v1/acquire").size() > 3);
    first.close();
    assertEquals(prefix + "0/", third.get().resource());
    second.close();
    assertEquals(
        List.of("there"), kv.list(prefix).entries().values().stream().map(Entry::text).toList());
  }

  @Test
  void interruptedWaiterLeavesTheQueue() throws Exception {
    other.lock(prefix, HOUR);
    FencekvException e = interrupt(() -> waiters() == 1, () -> kv.lock(prefix));
    assertEquals(Outcome.NOT_APPLIED, e.outcome());
    assertEquals(0, waiters());
  }

  @Test
  void interruptGivesBackAnUnheardGrant() throws Exception {
    gate.fault("hold-answer", "POST /v1/acquire");
    FencekvException e = interrupt(nodeHasAnswered("POST /v1/acquire"), () -> kv.lock(key, HOUR));
    assertEquals(Outcome.NOT_APPLIED, e.outcome());
    assertTrue(other.tryLock(key).isPresent());
  }

  @Test
  void unknownGrantAdvisesAnotherLock() throws Exception {
    gate.send("faults", List.of(Map.of("do", "lose-request", "match", "POST", "times", -1)));
    FencekvException e = interrupt(() -> !gate.requests("POST").isEmpty(), () -> kv.lock(key));
    assertEquals(Outcome.UNKNOWN, e.outcome());
    assertTrue(e.getMessage().contains("take the lock again"), e.getMessage());
  }

  @Test
  void interruptedThreadStillReleases() {
    Lease lease = kv.lock(key, HOUR);
    Thread.currentThread().interrupt();
    lease.close();
    assertTrue(Thread.interrupted());
    assertTrue(other.tryLock(key).isPresent());
  }

  @Test
  void closedClientEndsItsWorkButFreesNoLock() throws Exception {
    Lease lease = kv.lock(key, HOUR);
    Registration server = kv.register(prefix, "server", Duration.ofHours(1));
    Remote.await(server::isListed);
    Future<Boolean> hasEvent = inThread(kv.watch(key).iterator()::hasNext);
    kv.close();
    assertFalse(hasEvent.get());
    assertFalse(lease.isHeld());
    assertThrows(IllegalStateException.class, () -> kv.get(key));
    Remote.await(() -> other.get(server.key()).isEmpty());
    assertEquals(Optional.empty(), other.tryLock(key));
    assertThrows(LeaseLostException.class, lease::close);
    assertTrue(other.tryLock(key).isPresent());
  }

  private long waiters() {
    return other.caller().run(new Call("GET", "locks/", prefix)).json().number("waiting");
  }
}
