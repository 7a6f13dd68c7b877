package io.fencekv;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import javax.sql.DataSource;

/** Runs the client's own statements on the user's connections. */
final class Sql {
  private static final int TRIES = 8;
  private static final int SILENCE_MILLIS = 10_000;

  /** Pools wait long for a connection, so the number of tries alone is a poor limit. */
  private static final Duration RETRY_FOR = Duration.ofSeconds(30);

  /** How the states of a lost connection, a conflict and an interrupted server begin. */
  private static final List<String> TRANSIENT = List.of("08", "25P03", "40", "57", "70100");

  interface Work<T> {
    T run(Connection connection) throws SQLException;
  }

  /** Throws if something must not happen. */
  interface Check {
    void run() throws SQLException;
  }

  private Sql() {}

  /** Reports whether a method of a statement or of its result can change rows. */
  static boolean sendsStatement(String method) {
    return method.startsWith("execute") || method.equals("insertRow")
        || method.equals("updateRow") || method.equals("deleteRow");
  }

  /** Reports whether the first argument of a call is SQL that will be run. */
  static boolean takesSql(String method, Object[] args) {
    return args != null && args[0] instanceof String && (method.startsWith("execute")
        || method.startsWith("prepare") || method.equals("addBatch"));
  }

  /** Runs a statement without parameters. */
  static void send(Connection connection, String sql) throws SQLException {
    try (Statement statement = connection.createStatement()) {
      statement.execute(sql);
    }
  }

  /** Runs work that can safely run twice, until the database has decided on it. */
  static <T> T retry(Platform clock, DataSource source, Work<T> work) throws SQLException {
    long began = clock.monotonic();
    for (int tries = 1; true; tries++) {
      try {
        return once(source, work);
      } catch (SQLException e) {
        // The first try may have failed only because the JVM was paused.
        boolean late = tries > 1 && clock.monotonic() - began > RETRY_FOR.toMillis();
        // A pool's error for an interrupt has no state.
        boolean mayPass = Cleanup.postponeInterrupt() || isTransient(e);
        if (late || tries == TRIES || !mayPass || !pause(tries * 100L)) {
          throw e;
        }
      }
    }
  }

  static <T> T once(DataSource source, Work<T> work) throws SQLException {
    try (Connection connection = source.getConnection()) {
      return limited(connection, work);
    }
  }

  /** Runs work with a network timeout. Then it restores that, and the commit mode. */
  @SuppressWarnings("try")
  static <T> T limited(Connection connection, Work<T> work) throws SQLException {
    int timeout = connection.getNetworkTimeout();
    boolean autoCommit = connection.getAutoCommit();
    connection.setNetworkTimeout(Runnable::run, SILENCE_MILLIS);
    try (Finally restoreTimeout = () -> connection.setNetworkTimeout(Runnable::run, timeout);
        Finally restoreMode = () -> connection.setAutoCommit(autoCommit)) {
      return work.run(connection);
    }
  }

  /** Unlike a finally block, it doesn't hide the first failure if it fails, too. */
  interface Finally extends AutoCloseable {
    @Override
    void close() throws SQLException;
  }

  /** Runs a statement, and returns its first row. Without one, the list is empty. */
  static List<String> row(Connection connection, String sql, Object... arguments)
      throws SQLException {
    try (PreparedStatement statement = connection.prepareStatement(sql)) {
      for (int i = 0; i < arguments.length; i++) {
        statement.setObject(i + 1, arguments[i]);
      }
      List<String> row = new ArrayList<>();
      ResultSet rows = statement.execute() ? statement.getResultSet() : null;
      if (rows != null && rows.next()) {
        for (int i = 1; i <= rows.getMetaData().getColumnCount(); i++) {
          row.add(rows.getString(i));
        }
      }
      return row;
    }
  }

  /** Ends a session, so that its pool can't hand it out again. */
  static void discard(Connection connection) {
    try {
      if (!connection.isClosed()) {
        connection.abort(Runnable::run);
      }
    } catch (SQLException | RuntimeException | Error e) {
      Log.warn("can't abort a connection, so it stays out of its pool", e);
      return;
    }
    try {
      connection.close();
    } catch (SQLException | RuntimeException e) {
      // This is how the pool notices that the connection is dead.
    }
  }

  static String state(SQLException e) {
    return Objects.requireNonNullElse(e.getSQLState(), "");
  }

  private static boolean isTransient(SQLException e) {
    return TRANSIENT.stream().anyMatch(state(e)::startsWith);
  }

  /** Sleeps, and returns false if an interrupt ends the thread's work. */
  static boolean pause(long millis) {
    try {
      Thread.sleep(millis);
      return true;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return !Cleanup.isCanceled();
    }
  }
}
