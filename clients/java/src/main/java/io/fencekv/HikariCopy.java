package io.fencekv;

import java.sql.SQLException;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import javax.sql.DataSource;

/**
 * A pool of HikariCP has one account, so a holder needs a second pool. HikariCP copies the settings
 * itself, which keeps those for TLS and any that we don't know. Its public methods are called by
 * reflection, because the client depends only on the JDK.
 */
final class HikariCopy implements DataSourceFactory {
  private final DataSource pool;
  private final Class<?> poolType;
  private final Class<?> configType;

  private HikariCopy(DataSource pool, Class<?> poolType) {
    this.pool = pool;
    this.poolType = poolType;
    this.configType = poolType.getSuperclass();
  }

  /** Recognizes HikariCP. It looks into no wrapper, because the copy would lack its behavior. */
  static Optional<DataSourceFactory> of(DataSource pool) {
    for (Class<?> type = pool.getClass(); type != null; type = type.getSuperclass()) {
      if (type.getName().equals("com.zaxxer.hikari.HikariDataSource")) {
        return Optional.of(new HikariCopy(pool, type));
      }
    }
    return Optional.empty();
  }

  /** Reports whether this is HikariCP, and waiting for a second connection would be in vain. */
  static boolean hasOneConnection(DataSource pool) {
    try {
      return of(pool).orElse(null) instanceof HikariCopy hikari
          && hikari.get(pool, "MaximumPoolSize").equals(1);
    } catch (ReflectiveOperationException e) {
      return false;
    }
  }

  @Override
  public DataSource create(String user, String password) throws SQLException {
    try {
      Object config = configType.getConstructor().newInstance();
      configType.getMethod("copyStateTo", configType).invoke(pool, config);
      set(config, "Username", user);
      set(config, "Password", password);
      if (get(config, "JdbcUrl") instanceof String url) { // drivers prefer the URL's account
        set(config, "JdbcUrl", url.replaceAll("(?<=[?&])(user|password)=[^&]*&?", ""));
      }
      set(config, "PoolName", user);
      set(config, "MinimumIdle", 0);

      // Monitoring would get a new name for each lease.
      configType.getMethod("setRegisterMbeans", boolean.class).invoke(config, false);
      for (String monitor
          : List.of("MetricRegistry", "MetricsTrackerFactory", "HealthCheckRegistry")) {
        if (get(config, monitor) != null) {
          set(config, monitor, null);
        }
      }
      return (DataSource) poolType.getConstructor(configType).newInstance(config);
    } catch (ReflectiveOperationException e) {
      Throwable cause = Objects.requireNonNullElse(e.getCause(), e);
      throw new SQLException("can't copy the pool: " + cause, cause);
    }
  }

  private Object get(Object config, String name) throws ReflectiveOperationException {
    return configType.getMethod("get" + name).invoke(config);
  }

  private void set(Object config, String name, Object value) throws ReflectiveOperationException {
    Class<?> type = configType.getMethod("get" + name).getReturnType();
    configType.getMethod("set" + name, type).invoke(config, value);
  }
}
