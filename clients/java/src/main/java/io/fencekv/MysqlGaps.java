package io.fencekv;

import java.io.IOException;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;

/** Puts the findings of the MySQL guard into the words of the command line. */
final class MysqlGaps {
  /** Guards before this version take no notice of partial revokes. */
  private static final int KNOWS_PARTIAL_REVOKES = 4;

  private static final String ROLES = """
      SELECT CONCAT(role_name /*!80000 , '@', role_host */)
      FROM information_schema.enabled_roles WHERE role_name IS NOT NULL""";

  /** For each protected table, the accounts that it is shared with. */
  private final Map<String, List<?>> sharers = new HashMap<>();
  private final Set<String> gaps = new LinkedHashSet<>();
  private final Set<String> administrators = new HashSet<>();
  private final List<Right> unsharedRights = new ArrayList<>();
  private int version;

  private MysqlGaps() {}

  /** Calls the step status of a lock's procedure. */
  static MysqlGaps read(Connection connection, String procedure) throws SQLException {
    var found = new MysqlGaps();
    try (Statement statement = connection.createStatement()) {
      statement.execute("CALL " + procedure + "('status', NULL, NULL)");
      for (ResultSet tables = statement.getResultSet(); tables.next();) {
        found.sharers.put(tables.getString(1), parseList(tables.getString(5)));
        found.version = tables.getInt(6);
      }
      while (statement.getMoreResults()) {
        for (ResultSet rows = statement.getResultSet(); rows.next();) {
          found.add(rows.getString(1), rows.getString(2), rows.getString(3));
        }
      }
    }
    return found;
  }

  List<String> sentences() {
    return List.copyOf(gaps);
  }

  /**
   * Says how the connection's account can change a table by itself, directly or through an active
   * role. Administrators and the accounts that a table is shared with are meant to.
   */
  Optional<String> findOwnRight(Connection connection) throws SQLException {
    if (unsharedRights.isEmpty()) {
      return Optional.empty();
    }
    String account = Sql.row(connection, "SELECT CURRENT_USER()").get(0);
    if (administrators.contains(account)) {
      return Optional.empty();
    }
    var own = new HashSet<>(List.of(account, "PUBLIC")); // MariaDB's role for everybody
    try (Statement statement = connection.createStatement()) {
      for (ResultSet roles = statement.executeQuery(ROLES); roles.next();) {
        own.add(roles.getString(1));
      }
    }
    return unsharedRights.stream()
        .filter(right -> own.contains(right.writer()) && !isShared(right.table(), account))
        .findFirst().map(right -> explain(account, right));
  }

  private String explain(String account, Right right) {
    String refusal = "the account " + account + " can change " + right.table() + " without the "
        + "lock, so a thread without a lease would not be fenced\nRevoke that right from "
        + right.writer() + ". To keep it, protect the table again with --shared-with.";
    return version >= KNOWS_PARTIAL_REVOKES ? refusal
        : refusal + " If a partial revoke has removed it, run fencekv mysql repair.";
  }

  private static List<?> parseList(String json) throws SQLException {
    try {
      return JsonParser.parse(json) instanceof List<?> list ? list : List.of();
    } catch (IOException e) {
      throw new SQLException("a table's shared_with is no JSON: " + e.getMessage(), e);
    }
  }

  private void add(String kind, String table, String other) {
    if (kind.equals("administrator")) {
      administrators.add(other);
    } else if (kind.equals("writer") && !isShared(table, other)) {
      unsharedRights.add(new Right(table, other));
    }
    String gap = switch (kind) {
      case "gap" -> other;
      case "writer" -> isShared(table, other) ? null : other + " can change " + table
          + " without the lock. Revoke that, or protect the table with --shared-with.";
      case "cascade" -> sharers.containsKey(other) ? null
          : "Changes of " + other + " cascade to " + table + " without the lock.";
      case "missing" ->
          "The table " + table + " no longer exists. If it was renamed, protect the new name.";
      case "anonymous" -> "Holders can't log in from " + other
          + ", because the anonymous account for that host comes first. Drop it.";
      case "waiting" ->
          "A holder can't start, because an older one may still write in these sessions: " + other;
      case "volatile" -> "A crash can move a fence back. Set innodb_flush_log_at_trx_commit = 1.";
      case "administrator", "blind", "note" -> null; // no gaps
      default -> "The guard reports " + String.join(" ", kind, table, other).strip()
          + ". See fencekv mysql status.";
    };
    if (gap != null) {
      gaps.add(gap);
    }
  }

  private boolean isShared(String table, String account) {
    List<?> accounts = sharers.getOrDefault(table, List.of());
    return accounts.contains(account) || accounts.contains(account.replaceFirst("@%$", ""));
  }

  /** The writer is an account or a role. */
  private record Right(String table, String writer) {}
}
