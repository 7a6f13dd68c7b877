package io.fencekv;

import io.fencekv.PostgresWitness.Sessions;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.WeakHashMap;
import javax.sql.DataSource;

/** Finds out what poolers would do with a session's name. A lease tries each connection once. */
final class PostgresPoolers {
  /** Enough to meet a session twice in a pool of usual size, even if they take turns. */
  private static final int MAX_PROBES = 200;

  /** One reset may be the work of another client. */
  private static final int RESETS = 5;

  /**
   * Reads which connection has claimed the session, and then claims it. No query begins with the
   * process ID, because ProxySQL would answer that itself.
   */
  private static final String CLAIM = """
      SELECT current_setting('application_name'), pg_backend_pid(),
        coalesce(current_setting('fencekv.client', true), ''),
        set_config('fencekv.client', ?, false)""";

  /** Reads what the session has, and then marks it. */
  private static final String PROBE = """
      SELECT current_setting('application_name'), pg_backend_pid(),
        coalesce(current_setting('fencekv.probe', true), ''),
        set_config('application_name', ?, false), set_config('fencekv.probe', ?, false)""";

  private static final String PROCESS = describeProcess();

  private final Map<Object, Boolean> tried = Collections.synchronizedMap(new WeakHashMap<>());
  private volatile Sessions sessions = Sessions.UNKNOWN;

  /** Must run first, with a connection of the pool in auto-commit mode. */
  void examine(Connection connection, DataSource pool, Platform clock) throws SQLException {
    sessions = PostgresWitness.examine(connection, pool, clock);
  }

  /**
   * Reports whether a name stays with this client, and reaches no other. The connection must be in
   * auto-commit mode.
   */
  boolean keepNamePrivate(Connection connection) throws SQLException {
    PostgresDriver.Greeting greeting = PostgresDriver.greetingOf(connection);
    if (greeting == null) {
      return followsAndRestores(connection,
          Sql.row(connection, "SELECT current_setting('application_name')").get(0));
    }
    Boolean result = tried.get(greeting.connection());
    if (result == null) {
      result = tryOut(connection, greeting);
      tried.put(greeting.connection(), result);
    }
    return result;
  }

  /**
   * Without a witness, a pooler shows only if it hands out another session than that of the
   * greeting, or one that another connection has claimed. Then we distrust the whole pool.
   */
  private boolean tryOut(Connection connection, PostgresDriver.Greeting greeting)
      throws SQLException {
    String claim = claimOf(greeting);
    List<String> session = Sql.row(connection, CLAIM, claim);
    boolean greeted = session.get(1).equals(greeting.pid());
    boolean shared = !session.get(2).isEmpty() && !session.get(2).equals(claim);
    if (sessions == Sessions.UNKNOWN && (!greeted || shared)) {
      sessions = Sessions.POOLED;
      tried.clear();
    }
    if (greeted && sessions != Sessions.POOLED) {
      return true;
    }
    return followsAndRestores(connection, session.get(0));
  }

  /** Is the same in all class loaders, because the applications of a server can share a pool. */
  private static String claimOf(PostgresDriver.Greeting greeting) {
    return PROCESS + " " + System.identityHashCode(greeting.connection());
  }

  private static String describeProcess() {
    ProcessHandle process = ProcessHandle.current();
    return process.pid() + " " + process.info().startInstant().map(String::valueOf).orElse("");
  }

  private static boolean followsAndRestores(Connection connection, String before)
      throws SQLException {
    boolean follows = followsClient(connection);
    PostgresNames.set(connection, follows ? before : PostgresNames.withoutTokens(before));
    return follows;
  }

  /**
   * If a session has lost our other setting and has our name, the pooler has reset it and restored
   * the name. A session that we meet for the first time proves no reset, and anybody's mark
   * disproves it.
   */
  private static boolean followsClient(Connection connection) throws SQLException {
    String mark = "fencekv-" + UUID.randomUUID();
    Set<String> marked = new HashSet<>();
    marked.add(Sql.row(connection, PROBE, mark, mark).get(1));
    int resets = 0;
    while (marked.size() < MAX_PROBES) {
      List<String> found = Sql.row(connection, PROBE, mark, mark);
      if (!mark.equals(found.get(0)) || !found.get(2).isEmpty()) {
        return false;
      } else if (!marked.add(found.get(1)) && ++resets == RESETS) {
        return true;
      }
    }
    return false;
  }
}
