package io.fencekv;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.sql.CallableStatement;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLClientInfoException;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;

/** A borrowed connection that goes back to its pool either without the token, or dead. */
final class FencedConnection {
  /** These lead back to their connection, and must not reveal the pool's own close method. */
  private static final Set<Class<?>> WRAPPED = Set.of(Statement.class, PreparedStatement.class,
      CallableStatement.class, ResultSet.class, DatabaseMetaData.class);

  private final SqlGuard.Loan loan;
  private final Sql.Check beforeStatement;
  private final Consumer<FencedConnection> onClose;
  private final Connection view;
  private final AtomicBoolean closed = new AtomicBoolean();

  FencedConnection(
      SqlGuard.Loan loan, Sql.Check beforeStatement, Consumer<FencedConnection> onClose) {
    this.loan = loan;
    this.beforeStatement = beforeStatement;
    this.onClose = onClose;
    this.view = wrap(Connection.class, loan.connection(), null, null);
  }

  /** Returns the connection that the program uses. */
  Connection view() {
    return view;
  }

  /** Ends the session. Unlike cleaning up, that is safe while another thread uses it. */
  void abort() {
    if (!closed.getAndSet(true)) {
      onClose.accept(this);
      Sql.discard(loan.connection());
    }
  }

  private void close() throws SQLException {
    if (closed.getAndSet(true)) {
      return;
    }
    onClose.accept(this);
    try {
      if (loan.cleanUp() != null) {
        Sql.limited(loan.connection(), loan.cleanUp());
      }
    } catch (SQLException | RuntimeException | Error e) {
      Sql.discard(loan.connection()); // a throw would make committed work look failed
      return;
    }
    loan.connection().close();
  }

  private <T> T wrap(Class<T> type, Object target, Object parent, String sql) {
    return type.cast(Proxy.newProxyInstance(FencedConnection.class.getClassLoader(),
        new Class<?>[] {type}, new Forwarder(target, parent, sql)));
  }

  /** Handles the calls to the connection, or to an object that came from it. */
  private final class Forwarder implements InvocationHandler {
    private final Object target;
    private final Object parent;
    private final String prepared; // null unless the target is a prepared statement

    Forwarder(Object target, Object parent, String sql) {
      this.target = target;
      this.parent = parent;
      this.prepared = target instanceof PreparedStatement ? sql : null;
    }

    @Override
    public Object invoke(Object proxy, Method method, Object[] args) throws SQLException {
      String name = method.getName();
      if (name.equals("equals")) {
        return proxy == args[0];
      } else if (proxy == view && name.equals("close")) {
        close();
        return null;
      } else if (proxy == view && name.equals("abort")) {
        abort();
        return null;
      } else if (name.equals("unwrap") && ((Class<?>) args[0]).isInstance(proxy)) {
        return proxy;
      } else if (closed.get() && method.getExceptionTypes().length > 0) {
        return answerClosed(name);
      }
      if (Sql.sendsStatement(name) || name.equals("unwrap")) {
        beforeStatement.run();
      }
      String sql = Sql.takesSql(name, args) ? (String) args[0] : prepared;
      Object result = loan.interceptor().intercept(name, args, sql, invocation(method, args));
      return wrapResult(method.getReturnType(), result, proxy, sql);
    }

    private SqlGuard.Invocation invocation(Method method, Object[] args) {
      return new SqlGuard.Invocation() {
        @Override
        public Object target() {
          return target;
        }

        @Override
        public Object run() throws SQLException {
          return forward(method, args);
        }
      };
    }

    private Object forward(Method method, Object[] args) throws SQLException {
      try {
        return method.invoke(target, args);
      } catch (IllegalAccessException e) {
        throw new AssertionError("the interfaces of JDBC are public", e);
      } catch (InvocationTargetException e) {
        if (e.getCause() instanceof RuntimeException failure) {
          throw failure;
        } else if (e.getCause() instanceof Error failure) {
          throw failure;
        }
        throw e.getCause() instanceof SQLException refusal ? refusal : new SQLException(e);
      }
    }

    private Object wrapResult(Class<?> type, Object result, Object proxy, String sql) {
      if (type == Connection.class) {
        return view;
      } else if (type == Statement.class && parent instanceof Statement) {
        return parent;
      }
      return result != null && WRAPPED.contains(type) ? wrap(type, result, proxy, sql) : result;
    }
  }

  private static Object answerClosed(String method) throws SQLException {
    String message = "the connection or its lease is closed, so nothing was sent";
    return switch (method) {
      case "close" -> null;
      case "isClosed" -> true;
      case "isValid" -> false;
      case "setClientInfo" -> throw new SQLClientInfoException(message, "08003", Map.of());
      default -> throw new SQLException(message, "08003");
    };
  }
}
