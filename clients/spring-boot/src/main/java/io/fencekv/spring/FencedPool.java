package io.fencekv.spring;

import io.fencekv.LeaseAwareDataSource;
import java.lang.reflect.Modifier;
import java.sql.SQLException;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.framework.ProxyFactory;

/**
 * Takes a pool's connections from a LeaseAwareDataSource. The bean keeps the pool's class, because
 * Flyway's setup, metrics and the application's own code ask it for its settings.
 */
final class FencedPool implements MethodInterceptor {
  private final Supplier<DataSource> source;

  private FencedPool(Supplier<DataSource> source) {
    this.source = source;
  }

  static DataSource aware(DataSource pool, FencekvProperties settings) {
    if (pool instanceof LeaseAwareDataSource) {
      throw new IllegalStateException("the pool is already a LeaseAwareDataSource\nRemove that "
          + "wrapper, and list all its locks in fencekv.fenced-locks.");
    }
    return LeaseAwareDataSource.of(pool).forLocks(settings::isFenced);
  }

  /** The source is asked for each connection, because a router's target depends on the thread. */
  static Object wrap(DataSource pool, Supplier<DataSource> source) {
    var proxy = new ProxyFactory(pool);
    proxy.setProxyTargetClass(!Modifier.isFinal(pool.getClass().getModifiers()));
    proxy.addAdvice(new FencedPool(source));
    return proxy.getProxy();
  }

  @Override
  public Object invoke(MethodInvocation call) throws Throwable {
    if (!call.getMethod().getName().equals("getConnection")) {
      return call.proceed();
    }
    Object[] account = call.getArguments();
    DataSource fenced = source.get();
    try {
      return account.length == 2 ? fenced.getConnection((String) account[0], (String) account[1])
          : fenced.getConnection();
    } catch (SQLException e) {
      if (!"FK404".equals(e.getSQLState()) || e.getCause() == null) {
        throw e;
      }
      throw new SQLException(e.getCause().getMessage() + "\nIf the lock has nothing to do with "
          + "this database, remove it from fencekv.fenced-locks.", "FK404", e.getCause());
    }
  }
}
