package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.InetAddress;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

/** If this fails, a refresh right after the start can leave a program with old values. */
class RefreshTest extends Story {
  /** Stops the follower at each step of its first two polls in turn, and refreshes there. */
  @Test
  void refreshAtEachStepOfTheFirstPolls() throws Exception {
    int step = 1;
    while (refreshAt(step)) {
      step++;
    }
    assertTrue(step > 10, "the polls had only " + step + " steps");
  }

  /** Returns false if the polls have ended before that step. No write waits for a canary. */
  private boolean refreshAt(int step) throws Exception {
    other.put(key, "0");
    var steps = new Steps(step);
    try (Fencekv client = NODE.client().timeout(READS_IN_THREADS).build(steps)) {
      LiveConfig<Integer> config =
          client.config(ConfigOptions.of(prefix), document -> document.bind(Settings.class).k());
      for (int k = 1; k <= 2; k++) {
        int next = k;
        other.put(key, "" + next, WriteOption.now());
        while (!steps.reached.isDone() && config.get() != next) {
          Thread.sleep(1);
        }
      }
      if (!steps.reached.isDone()) {
        return false;
      }
      Future<Integer> refreshed = inThread(() -> config.refresh(Remote.PATIENCE));
      assertEquals(2, refreshed.get(), "step " + step);
      other.put(key, "3", WriteOption.now());
      assertEquals(3, config.refresh(Remote.PATIENCE), "step " + step);
      other.put(key, "4", WriteOption.now());
      Remote.await(() -> config.get() == 4);
      assertEquals(Optional.empty(), config.problem());
      return true;
    } finally {
      steps.resume.complete(null);
    }
  }

  /** Counts each use of a clock or of the network by the follower's thread as a step. */
  private static final class Steps extends SystemPlatform {
    final CompletableFuture<Void> reached = new CompletableFuture<>();
    final CompletableFuture<Void> resume = new CompletableFuture<>();
    private final AtomicInteger left;

    Steps(int stopAt) {
      left = new AtomicInteger(stopAt);
    }

    @Override
    public long wall() {
      step();
      return super.wall();
    }

    @Override
    public long running() {
      if (Thread.currentThread().getName().equals("fencekv test")) {
        resume.complete(null); // the refresh has sent its interrupt, and begins to wait
      }
      step();
      return super.running();
    }

    @Override
    public Wire connect(Endpoint endpoint, InetAddress address, long deadline) throws IOException {
      step();
      return super.connect(endpoint, address, deadline);
    }

    private void step() {
      boolean isFollower = Thread.currentThread().getName().startsWith("fencekv config");
      if (isFollower && left.decrementAndGet() == 0) {
        reached.complete(null);
        resume.join(); // keeps an interrupt for the follower's next step
      }
    }
  }

  private record Settings(int k) {}
}
