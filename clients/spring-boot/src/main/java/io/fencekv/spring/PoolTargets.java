package io.fencekv.spring;

import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.function.Predicate;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Looks behind Spring's data sources that take their connections from others. */
final class PoolTargets {
  private static final boolean HAS_JDBC = ClassUtils.isPresent(
      "org.springframework.jdbc.datasource.DelegatingDataSource",
      PoolTargets.class.getClassLoader());

  private PoolTargets() {}

  /** Returns the data sources right behind one. A pool has none. */
  static List<DataSource> of(DataSource source) {
    if (HAS_JDBC && source instanceof DelegatingDataSource wrapper) {
      return Stream.ofNullable(wrapper.getTargetDataSource()).toList();
    }
    if (!HAS_JDBC || !(source instanceof AbstractRoutingDataSource router)) {
      return List.of();
    }
    try {
      return Stream.concat(router.getResolvedDataSources().values().stream(),
          Stream.ofNullable(router.getResolvedDefaultDataSource())).toList();
    } catch (IllegalStateException e) { // a subclass finds its targets by itself
      return List.of();
    }
  }

  /** Reports whether a data source is a router, or leads to one. */
  static boolean routes(DataSource source) {
    return HAS_JDBC && source instanceof AbstractRoutingDataSource
        || of(source).stream().anyMatch(PoolTargets::routes);
  }

  /** Reports whether this is a router that only chooses a target, so that we may do it instead. */
  static boolean isPlainRouter(DataSource source) {
    return HAS_JDBC && source instanceof AbstractRoutingDataSource
        && Arrays.stream(source.getClass().getMethods())
            .filter(method -> method.getName().equals("getConnection"))
            .allMatch(method -> method.getDeclaringClass() == AbstractRoutingDataSource.class);
  }

  /** Follows plain routers to the current thread's target, or to the first at which to stop. */
  static DataSource current(DataSource router, Predicate<DataSource> stop) {
    Method choose = Objects.requireNonNull(
        ReflectionUtils.findMethod(AbstractRoutingDataSource.class, "determineTargetDataSource"));
    ReflectionUtils.makeAccessible(choose);
    var target = (DataSource) ReflectionUtils.invokeMethod(choose, router);
    return isPlainRouter(target) && !stop.test(target) ? current(target, stop) : target;
  }
}
