package io.fencekv.spring;

import io.fencekv.LeaseAwareDataSource;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import javax.sql.DataSource;

/** Fences the pools that fencekv.data-source names, and finds the application's other ones. */
final class PoolBeans {
  private final FencekvProperties settings;
  private final Beans beans;
  private final Set<String> fenced = ConcurrentHashMap.newKeySet();
  private final Set<String> withHiddenTargets = ConcurrentHashMap.newKeySet();

  PoolBeans(FencekvProperties settings, Beans beans) {
    this.settings = settings;
    this.beans = beans;
  }

  Object adapt(DataSource pool, String name) {
    if (!settings.dataSource().contains(name)) {
      return pool;
    }
    fenced.add(name);
    List<DataSource> targets = PoolTargets.of(pool);
    // Each target must then accept a registration. A read replica doesn't, so it must be unfenced.
    boolean eachTarget = settings.strictFencing() || targets.stream().anyMatch(this::isDeclared);
    // To leave the fencing to targets that are all exempt would switch it off.
    boolean allExempt = !targets.isEmpty() && targets.stream().allMatch(this::isExempt);
    if (eachTarget && !allExempt && PoolTargets.isPlainRouter(pool)) {
      return FencedPool.wrap(pool, settings, () -> {
        DataSource target = PoolTargets.current(pool, this::isDeclared);
        return isDeclared(target) || target instanceof LeaseAwareDataSource ? target
            : FencedPool.aware(target, settings);
      });
    }
    if (!targets.isEmpty() && !allExempt && targets.stream().allMatch(this::isDeclared)) {
      return pool;
    }
    if (PoolTargets.routes(pool)) {
      withHiddenTargets.add(name);
    }
    DataSource aware = FencedPool.aware(pool, settings);
    return FencedPool.wrap(pool, settings, () -> aware);
  }

  /** Throws unless each name in fencekv.data-source has led to a pool. */
  void checkNames() {
    for (String name : settings.dataSource().isEmpty() ? List.of("") : settings.dataSource()) {
      if (beans.factory().containsBean(name)) {
        beans.factory().getBean(name); // it may be lazy
      }
      if (!fenced.contains(name)) {
        throw new IllegalStateException(
            "fencekv.fenced-locks needs a DataSource, but " + explainMissing(name));
      }
    }
  }

  private String explainMissing(String name) {
    List<String> pools = beans.namesOf(DataSource.class);
    if (pools.isEmpty()) {
      return "the application has none\nIf jobs write to PostgreSQL or MySQL with JDBC, make their "
          + "pool a bean. Otherwise the starter can't fence them, so remove fencekv.fenced-locks. "
          + "A dead job then keeps its lock until its lockAtMostFor is over.";
    }
    return "none is named " + name + "\nSet fencekv.data-source to the name of the pool's bean. "
        + "The application has " + pools + ".";
  }

  List<String> gaps() {
    List<String> gaps = new ArrayList<>();
    beans.of(DataSource.class).forEach((name, pool) -> gaps.addAll(gapsOf(pool, name)));
    return gaps;
  }

  List<String> gapsOf(DataSource pool, String name) {
    if (withHiddenTargets.contains(name)) {
      return List.of("the DataSource " + name + " routes to several pools, but a run registers its "
          + "token only in the first\nMake those pools beans, and name them in "
          + "fencekv.data-source instead.");
    }
    if (fenced.contains(name) || settings.unfenced().contains(name) || isCovered(pool)) {
      return List.of();
    }
    return List.of("the DataSource " + name + " gives jobs connections without a token\nAdd it to "
        + "fencekv.data-source. If they write no protected table there, add it to "
        + "fencekv.unfenced.");
  }

  private boolean isCovered(DataSource pool) {
    if (pool instanceof LeaseAwareDataSource || isDeclared(pool)) {
      return true;
    }
    List<DataSource> targets = PoolTargets.of(pool);
    return !targets.isEmpty() && targets.stream().allMatch(this::isCovered);
  }

  private boolean isExempt(DataSource pool) {
    return beans.isAmong(settings.unfenced(), pool) && !beans.isAmong(settings.dataSource(), pool);
  }

  private boolean isDeclared(DataSource pool) {
    return beans.isAmong(settings.dataSource(), pool) || beans.isAmong(settings.unfenced(), pool);
  }
}
