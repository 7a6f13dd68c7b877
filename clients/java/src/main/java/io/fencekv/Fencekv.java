package io.fencekv;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * A client of a fencekv cluster. It connects at the first call, and all threads should share it.
 *
 * <pre>{@code
 * try (Fencekv kv = Fencekv.fromEnvironment(); Lease lease = kv.lock("app/report")) {
 *   lease.put("app/report", "all good");
 * }
 * }</pre>
 *
 * <p>A call retries at other nodes until its timeout, and a write still takes effect only once. If
 * it fails, a {@link FencekvException} has its outcome. An interrupt ends a call in the same way,
 * and the thread stays interrupted.
 */
public final class Fencekv extends KeyWriter implements AutoCloseable {
  private static final int LIST_TRIES = 5;

  private final Caller caller;
  private final Tasks tasks;
  private final List<Consumer<String>> lockChecks = new CopyOnWriteArrayList<>();

  Fencekv(Caller caller) {
    this(caller, new Tasks());
    Loops.prepare();
  }

  private Fencekv(Caller caller, Tasks tasks) {
    super(List.of());
    this.caller = caller;
    this.tasks = tasks;
  }

  /** Returns a client that uses FENCEKV_ADDR and the other variables of the command line. */
  public static Fencekv fromEnvironment() {
    return builder().environment(System.getenv()).build();
  }

  /** Returns a builder, which reads the environment only if you ask for that. */
  public static FencekvBuilder builder() {
    return new FencekvBuilder();
  }

  /** Takes the lock of a key, or of a prefix that ends in a slash. It waits for up to a day. */
  public Lease lock(String resource) {
    return lock(resource, LockOptions.defaults());
  }

  /**
   * Takes a lock. Locks are not reentrant. After a failure or an interrupt, this leaves the queue
   * and gives back what was granted.
   *
   * @throws RefusedException with the code {@code lock_held} if the wait times out
   * @throws UnknownOutcomeException if the lock may stay held for one TTL. Take it again
   * @throws LeaseLostException if the lock was granted, but lost before this could return it
   */
  public Lease lock(String resource, LockOptions options) {
    checkLock(resource);
    return new Acquire(caller(), tasks, resource, options, LockOptions.DAY).run();
  }

  /** Takes a lock if it is free now. */
  public Optional<Lease> tryLock(String resource) {
    return tryLock(resource, LockOptions.defaults());
  }

  /** Takes a lock if it is free now, or within the wait of the options. Other failures throw. */
  public Optional<Lease> tryLock(String resource, LockOptions options) {
    checkLock(resource);
    var acquire = new Acquire(caller(), tasks, resource, options, 0);
    return RefusedException.emptyOn("lock_held", acquire::run);
  }

  /** Runs a job with the default options of {@link #lock}, so it waits for up to a day. */
  public <E extends Exception> RunResult runOnce(String resource, RunOptions run, LockedJob<E> job)
      throws E {
    return runOnce(resource, run, LockOptions.defaults(), job);
  }

  /**
   * Runs a job in this thread under a lock, unless that run has succeeded already or a newer one
   * has started. A run that throws, loses its lease or dies starts again in the next call, so the
   * job must be safe to repeat. If the job throws and its lease is lost, its exception has a
   * suppressed {@link LeaseLostException}.
   *
   * <p>The record of the job is the key {@code @job} under a prefix, or else the resource itself.
   * So this needs the rights read, write and lock.
   *
   * @throws IllegalStateException if the record doesn't fit the run, or if the period is more than
   *     a minute ahead of the cluster's clock. The job has not started
   * @throws java.util.concurrent.CancellationException if the job returns with its thread
   *     interrupted, or while the JVM shuts down, because it may have stopped early. See {@link
   *     RunOptions#withDrain}
   * @throws FencekvException as {@link #lock} does, or if the success may not have been recorded
   */
  public <E extends Exception> RunResult runOnce(
      String resource, RunOptions run, LockOptions options, LockedJob<E> job) throws E {
    Objects.requireNonNull(job, "job");
    checkLock(resource);
    return new JobRunner(this, tasks, resource, run, options).run(job);
  }

  /**
   * Adds a check that lock, tryLock and runOnce first call with the resource, in their caller's
   * thread. If it throws, they send nothing. A framework can so refuse a lock inside a transaction.
   */
  public void beforeLock(Consumer<String> check) {
    lockChecks.add(Objects.requireNonNull(check, "check"));
  }

  /** Throws unless the cluster serves reads and accepts the credential. This needs no rights. */
  public void ping() {
    caller().run(new Call("GET", "access/whoami", ""));
  }

  /** Lists a key, such as the address of a server, with a TTL of 5 seconds. */
  public Registration register(String name, String value) {
    return register(name, value, Duration.ofSeconds(5));
  }

  /**
   * Lists a key, which stays for the TTL if your program dies. If the name ends in a slash, the
   * value or its hash completes it. This returns at once, even if the store is down.
   */
  public Registration register(String name, String value, Duration ttl) {
    long millis = LockOptions.millis("the TTL", ttl, 1000);
    return Registration.ofServer(caller(), name, value, millis).start(tasks);
  }

  /** Reads a key. The result includes every write that was confirmed before. */
  public Optional<Entry> get(String key) {
    return read(new Call("GET", "kv/", key));
  }

  /** Reads one node's copy of a key. That works without a leader, but may be old. */
  public Optional<Entry> getStale(String key) {
    return read(new Call("GET", "kv/", key).query("consistency", "stale"));
  }

  /** Reads all keys that begin with a prefix, as they are at one moment. */
  public Tree list(String prefix) {
    for (int i = 1; i < LIST_TRIES; i++) { // the revision or the store may go between two pages
      Optional<Tree> tree = RefusedException.emptyOn("compacted", () -> readPages(prefix));
      if (tree.isPresent()) {
        return tree.get();
      }
    }
    return readPages(prefix);
  }

  /**
   * Reads the keys under a prefix that ends in a slash as one JSON document, for your own mapper.
   *
   * @throws RefusedException with the code {@code key_not_found} if there are none
   */
  public String document(String prefix) {
    return new String(readDocument(prefix).body(), UTF_8);
  }

  /**
   * Reads the {@link #document} of a prefix into a record.
   *
   * <ul>
   *   <li>The component maxRps also matches the names max_rps, max-rps, max.rps and MAX_RPS.
   *   <li>A record or Map named db also takes the keys db.host and DB_HOST, or an object in JSON.
   *   <li>A List or Set named zones also takes zones[0] and ZONES_0, "a,b", or a list in JSON.
   *   <li>Only a component that is Optional may be missing or null. Other keys are ignored.
   *   <li>The types are records, enums, String, boolean (also yes, on and 1), int, long, double,
   *       BigDecimal, URI, Duration ("1m30s" or "PT90S"), Instant, OffsetDateTime, LocalDateTime,
   *       LocalDate, LocalTime, Optional, List, Set and Map.
   * </ul>
   *
   * @throws DocumentException if the keys don't fit, or the record's constructor throws
   */
  public <T extends Record> T load(String prefix, Class<T> type) {
    return Binder.bind(prefix, readDocument(prefix).json(), type);
  }

  /** Is like {@link #config(ConfigOptions, ConfigCheck)}, for a record as in {@link #load}. */
  public <T extends Record> LiveConfig<T> config(ConfigOptions options, Class<T> type) {
    Objects.requireNonNull(type, "type");
    return config(options, document -> document.bind(type));
  }

  /**
   * Reads layers of configuration as one document, and keeps it current. If the store has no
   * document that passes the check, or can't be reached, the first value comes from the cache. This
   * needs the right read on each layer, and rollout on the last one.
   *
   * @throws FencekvException if there is no first value. It says why the store gave none
   */
  public <T> LiveConfig<T> config(ConfigOptions options, ConfigCheck<T> check) {
    Objects.requireNonNull(check, "check");
    return new LiveConfig<>(caller(), tasks, options, check).start();
  }

  /** Is like {@link #load}, and then keeps the record current. It skips changes that don't fit. */
  public <T extends Record> Live<T> follow(String prefix, Class<T> type) {
    return new Live<>(this, prefix, LiveSource.ofDocument(prefix, type)).start(tasks);
  }

  /**
   * Is like {@link #list}, and then keeps the tree current. Each change copies the map of entries,
   * so watch a large and busy tree instead. After an outage or a restore, the tree may lack
   * registered servers until they have registered again.
   */
  public Live<Tree> follow(String prefix) {
    return new Live<>(this, prefix, LiveSource.ofTree(prefix)).start(tasks);
  }

  /**
   * Follows a prefix as a consumer, which rollouts wait for and admit in stages. This waits until
   * the function has accepted a first tree. It gets the later ones in a daemon thread.
   *
   * @param name what rollouts call this consumer
   * @param use turns the keys into your program's value, or throws to refuse them
   */
  public <T> LiveConsumer<T> follow(String prefix, String name, Function<? super Tree, T> use) {
    Objects.requireNonNull(use, "use");
    return new LiveConsumer<>(this, tasks, prefix, name, use, HealthOptions.NONE).start();
  }

  /**
   * Is like {@link #follow(String, String, Function)}, with a health check.
   *
   * @param healthyWithin how long the check may fail for new keys, before that is a refusal. A
   *     minute suits most programs
   */
  public <T> LiveConsumer<T> follow(String prefix, String name, Function<? super Tree, T> use,
      HealthCheck check, Duration healthyWithin) {
    Objects.requireNonNull(use, "use");
    HealthOptions health = HealthOptions.NONE.withCheck(check).withTime(healthyWithin);
    return new LiveConsumer<>(this, tasks, prefix, name, use, health).start();
  }

  /** Watches the keys that begin with a prefix, from now on. */
  public Watch watch(String prefix) {
    return watch(prefix, currentPosition(prefix));
  }

  /** Watches the keys that begin with a prefix, after the position of a tree or an event. */
  public Watch watch(String prefix, Position after) {
    return new Watch(caller(), tasks, prefix, after);
  }

  /**
   * Makes sure that a request doesn't take effect from now on, and returns whether it did before.
   * The scope is its key, or that of its transaction.
   */
  public Outcome seal(String scope, Request request) {
    Objects.requireNonNull(request, "request");
    return Outcome.ofFate(caller().run(Call.seal(scope, request)).json());
  }

  /**
   * Ends all watches and registrations, and closes the connections. Open leases are lost, but not
   * released, because their work may still be running. Calls that are under way continue, but
   * waits for a lock time out within seconds.
   */
  @Override
  public void close() {
    try {
      tasks.close();
    } finally {
      caller.nodes().pool().close();
    }
  }

  @Override
  Caller caller() {
    if (tasks.isClosed()) {
      throw new IllegalStateException("not applied: the client is closed");
    }
    return caller;
  }

  /** Returns a view of this client for reads and watches of another kind of traffic. */
  Fencekv as(Traffic traffic) {
    return new Fencekv(caller().as(traffic), tasks);
  }

  Position currentPosition(String prefix) {
    return positionOf(caller().run(listCall(prefix, 1)));
  }

  Response readDocument(String prefix) {
    return caller().run(new Call("GET", "document/", prefix));
  }

  private void checkLock(String resource) {
    lockChecks.forEach(check -> check.accept(resource));
  }

  private Optional<Entry> read(Call call) {
    return RefusedException.emptyOn("key_not_found", () -> caller().run(call))
        .map(response -> new Entry(call.scope(), response.head(), response.body()));
  }

  private Tree readPages(String prefix) {
    Call call = listCall(prefix, 1000).query("values", true);
    Response page = caller().run(call);
    Position position = positionOf(page);
    call.query("revision", position.revision()).header("Fence-Store", position.storeId());
    var entries = new TreeMap<String, Entry>();
    while (true) {
      page.json().objects("keys").forEach(item -> entries.put(item.text("key"), new Entry(item)));
      String next = page.json().text("next");
      if (next.isEmpty()) {
        return new Tree(entries, position);
      }
      page = caller.run(call.query("after", next), page.endpoint()); // it keeps our revision
    }
  }

  private static Call listCall(String prefix, int limit) {
    return new Call("GET", "kv", prefix).query("prefix", prefix).query("limit", limit);
  }

  private static Position positionOf(Response page) {
    return new Position(page.head().storeId(), page.json().number("storeRevision"));
  }
}
