package io.fencekv;

/**
 * Says whether your program works. Rollouts undo a change that makes it fail. It only reports, so
 * a sick program keeps its values and its cache, and still gets changes.
 *
 * <p>It is called every 5 seconds in a new daemon thread, which inherits no thread locals. Calls
 * never overlap. After 3 seconds a call has failed, and its thread is interrupted. New values count
 * as healthy once a call has passed. After that, three failures in a row are a refusal, until two
 * calls in a row pass.
 */
@FunctionalInterface
public interface HealthCheck {
  /**
   * Returns false or throws to fail. The report names only the class of an exception, because its
   * message may quote a secret. To give a reason, throw an {@link UnhealthyException}.
   */
  boolean isHealthy() throws Exception;
}
