package io.fencekv;

import java.sql.BatchUpdateException;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.sql.Statement;
import java.util.Arrays;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Shows tokens in each transaction of one connection. SET LOCAL ends with the transaction, so no
 * pooler can pass it on. It takes no snapshot, so SET TRANSACTION can still follow.
 *
 * <p>Some work can't be followed from here: the driver's own API, and BEGIN and COMMIT in SQL. That
 * has the tokens only if the session has them. {@link PostgresSession} makes one call at a time.
 */
final class PostgresTransactions implements SqlGuard.Interceptor {
  private static final String INVALID_TERMINATION = "2D000";

  private static final Pattern QUOTED = Pattern.compile(
      "\\b[eE]'(?:[^'\\\\]|\\\\.|'')*+'|'[^']*+'|\"[^\"]*+\"|--[^\\n]*+|/\\*.*?\\*/"
          + "|(?<![\\w$])(\\$(?:[A-Za-z_]\\w*+)?\\$).*?\\1", Pattern.DOTALL);
  private static final Pattern CONTROL = Pattern.compile(
      "(?:^|;)\\s*+(?:(BEGIN|START)|COMMIT|END|ROLLBACK|ABORT|RESET|PREPARE\\s++TRANSACTION)\\b",
      Pattern.CASE_INSENSITIVE);
  private static final Pattern SECOND_STATEMENT = Pattern.compile(";\\s*+[^;]");

  private final Connection connection;
  private final String setLocal;
  private final boolean sessionNamed;

  private boolean shown; // the open transaction shows the tokens
  private boolean untracked; // transactions may end unnoticed
  private boolean beginsInSql; // in auto-commit mode, they may also begin unnoticed

  PostgresTransactions(Connection connection, String name, boolean sessionNamed) {
    this.connection = connection;
    this.sessionNamed = sessionNamed;
    // A successor can see the name. Tables with --per-transaction read only the other setting.
    this.setLocal =
        "SET LOCAL application_name = '" + name + "'; SET LOCAL fencekv.local = '" + name + "'";
  }

  @Override
  public Object intercept(String method, Object[] args, String sql, SqlGuard.Invocation call)
      throws SQLException {
    if (Sql.takesSql(method, args)) {
      inspect(sql);
    }
    if (Sql.sendsStatement(method)) {
      return execute(sql, call);
    }
    return switch (method) {
      case "unwrap" -> unwrap(call);
      case "setSavepoint" -> connection.getAutoCommit() ? call.run() : execute(sql, call);
      case "commit", "rollback" -> args == null ? end(call) : call.run();
      case "setAutoCommit" -> args[0].equals(connection.getAutoCommit()) ? call.run() : end(call);
      default -> call.run();
    };
  }

  private void inspect(String sql) throws SQLException {
    for (Matcher found = CONTROL.matcher(QUOTED.matcher(sql).replaceAll(" ")); found.find();) {
      untracked = true;
      beginsInSql |= found.group(1) != null && connection.getAutoCommit();
    }
  }

  private Object execute(String sql, SqlGuard.Invocation call) throws SQLException {
    if (!connection.getAutoCommit()) {
      showTokens();
      return call.run();
    } else if (!beginsInSql) {
      return executeAlone(sql, call);
    } else if (!sessionNamed) {
      throw new SQLFeatureNotSupportedException("behind this pooler, a transaction that begins "
          + "in SQL would lack the token, so nothing was sent\nCall setAutoCommit(false) on a new "
          + "connection instead.", "0A000");
    }
    return call.run();
  }

  private void showTokens() throws SQLException {
    if (!shown || untracked) {
      shown = PostgresSession.sendUnlessAborted(connection, setLocal);
    }
  }

  /** Gives an auto-commit statement its own transaction. The driver stays in its mode. */
  private Object executeAlone(String sql, SqlGuard.Invocation call) throws SQLException {
    Object result;
    try {
      Sql.send(connection, "BEGIN; " + setLocal);
      result = runWithoutCursor(call);
    } catch (BatchUpdateException e) {
      rollBack(e);
      throw allFailed(e);
    } catch (SQLException e) {
      if (rollBack(e) && wasNotStarted(sql, e)) {
        return call.run();
      } else if (Sql.state(e).equals(INVALID_TERMINATION)) {
        throw new SQLException(e.getMessage() + "\nThe statement was rolled back. Behind this "
            + "pooler, or with --per-transaction, it needs one transaction that shows the token. "
            + "Commit from Java instead.", INVALID_TERMINATION, e);
      }
      throw e;
    } catch (RuntimeException | Error e) {
      rollBack(e);
      throw e;
    }
    Sql.send(connection, "COMMIT");
    return result;
  }

  /** In a transaction, a fetch size makes the driver use a cursor, which the commit would close. */
  @SuppressWarnings("try")
  private static Object runWithoutCursor(SqlGuard.Invocation call) throws SQLException {
    if (!(call.target() instanceof Statement statement) || statement.getFetchSize() == 0) {
      return call.run();
    }
    int fetchSize = statement.getFetchSize();
    statement.setFetchSize(0);
    try (Sql.Finally restore = () -> statement.setFetchSize(fetchSize)) {
      return call.run();
    }
  }

  /** Recognizes statements such as VACUUM. In a script, others may have run before. */
  private static boolean wasNotStarted(String sql, SQLException e) {
    return PostgresDriver.refusesToStartInTransaction(e) && sql != null
        && !SECOND_STATEMENT.matcher(QUOTED.matcher(sql).replaceAll(" ")).find();
  }

  private boolean rollBack(Throwable reason) {
    try {
      Sql.send(connection, "ROLLBACK");
      return true;
    } catch (SQLException e) {
      reason.addSuppressed(e);
      return false;
    }
  }

  /** The driver believes that the first parts of a long batch were committed. */
  private static BatchUpdateException allFailed(BatchUpdateException e) {
    int[] counts = e.getUpdateCounts();
    if (counts == null || Arrays.stream(counts).allMatch(n -> n == Statement.EXECUTE_FAILED)) {
      return e;
    }
    Arrays.fill(counts, Statement.EXECUTE_FAILED);
    var failed =
        new BatchUpdateException(e.getMessage(), e.getSQLState(), e.getErrorCode(), counts, e);
    failed.setNextException(e.getNextException());
    return failed;
  }

  private Object unwrap(SqlGuard.Invocation call) throws SQLException {
    Object result = call.run();
    untracked = true;
    if (!connection.getAutoCommit()) {
      showTokens();
    }
    return result;
  }

  private Object end(SqlGuard.Invocation call) throws SQLException {
    shown = false; // even if the commit fails
    return call.run();
  }
}
