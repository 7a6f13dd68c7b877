package io.fencekv;

import java.io.IOException;
import java.util.Iterator;
import java.util.List;
import java.util.NoSuchElementException;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;

/**
 * The changes under a prefix, for one thread to iterate over. It neither misses nor repeats one
 * when connections break, and retries for as long as no node responds.
 *
 * <p>The iteration ends after {@link #close}, and throws after an interrupt or a refusal. After
 * the code {@code compacted}, list the keys again and watch from there.
 */
public final class Watch implements Iterable<Event>, AutoCloseable {
  private static final long MAX_SILENCE = 30_000; // a node sends a bookmark every ten seconds

  private final Caller caller;
  private final Platform platform;
  private final Tasks tasks;
  private final String prefix;
  private final Trouble trouble;
  private volatile boolean closed;

  // Only the iterating thread changes these.
  private volatile Position position;
  private volatile Connection stream;
  private Endpoint endpoint;
  private Event pending;

  Watch(Caller caller, Tasks tasks, String prefix, Position after) {
    this.caller = caller;
    this.platform = caller.platform();
    this.tasks = tasks;
    this.prefix = prefix;
    this.trouble = new Trouble(
        "the watch of " + Json.quote(prefix) + " is cut off from the cluster, still trying");
    this.position = Objects.requireNonNull(after, "after");
    this.endpoint = caller.routes().home();
    tasks.add(this, this::close);
  }

  /** Returns the point up to which all changes were returned. A later watch can continue there. */
  public Position position() {
    return position;
  }

  /** Returns why no node serves the watch at the moment. That is also logged. */
  public Optional<FencekvException> problem() {
    return trouble.current();
  }

  /** Returns an iterator that continues at the position, and blocks until there is a change. */
  @Override
  public Iterator<Event> iterator() {
    return new Iterator<>() {
      @Override
      public boolean hasNext() {
        try {
          while (pending == null && !closed) {
            accept(awaitLine());
          }
        } catch (Error e) { // a line may be lost, so the next call must begin at the position
          dropStream();
          throw e;
        }
        return pending != null;
      }

      @Override
      public Event next() {
        if (!hasNext()) {
          throw new NoSuchElementException("the watch is closed");
        }
        Event event = pending;
        pending = null;
        position = event.position();
        return event;
      }
    };
  }

  /** Ends the iteration. Any thread may call this. */
  @Override
  public void close() {
    closed = true;
    tasks.remove(this);
    Optional.ofNullable(stream).ifPresent(Connection::close);
  }

  // Other types come from a newer release, so their fields may mean anything.
  private void accept(Json line) {
    var reached = new Position(position.storeId(), line.number("revision"));
    if (reached.revision() <= position.revision()) {
      return;
    }
    if ("change".equals(line.text("type"))) {
      pending = new Event(reached, line.objects("changes"));
    } else if (Set.of("bookmark", "end").contains(line.text("type"))) {
      position = reached;
    }
  }

  private Json awaitLine() {
    var pauses = new Backoff(50, 2000);
    Retries.State state = Retries.State.READ;
    for (long failures = 0; !closed; failures++) {
      if (Platform.isInterrupted()) {
        throw new UnavailableException("the thread was interrupted", new InterruptedException());
      }
      try {
        Json line = readLine();
        trouble.clear();
        return line;
      } catch (Failure failure) {
        dropStream();
        if (closed) {
          break;
        }
        List<Endpoint> all = caller.routes().endpoints();
        Retries.Decision decision = Retries.decide(state, call(), endpoint, failure, all, 1);
        if (decision.step() == Retries.Step.FAIL) {
          throw decision.cause().toException();
        }
        if (failures >= all.size()) {
          trouble.report(new UnavailableException(failure.getMessage(), failure.getCause()));
        }
        state = decision.state();
        endpoint = caller.routes().switchFrom(endpoint, failure);
        caller.nodes().pause(Math.max(pauses.next(), decision.pause()), () -> !closed);
      }
    }
    return Json.EMPTY;
  }

  private void dropStream() {
    Connection broken = stream;
    stream = null;
    if (broken != null) {
      broken.close();
    }
  }

  private Json readLine() throws Failure {
    if (stream == null) {
      open();
    }
    long deadline = platform.running() + MAX_SILENCE;
    Json line;
    try {
      stream.setDeadline(deadline);
      line = Json.parse(stream.readBodyLine());
      stream.setDeadline(Long.MAX_VALUE); // the program may take its time
    } catch (IOException e) {
      throw Failure.ofNetwork(endpoint, e, false, platform.running() >= deadline);
    }
    if (!"end".equals(line.text("type"))) {
      return line;
    }
    if (Set.of("compacted", "forbidden").contains(line.text("code"))) {
      throw Failure.ofProblem(Failure.Kind.FINAL, false, endpoint, Head.NONE, line);
    }
    accept(line);
    throw Failure.ofProblem(Failure.Kind.PASSING, false, endpoint, Head.NONE, line);
  }

  private void open() throws Failure {
    var opened = caller.nodes().open(call(), endpoint, platform.running() + caller.tryTimeout());
    stream = opened.connection();
    if (closed) { // close has not seen this stream
      stream.close();
    }
    if (position.storeId().isEmpty()) {
      position = new Position(opened.head().storeId(), position.revision());
    }
  }

  private Call call() {
    return new Call("GET", "watch", "").query("prefix", prefix).query("after", position.revision())
        .header("Accept", "application/x-ndjson").header("Fence-Store", position.storeId());
  }
}
