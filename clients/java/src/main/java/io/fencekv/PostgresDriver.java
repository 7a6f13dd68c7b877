package io.fencekv;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;

/** Asks PostgreSQL's driver for what JDBC doesn't say, without depending on it. */
final class PostgresDriver {
  /** The driver's own connection, and the process ID in its greeting, which proves nothing. */
  record Greeting(Object connection, String pid) {}

  private PostgresDriver() {}

  /** Returns null for another driver. */
  static Greeting greetingOf(Connection connection) {
    try {
      Class<?> type = Class.forName(
          "org.postgresql.PGConnection", false, connection.getClass().getClassLoader());
      Object own = connection.unwrap(type);
      return new Greeting(own, type.getMethod("getBackendPID").invoke(own).toString());
    } catch (ReflectiveOperationException | SQLException e) {
      return null;
    }
  }

  /** Returns the channels of new notifications. It sends nothing, and with -1 doesn't wait. */
  static List<String> takeNotifications(Greeting greeting, int millis) throws SQLException {
    try {
      Object own = greeting.connection();
      Object taken = own.getClass().getMethod("getNotifications", int.class).invoke(own, millis);
      List<String> channels = new ArrayList<>();
      for (Object notification : taken == null ? new Object[0] : (Object[]) taken) {
        channels.add(get(notification, "getName").toString());
      }
      return channels;
    } catch (ReflectiveOperationException e) {
      throw e.getCause() instanceof SQLException failure ? failure : new SQLException(e);
    }
  }

  /**
   * Reports whether the server has refused to start a statement, because a transaction is open. The
   * SQLSTATE alone doesn't prove that, because a procedure can raise it in the middle of its work.
   */
  static boolean refusesToStartInTransaction(SQLException e) {
    try {
      Object error = get(e, "getServerErrorMessage");
      return error != null && "PreventInTransactionBlock".equals(get(error, "getRoutine"))
          && get(error, "getWhere") == null;
    } catch (ReflectiveOperationException otherDriver) {
      return false;
    }
  }

  private static Object get(Object target, String method) throws ReflectiveOperationException {
    return target.getClass().getMethod(method).invoke(target);
  }
}
