package io.fencekv;

import java.util.List;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.stream.Collectors;

/** Asks the store which changes are held back. A retry or a long poll runs in its own thread. */
final class Admission {
  private static final long POLL = 25_000; // proxies take a longer silence for a failure

  private final Caller caller;
  private final String prefix;
  private final String consumer;
  private final Trouble trouble;
  private final Backoff pauses = new Backoff(100, 5000);
  private volatile boolean runs; // the program has keys, which it can keep after a restore
  private Tree asked;
  private FutureTask<Optional<View>> next; // about asked, or null

  Admission(Caller caller, String prefix, String consumer) {
    this.caller = caller.as(Traffic.PATIENT);
    this.prefix = prefix;
    this.consumer = consumer;
    this.trouble = new Trouble(
        "the follower of " + Json.quote(prefix) + " is cut off from the cluster, still trying");
  }

  /** Returns the view of the store's newest tree, unless there is no news about that. */
  Optional<View> viewOf(Tree tree) {
    boolean known = tree.equals(asked);
    if (known && (next == null || !next.isDone())) {
      return Optional.empty();
    }
    FutureTask<Optional<View>> done = next;
    cancel();
    asked = tree;
    try {
      Optional<View> view = known ? resultOf(done) : ask(tree, List.of());
      runs = runs || view.isPresent();
      trouble.clear();
      pauses.reset();
      view.map(View::held).filter(held -> !held.isEmpty()).ifPresent(held -> askLater(held, 0));
      return view;
    } catch (FencekvException e) {
      trouble.report(e);
      askLater(List.of(), pauses.next());
      return Optional.empty();
    }
  }

  Optional<FencekvException> problem() {
    return trouble.current();
  }

  /** Makes the next call of viewOf ask again, even about the same tree. */
  void forget() {
    asked = null;
  }

  void cancel() {
    if (next != null) {
      next.cancel(true);
    }
    next = null;
  }

  private void askLater(List<?> held, long pause) {
    Tree tree = asked;
    next = new FutureTask<>(() -> {
      caller.nodes().pause(pause, () -> true);
      return ask(tree, held);
    });
    caller.platform().start("admission " + prefix, next);
  }

  private Optional<View> ask(Tree tree, List<?> held) {
    Position position = tree.position();
    Call call = new Call("GET", "admission", prefix).query("prefix", prefix)
        .query("consumer", consumer).query("revision", position.revision())
        .query("canary", runs ? "false" : "").header("Fence-Store", position.storeId());
    Caller asker = caller;
    if (!held.isEmpty()) {
      call.query("held", held.stream().map(String::valueOf).collect(Collectors.joining(",")))
          .query("wait", POLL + "ms");
      asker = Caller.withTryTimeout(caller.nodes(), POLL + caller.tryTimeout());
    }
    Json answer = asker.run(call).json();
    var reached = new Position(position.storeId(), answer.number("revision"));
    if (answer.is("outdated")) {
      return Optional.empty();
    }
    Tree usable = tree.after(new Event(reached, answer.objects("keys")));
    return Optional.of(new View(usable, answer.list("held"), answer.is("canary")));
  }

  private static Optional<View> resultOf(FutureTask<Optional<View>> done) {
    try {
      return done.get();
    } catch (ExecutionException e) {
      throw e.getCause() instanceof RuntimeException cause ? cause : new IllegalStateException(e);
    } catch (InterruptedException e) {
      throw new IllegalStateException("a task that is done needs no wait", e);
    }
  }

  /** The keys that a consumer may use, and the revisions of the changes that they lack. */
  record View(Tree tree, List<?> held, boolean canary) {}
}
