package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.management.ThreadMXBean;
import java.lang.management.ManagementFactory;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import java.util.function.Supplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** If these fail, a brief shortage of heap or threads does lasting harm, and nothing shows it. */
class ShortageTest extends Story {
  private final Host host = new Host();
  private final Fencekv starved = NODE.client().timeout(READS_IN_THREADS).build(host);

  @AfterEach
  void closeClient() {
    host.refused = "none";
    starved.close();
  }

  @Test
  void serverIsListedAgain() {
    Registration server = starved.register(key, "", Duration.ofSeconds(1));
    Remote.await(server::isListed);
    host.refused = "";
    Remote.await(() -> other.get(key).isEmpty());
    host.pass(Duration.ofSeconds(5));
    awaitProblem(server::problem, "no thread");
    host.refused = "none";
    Remote.await(() -> other.get(key).isPresent() && server.problem().isEmpty());
  }

  @Test
  void endOfARegistrationIsAProblem() {
    Registration failed = starved.register(key, "");
    Registration stopped = other.register(key + 2, "");
    Remote.await(() -> failed.isListed() && stopped.isListed());
    host.broken = "fencekv registration " + key;
    awaitProblem(failed::problem, "its thread has failed: java.lang.LinkageError");
    Thread.getAllStackTraces().keySet().stream()
        .filter(thread -> thread.getName().endsWith(key + 2)).forEach(Thread::interrupt);
    awaitProblem(stopped::problem, "its thread was stopped");
  }

  @Test
  void leaseOutlastsAShortage() {
    Lease lease = starved.lock(key, HOUR);
    host.refused = "";
    host.pass(Duration.ofMinutes(30));
    Remote.await(() -> host.refusals.get() > 0);
    host.refused = "none";
    Remote.await(() -> lease.remaining().toMinutes() > 45);
  }

  // With a full heap, each try to allocate could delay the listener by many seconds.
  @Test
  void lossReachesAListenerWithoutAllocating() {
    var threads = (ThreadMXBean) ManagementFactory.getThreadMXBean();
    Lease lease = starved.lock(key, HOUR);
    Thread renewer = Thread.getAllStackTraces().keySet().stream()
        .filter(thread -> thread.getName().endsWith(key)).findAny().orElseThrow();
    var atListener = new AtomicLong(-1);
    Consumer<Object> measure = loss -> atListener.set(threads.getCurrentThreadAllocatedBytes());
    measure.accept(null); // links its calls
    atListener.set(-1);
    lease.onLost(measure);
    Remote.await(() -> renewer.getState() == Thread.State.TIMED_WAITING);
    long atWait = threads.getThreadAllocatedBytes(renewer.threadId());
    host.pass(Duration.ofHours(1));
    Remote.await(() -> atListener.get() >= 0);
    assertEquals(atWait, atListener.get());
  }

  @Test
  void listenersNeedNoThread() {
    Lease lease = starved.lock(key, HOUR);
    var heard = new CopyOnWriteArrayList<String>();
    var fails = new AtomicBoolean(true);
    lease.onLost(loss -> {
      throw new AssertionError("this must not silence the others");
    });
    lease.onLost(loss -> heard.add(failOnce(fails, "early")));
    host.refused = "";
    host.pass(Duration.ofHours(1));
    Remote.await(() -> !heard.isEmpty());
    assertFalse(lease.isHeld());
    lease.onLost(loss -> heard.add("late"));
    assertEquals(List.of("early", "late"), heard);
  }

  @Test
  void listenerThatNeedsAThreadSilencesNoOther() {
    Lease lease = starved.lock(key, HOUR);
    var heard = new CopyOnWriteArrayList<String>();
    lease.onLost(loss -> host.start("submitted", () -> heard.add("first")));
    lease.onLost(loss -> heard.add("second"));
    host.refused = "";
    host.pass(Duration.ofHours(1));
    Remote.await(() -> heard.contains("second"));
    assertThrows(OutOfMemoryError.class, () -> lease.onLost(loss -> host.start("late", null)));
    host.refused = "none";
    Remote.await(() -> heard.equals(List.of("second", "first")));
  }

  @Test
  void valueThatNeverFitsReachesTheOtherListeners() {
    other.put(key, "1");
    var heard = new AtomicInteger();
    Live<Tree> tree = starved.follow(prefix);
    tree.subscribe(keys -> failFor2(keys.entries().size()));
    tree.subscribe(keys -> heard.set(keys.entries().size()));
    other.put(key + 2, "2");
    Remote.await(() -> heard.get() == 2);
    awaitProblem(tree::problem, "a listener keeps running out of memory");
    other.put(key + 3, "3");
    Remote.await(() -> heard.get() == 3 && tree.problem().isEmpty());
  }

  @Test
  void consumersRefuseAValueThatNeverFits() {
    other.put(key, "1");
    var heard = new AtomicInteger();
    var consumer = starved.follow(prefix, "use", keys -> failFor2(keys.entries().size()));
    var config = starved.config(ConfigOptions.of(prefix), document -> document.toMap().size());
    config.subscribe(heard::set);
    config.subscribe(this::failFor2);
    other.put(key + 2, "2", WriteOption.now()); // or only the canary would get it
    Remote.await(() -> other.list("rollouts/" + prefix + "@consumers/").entries().values().stream()
        .filter(report -> report.text().contains("threw java.lang.OutOfMemoryError")).count() == 2);
    assertEquals(List.of(1, 1, 1), List.of(consumer.get(), config.get(), heard.get()));
    other.put(key + 3, "3");
    Remote.await(() -> consumer.get() == 3 && consumer.problem().isEmpty());
    Remote.await(() -> heard.get() == 3 && config.problem().isEmpty());
  }

  @Test
  void lockWithoutAThreadIsGivenBack() {
    host.refused = "lease";
    assertThrows(OutOfMemoryError.class, () -> starved.lock(key, HOUR));
    other.tryLock(key).orElseThrow().close();
  }

  @Test
  void errorInACleanUpStopsNoOther() {
    Lease lease = starved.lock(key, HOUR);
    var cleaned = new AtomicBoolean();
    lease.beforeRelease(() -> cleaned.set(true));
    lease.beforeRelease(() -> {
      throw new NoClassDefFoundError("a driver's class");
    });
    lease.close();
    assertTrue(cleaned.get());
    other.tryLock(key).orElseThrow().close();
  }

  @Test
  void followersRepeatAChangeThatWasCutShort() {
    other.put(key, "1");
    var treeFails = new AtomicBoolean();
    var useFails = new AtomicBoolean();
    var listenerFails = new AtomicBoolean();
    var ofTree = new AtomicInteger();
    var ofConfig = new AtomicInteger();
    Live<Tree> tree = starved.follow(prefix);
    tree.subscribe(keys -> ofTree.set(failOnce(treeFails, keys.entries().size())));
    var consumer = starved.follow(prefix, "use", keys -> failOnce(useFails, keys.entries().size()));
    var config = starved.config(ConfigOptions.of(prefix), document -> document.toMap().size());
    config.subscribe(size -> ofConfig.set(failOnce(listenerFails, size)));
    List.of(treeFails, useFails, listenerFails).forEach(fails -> fails.set(true));
    other.put(key + 2, "2");
    Remote.await(() -> ofTree.get() == 2 && tree.problem().isEmpty());
    Remote.await(() -> consumer.get() == 2 && consumer.problem().isEmpty());
    Remote.await(() -> ofConfig.get() == 2 && config.problem().isEmpty());
  }

  @Test
  void configGetsItsThreadLater() {
    other.put(key, "1");
    var options = ConfigOptions.of(prefix).withManualReady();
    var config = starved.config(options, document -> document.toMap().size());
    host.refused = "config";
    assertThrows(OutOfMemoryError.class, config::ready);
    host.refused = "none";
    config.ready();
    other.put(key + 2, "2");
    Remote.await(() -> config.get() == 2);
    host.refused = "read";
    assertThrows(UnavailableException.class, () -> config.refresh(Duration.ofMillis(50)));
    awaitProblem(config::problem, "no thread");
    host.refused = "none";
    assertEquals(2, config.refresh(Remote.PATIENCE));
  }

  private int failFor2(int size) {
    if (size == 2) {
      host.pass(Duration.ofSeconds(4));
      throw new OutOfMemoryError("a huge buffer");
    }
    return size;
  }

  private static <T> T failOnce(AtomicBoolean fails, T result) {
    if (fails.getAndSet(false)) {
      throw new OutOfMemoryError("no heap");
    }
    return result;
  }

  private static void awaitProblem(Supplier<Optional<FencekvException>> problem, String text) {
    Remote.await(() -> problem.get().filter(e -> e.getMessage().contains(text)).isPresent());
  }

  /** The real platform, which can lack threads, and let time pass. */
  private static final class Host extends SystemPlatform {
    final AtomicInteger refusals = new AtomicInteger();
    volatile String refused = "none"; // how the names of the threads begin that can't start
    volatile String broken = ""; // the name of a thread that gets another error
    private volatile long passed;

    synchronized void pass(Duration time) {
      passed += time.toMillis();
    }

    @Override
    public long wall() {
      if (Thread.currentThread().getName().equals(broken)) {
        throw new LinkageError();
      }
      return super.wall() + passed;
    }

    @Override
    public long running() {
      return super.running() + passed;
    }

    @Override
    public void start(String name, Runnable task) {
      if (name.startsWith(refused)) {
        refusals.incrementAndGet();
        throw new OutOfMemoryError("no thread");
      }
      super.start(name, task);
    }
  }
}
