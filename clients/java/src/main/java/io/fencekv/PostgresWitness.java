package io.fencekv;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.WeakHashMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import javax.sql.DataSource;

/**
 * Finds out with a second connection whether a pool's connections keep their sessions between
 * transactions. The second one sends a notification while the first is idle. A relay passes that
 * on. A pooler that has taken the session back can't, whatever its greeting says.
 */
final class PostgresWitness {
  /** What becomes of a session between two transactions. */
  enum Sessions { KEPT, POOLED, UNKNOWN }

  private static final int CONNECTION_MILLIS = 2_000;
  private static final int NOTIFICATION_MILLIS = 3_000;
  private static final int REMEMBER_MILLIS = 60_000;

  /** The columns are the database, the process, and whether the program expects notifications. */
  private static final String IDENTIFY = """
      SELECT concat(extract(epoch FROM pg_postmaster_start_time()), current_database()),
        pg_backend_pid(),
        EXISTS (SELECT FROM pg_listening_channels() name WHERE name !~ '^fencekv_')::text""";

  private record Trial(Sessions result, long at) {}

  /** By the driver's connection, so that a series of short leases doesn't wait again and again. */
  private static final Map<Object, Trial> TRIALS = Collections.synchronizedMap(new WeakHashMap<>());

  private PostgresWitness() {}

  /** The connection must come from the pool, and be in auto-commit mode. */
  static Sessions examine(Connection connection, DataSource pool, Platform clock)
      throws SQLException {
    PostgresDriver.Greeting greeting = PostgresDriver.greetingOf(connection);
    if (greeting == null || HikariCopy.hasOneConnection(pool)) {
      return Sessions.UNKNOWN;
    }
    Trial trial = TRIALS.get(greeting.connection());
    if (trial == null || clock.monotonic() - trial.at() > REMEMBER_MILLIS) {
      trial = new Trial(tryOut(connection, greeting, pool), clock.monotonic());
      TRIALS.put(greeting.connection(), trial);
      if (trial.result() == Sessions.UNKNOWN) {
        Log.warn("can't rule out a pooler, because the pool had no second connection, or the "
            + "first has a LISTEN. Behind a pooler, protect the tables with --per-transaction");
      }
    }
    return trial.result();
  }

  private static Sessions tryOut(Connection first, PostgresDriver.Greeting greeting,
      DataSource pool) throws SQLException {
    List<String> own = Sql.row(first, IDENTIFY);
    if (!own.get(1).equals(greeting.pid())) {
      return Sessions.POOLED;
    }
    try (Connection second = borrowOther(pool, greeting.connection())) {
      return second == null ? Sessions.UNKNOWN : Sql.limited(second, witness -> {
        witness.setAutoCommit(true);
        List<String> other = Sql.row(witness, IDENTIFY);
        if (!other.get(0).equals(own.get(0))) { // as with a pool that routes by thread
          return Sessions.UNKNOWN;
        } else if (other.get(1).equals(own.get(1))) {
          return Sessions.POOLED;
        } else if (own.get(2).equals("true")) { // we would swallow them
          return Sessions.UNKNOWN;
        }
        return hearsWhileIdle(first, greeting, witness) ? Sessions.KEPT : Sessions.POOLED;
      });
    }
  }

  @SuppressWarnings("try")
  private static boolean hearsWhileIdle(Connection first, PostgresDriver.Greeting greeting,
      Connection witness) throws SQLException {
    String channel = "fencekv_" + UUID.randomUUID().toString().replace("-", "");
    Sql.send(first, "LISTEN " + channel);
    try (Sql.Finally end = () -> Sql.send(first, "UNLISTEN " + channel)) {
      PostgresDriver.takeNotifications(greeting, -1); // those of earlier trials
      Sql.send(witness, "NOTIFY " + channel);
      return PostgresDriver.takeNotifications(greeting, NOTIFICATION_MILLIS).contains(channel);
    }
  }

  /** Returns null if the pool has no other connection soon. JDBC has no timeout for that. */
  private static Connection borrowOther(DataSource pool, Object own) {
    var borrowed = new CompletableFuture<Connection>();
    var borrower = new Thread(() -> handOver(pool, own, borrowed), "fencekv-witness");
    borrower.setDaemon(true);
    borrower.start();
    Connection other =
        borrowed.completeOnTimeout(null, CONNECTION_MILLIS, TimeUnit.MILLISECONDS).join();
    if (other == null) {
      borrower.interrupt();
    }
    return other;
  }

  private static void handOver(DataSource pool, Object own, CompletableFuture<Connection> taker) {
    try {
      Connection other = pool.getConnection();
      PostgresDriver.Greeting greeting = PostgresDriver.greetingOf(other);
      boolean taken = greeting != null && greeting.connection() != own && taker.complete(other);
      if (!taken) {
        other.close();
      }
    } catch (SQLException | RuntimeException e) {
      // The role may be limited to one connection, or the wait is over.
    } finally {
      taker.complete(null);
    }
  }
}
