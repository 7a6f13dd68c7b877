package io.fencekv;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Optional;

/** The guard of one database, as one lease uses it. The methods are called in this order. */
interface SqlGuard {
  /**
   * Returns why a late write of this pool would pass, in the cases in which the command line
   * refuses to start a job. It changes nothing.
   */
  Optional<String> findBypass() throws SQLException;

  /** Makes the database accept only this token, and returns its name as an enforcement point. */
  String register() throws SQLException;

  /** Starts what must run until the token is retired. */
  void start() throws SQLException;

  /** Returns the ways around the guard, as the sentences of the command line. */
  List<String> gaps() throws SQLException;

  /** Returns a connection that carries our token, which is the first, and if it can the others. */
  Loan borrow(List<Long> tokens) throws SQLException;

  /** Makes the database refuse the token. It also works after register or start has failed. */
  void retire() throws SQLException;

  /** A connection. Unless cleanUp is null, it must succeed before that goes back to its pool. */
  record Loan(Connection connection, Sql.Work<?> cleanUp, Interceptor interceptor) {}

  /** Surrounds the program's calls to a connection, its statements and their results. */
  interface Interceptor {
    Interceptor NONE = (method, args, sql, call) -> call.run();

    /** The SQL is that of the call or of its prepared statement, or null. */
    Object intercept(String method, Object[] args, String sql, Invocation call) throws SQLException;
  }

  /** One call to the driver. */
  interface Invocation {
    /** Returns the connection, statement or result that gets the call. */
    Object target();

    Object run() throws SQLException;
  }
}
