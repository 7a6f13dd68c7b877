package io.fencekv;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Set;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Shows tokens on one borrowed connection. If the session's name is enough, the program's calls
 * reach the driver as they are. Otherwise {@link PostgresTransactions} surrounds them.
 */
final class PostgresSession implements SqlGuard.Interceptor {
  private static final String ABORTED = "25P02";

  /** Beside statements, only these wait for each other. Above all, cancel must not wait. */
  private static final Set<String> CONTROLS =
      Set.of("commit", "rollback", "setAutoCommit", "setSavepoint", "unwrap");

  /**
   * Returns the old name, and whether a table would ignore the new one. Shared tables of other
   * locks count, because they refuse a late holder only if they see its token. pg_depend has the
   * index that saves reading all triggers.
   */
  private static final String SET_NAME = """
      SELECT current_setting('application_name'), EXISTS (
        SELECT FROM pg_trigger WHERE oid = ANY (ARRAY(
          SELECT objid FROM pg_depend WHERE refclassid = 'pg_proc'::regclass
            AND refobjid = ANY (ARRAY(
              SELECT oid FROM pg_proc WHERE proname = 'fencekv_lenient_guard'))))
        AND position('per-transaction'::bytea IN tgargs) > 0 AND (tgnargs > 2 OR position(
          convert_to(?::text, getdatabaseencoding()) || decode('00', 'hex') IN tgargs) = 1)
          IS NOT FALSE)::text,
        set_config('application_name', ?, false)""";

  private final Connection connection;
  private final String name;
  private final String nameBefore; // null unless the session has our name

  private final ReentrantLock lock = new ReentrantLock(); // guards the rest
  private final SqlGuard.Interceptor transactions;
  private boolean closed;

  private PostgresSession(Connection connection, String name, String nameBefore, boolean enough) {
    this.connection = connection;
    this.name = name;
    this.nameBefore = nameBefore;
    this.transactions =
        enough ? NONE : new PostgresTransactions(connection, name, nameBefore != null);
  }

  /** Leaves the session's name alone, because a pooler might pass it on. */
  static PostgresSession unnamed(Connection connection, String name) {
    return new PostgresSession(connection, name, null, false);
  }

  /**
   * Names the session. The connection must be in auto-commit mode, because a rollback would bring
   * the old name back. The resource is null if the name has the tokens of several locks.
   */
  static PostgresSession named(Connection connection, String name, String resource)
      throws SQLException {
    List<String> found = Sql.row(connection, SET_NAME, resource, name);
    return new PostgresSession(connection, name, found.get(0), found.get(1).equals("false"));
  }

  @Override
  public Object intercept(String method, Object[] args, String sql, SqlGuard.Invocation call)
      throws SQLException {
    if (!Sql.sendsStatement(method) && !Sql.takesSql(method, args) && !CONTROLS.contains(method)) {
      return call.run();
    }
    lock.lock();
    try {
      if (closed) { // by another thread, so the session may be back in its pool
        throw new SQLException("the connection is closed, so nothing was sent", "08003");
      }
      if (Sql.sendsStatement(method) || method.equals("unwrap")) {
        restoreName();
      }
      return transactions.intercept(method, args, sql, call);
    } finally {
      lock.unlock();
    }
  }

  /** Ends what the program has left open, and takes the name back. */
  Void cleanUp(Connection used) throws SQLException {
    lock.lock();
    try {
      closed = true;
      used.setAutoCommit(false); // so that rollback also ends a BEGIN that was sent as SQL
      used.rollback();
      if (nameBefore != null) {
        used.setAutoCommit(true);
        PostgresNames.set(used, nameBefore);
      }
      return null;
    } finally {
      lock.unlock();
    }
  }

  /**
   * A shared table would accept a late holder that has lost its name, as by RESET ALL. The server
   * reports each new name to the driver, so the check sends nothing.
   */
  private void restoreName() throws SQLException {
    if (nameBefore != null && !name.equals(connection.getClientInfo("ApplicationName"))) {
      sendUnlessAborted(connection, "SET application_name = '" + name + "'");
    }
  }

  /** Returns false if the transaction has failed. There, only a rollback can succeed. */
  static boolean sendUnlessAborted(Connection connection, String sql) throws SQLException {
    try {
      Sql.send(connection, sql);
      return true;
    } catch (SQLException e) {
      if (!Sql.state(e).equals(ABORTED)) {
        throw e;
      }
      return false;
    }
  }
}
