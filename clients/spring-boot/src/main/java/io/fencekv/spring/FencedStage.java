package io.fencekv.spring;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Executor;
import java.util.function.Supplier;

/**
 * Repeats the result of a task's future under the task's leases. An executor completes its own
 * future after the task has left them, so the stages that depend on that one would have none.
 */
final class FencedStage<T> extends CompletableFuture<T> {
  // Spring 7 has neither class.
  private static final String LISTENABLE = "org.springframework.util.concurrent.ListenableFuture";
  private static final String TO_LISTENABLE =
      "org.springframework.util.concurrent.CompletableToListenableFutureAdapter";

  private final CompletableFuture<T> source;

  private FencedStage(CompletableFuture<T> source) {
    this.source = source;
  }

  /** Replaces what an executor's method has returned, if its declared type can have stages. */
  static Object replace(Object result, Class<?> declared, Supplier<Executor> underLeases)
      throws ReflectiveOperationException {
    if (result instanceof CompletionStage<?> stage
        && declared.isAssignableFrom(CompletableFuture.class)) {
      return after(stage.toCompletableFuture(), underLeases.get());
    }
    if (result != null && declared.getName().equals(LISTENABLE)) {
      var future = (CompletableFuture<?>) declared.getMethod("completable").invoke(result);
      return Class.forName(TO_LISTENABLE, true, declared.getClassLoader())
          .getConstructor(CompletableFuture.class).newInstance(after(future, underLeases.get()));
    }
    return result;
  }

  private static <T> FencedStage<T> after(CompletableFuture<T> source, Executor underLeases) {
    var stage = new FencedStage<>(source);
    source.whenComplete((value, failure) -> underLeases.execute(() -> {
      if (failure == null) {
        stage.complete(value);
      } else {
        stage.completeExceptionally(failure);
      }
    }));
    stage.whenComplete((value, failure) -> {
      if (!source.isDone()) { // as after orTimeout, when a queued task must not start
        source.cancel(false);
      }
    });
    return stage;
  }

  @Override
  public boolean cancel(boolean mayInterrupt) {
    source.cancel(mayInterrupt);
    return super.cancel(mayInterrupt);
  }
}
