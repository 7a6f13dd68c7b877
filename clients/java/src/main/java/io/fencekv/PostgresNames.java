package io.fencekv;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Writes tokens as an application_name. */
final class PostgresNames {
  private static final int MAX_NAME = 63;

  /** The two forms of PGAPPNAME under fencekv lock --postgres. */
  private static final Pattern TOKENS =
      Pattern.compile("(?:fencekv:|^(?=[0-9+]+,fencekv:use$))([0-9]+(?:[+][0-9]+)*)");

  private PostgresNames() {}

  /**
   * Returns a name with the tokens, those of the commands that run this program under their locks,
   * and the connection's own name. No token is cut off. None comes from the connection, because a
   * pooler may have given it the name of another client.
   */
  static String withTokens(List<Long> tokens, Connection connection) throws SQLException {
    List<String> all = new ArrayList<>(tokens.stream().map(String::valueOf).toList());
    all.addAll(outerTokens());
    String name = "fencekv:" + String.join(",fencekv:", all);
    if (name.length() <= MAX_NAME) {
      name += "," + withoutTokens(connection.getClientInfo("ApplicationName"));
      return name.substring(0, Math.min(name.length(), MAX_NAME));
    }
    // The guard of 0.3.0 doesn't know this shorter form.
    name = "fencekv:" + String.join("+", all);
    if (name.length() > MAX_NAME) {
      throw new SQLException("too many leases are nested: their tokens don't fit into the "
          + MAX_NAME + " bytes of an application_name", "54000");
    }
    return name;
  }

  /** Returns the tokens of the commands that run this program under their locks. */
  static List<String> outerTokens() {
    Matcher outer = TOKENS.matcher(Objects.requireNonNullElse(System.getenv("PGAPPNAME"), ""));
    return outer.results().map(found -> found.group(1)).toList();
  }

  /** The result also needs no escaping in SQL. */
  static String withoutTokens(String name) {
    return Objects.requireNonNullElse(name, "").replaceAll("fencekv:[0-9+]*,?", " ")
        .replaceAll("[^ -~]|['\\\\]", "_").strip();
  }

  static void set(Connection connection, String name) throws SQLException {
    Sql.row(connection, "SELECT set_config('application_name', ?, false)", name);
  }
}
