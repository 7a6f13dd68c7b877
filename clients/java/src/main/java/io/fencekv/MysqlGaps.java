package io.fencekv;

import java.io.IOException;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** Puts the findings of the MySQL guard into the words of the command line. */
final class MysqlGaps {
  /** For each protected table, the accounts that it is shared with. */
  private final Map<String, List<?>> sharers = new HashMap<>();
  private final Set<String> gaps = new LinkedHashSet<>();

  private MysqlGaps() {}

  /** Calls the step status of a lock's procedure. */
  static List<String> read(Connection connection, String procedure) throws SQLException {
    var found = new MysqlGaps();
    try (Statement statement = connection.createStatement()) {
      statement.execute("CALL " + procedure + "('status', NULL, NULL)");
      for (ResultSet tables = statement.getResultSet(); tables.next();) {
        found.sharers.put(tables.getString(1), parseList(tables.getString(5)));
      }
      while (statement.getMoreResults()) {
        for (ResultSet rows = statement.getResultSet(); rows.next();) {
          found.add(rows.getString(1), rows.getString(2), rows.getString(3));
        }
      }
    }
    return List.copyOf(found.gaps);
  }

  private static List<?> parseList(String json) throws SQLException {
    try {
      return JsonParser.parse(json) instanceof List<?> list ? list : List.of();
    } catch (IOException e) {
      throw new SQLException("a table's shared_with is no JSON: " + e.getMessage(), e);
    }
  }

  private void add(String kind, String table, String other) {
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
}
