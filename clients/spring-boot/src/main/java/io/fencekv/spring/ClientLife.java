package io.fencekv.spring;

import io.fencekv.Fencekv;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import org.apache.commons.logging.LogFactory;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.config.DestructionAwareBeanPostProcessor;
import org.springframework.core.PriorityOrdered;

/**
 * Keeps the client open until the last job has unlocked. Spring makes post-processors first, and so
 * destroys this after all schedulers, which may wait for their jobs or interrupt them.
 */
final class ClientLife
    implements DestructionAwareBeanPostProcessor, PriorityOrdered, DisposableBean {
  private final Duration timeout;
  private final List<Fencekv> owned = new CopyOnWriteArrayList<>();
  private final Map<CompletableFuture<Void>, String> jobs = new ConcurrentHashMap<>();
  private volatile boolean closing;

  ClientLife(Duration timeout) {
    this.timeout = timeout;
  }

  /** Takes over the closing of a client, whose bean must have no destroy method. */
  Fencekv own(Fencekv client) {
    owned.add(client);
    return client;
  }

  /** Returns what the job must complete at its end, or nothing if it is too late to start. */
  Optional<CompletableFuture<Void>> beginJob(String name) {
    var end = new CompletableFuture<Void>();
    jobs.put(end, name);
    end.thenRun(() -> jobs.remove(end));
    if (closing) {
      end.complete(null);
      return Optional.empty();
    }
    return Optional.of(end);
  }

  @Override
  public int getOrder() {
    return LOWEST_PRECEDENCE;
  }

  /** Spring itself closes a client that the application has declared. */
  @Override
  public boolean requiresDestruction(Object bean) {
    return bean instanceof Fencekv && !owned.contains(bean);
  }

  @Override
  public void postProcessBeforeDestruction(Object bean, String name) {
    if (owned.isEmpty()) {
      awaitJobs();
    }
  }

  @Override
  public void destroy() {
    awaitJobs();
    owned.forEach(Fencekv::close);
  }

  private void awaitJobs() {
    if (closing) {
      return;
    }
    closing = true;
    CompletableFuture.allOf(jobs.keySet().toArray(CompletableFuture<?>[]::new))
        .completeOnTimeout(null, timeout.toMillis(), TimeUnit.MILLISECONDS).join();
    List<String> running =
        jobs.entrySet().stream().filter(job -> !job.getKey().isDone()).map(Map.Entry::getValue)
            .toList();
    if (!running.isEmpty()) {
      LogFactory.getLog(ClientLife.class).warn("the jobs " + running + " are still running, and "
          + "may stay locked until their lockAtMostFor is over. Let their scheduler wait for them");
    }
  }
}
