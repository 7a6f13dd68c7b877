package io.fencekv;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.WeakHashMap;

/** Finds out what poolers would do with a session's name. A lease tries each connection once. */
final class PostgresPoolers {
  /** Enough to meet a session twice in a pool of usual size, even if they take turns. */
  private static final int MAX_PROBES = 200;

  /** One reset may be the work of another client. */
  private static final int RESETS = 5;

  /** Reads what the session has, and then marks it. */
  private static final String PROBE = """
      SELECT pg_backend_pid(), current_setting('application_name'),
        coalesce(current_setting('fencekv.probe', true), ''),
        set_config('application_name', ?, false), set_config('fencekv.probe', ?, false)""";

  private final Map<Object, Boolean> tried = Collections.synchronizedMap(new WeakHashMap<>());

  /**
   * Reports whether a name provably stays with this client, and reaches no other. The connection
   * must be in auto-commit mode.
   */
  boolean keepNamePrivate(Connection connection) throws SQLException {
    PostgresDriver.Greeting greeting = PostgresDriver.greetingOf(connection);
    if (greeting == null) {
      return tryOut(connection, null);
    }
    Boolean result = tried.get(greeting.connection());
    if (result == null) {
      result = tryOut(connection, greeting.pid());
      tried.put(greeting.connection(), result);
    }
    return result;
  }

  private static boolean tryOut(Connection connection, String greeter) throws SQLException {
    List<String> session =
        Sql.row(connection, "SELECT pg_backend_pid(), current_setting('application_name')");
    if (session.get(0).equals(greeter)) { // there is no pooler
      return true;
    }
    boolean follows = followsClient(connection);
    String before = session.get(1);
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
    marked.add(Sql.row(connection, PROBE, mark, mark).get(0));
    int resets = 0;
    while (marked.size() < MAX_PROBES) {
      List<String> found = Sql.row(connection, PROBE, mark, mark);
      if (!mark.equals(found.get(1)) || !found.get(2).isEmpty()) {
        return false;
      } else if (!marked.add(found.get(0)) && ++resets == RESETS) {
        return true;
      }
    }
    return false;
  }
}
