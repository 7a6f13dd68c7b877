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
  private final boolean isOnlyPool;

  private FencedPool(Supplier<DataSource> source, boolean isOnlyPool) {
    this.source = source;
    this.isOnlyPool = isOnlyPool;
  }

  static DataSource aware(DataSource pool, FencekvProperties settings) {
    if (pool instanceof LeaseAwareDataSource) {
      throw new IllegalStateException("the pool is already a LeaseAwareDataSource\nRemove that "
          + "wrapper, and list all its locks in fencekv.fenced-locks.");
    }
    return LeaseAwareDataSource.of(pool).forLocks(settings::isFenced);
  }

  /** The source is asked for each connection, because a router's target depends on the thread. */
  static Object wrap(DataSource pool, FencekvProperties settings, Supplier<DataSource> source) {
    var proxy = new ProxyFactory(pool);
    proxy.setProxyTargetClass(!Modifier.isFinal(pool.getClass().getModifiers()));
    boolean isOnlyPool = settings.dataSource().size() == 1 && !PoolTargets.routes(pool);
    proxy.addAdvice(new FencedPool(source, isOnlyPool));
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
      throw new SQLException(e.getCause().getMessage() + advice(), "FK404", e.getCause());
    }
  }

  /** With several pools, the lock may protect tables in another, so the job must stay fenced. */
  private String advice() {
    String protect = "\nIf the job writes to this database, protect those tables with its lock. ";
    if (isOnlyPool) {
      return protect + "If it needs no fencing in any database, remove it from "
          + "fencekv.fenced-locks.";
    }
    return protect + "If it only reads here, give it another pool whose role can only read, and "
        + "add that bean to fencekv.unfenced.";
  }
}
