package io.fencekv;

import io.fencekv.PatientBackoff.Sign;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;

/** Sends single tries of one kind of traffic. A try that is no longer wanted is not sent. */
record Nodes(Platform platform, Pool pool, Routes routes, Credential credential, Traffic traffic,
    BooleanSupplier isWanted, Supplier<Ticket> tickets) {
  private static final long MIN_PAUSE = 50; // a try may be skipped although the backoff is over

  Nodes(Platform platform, Pool pool, Routes routes, Credential credential) {
    this(platform, pool, routes, credential, Traffic.ORDINARY, () -> true, Ticket::ofTry);
  }

  /** Is for a login. Other tries share that, and the one that needs it has passed the backoff. */
  Nodes with(Credential other) {
    Traffic kind = traffic.follows() ? Traffic.PROMPT : traffic;
    return new Nodes(platform, pool, routes, other, kind, () -> true, Ticket::ofTry);
  }

  Nodes as(Traffic kind) {
    return new Nodes(platform, pool, routes, credential, kind, isWanted, tickets);
  }

  Nodes onlyWhile(BooleanSupplier wanted) {
    BooleanSupplier both = () -> isWanted.getAsBoolean() && wanted.getAsBoolean();
    return new Nodes(platform, pool, routes, credential, traffic, both, tickets);
  }

  Nodes holding(Ticket ticket) {
    return new Nodes(platform, pool, routes, credential, traffic, isWanted, () -> ticket);
  }

  Response send(Call call, Endpoint endpoint, long deadline) throws Failure {
    long limit = platform.running() + Traffic.LINGER;
    if (!traffic.follows() || call.isWrite() || deadline >= limit) {
      return sendInThisThread(call, endpoint, deadline);
    }
    // A follower's read stays under way after its timeout, because that saves its connection.
    var awaited = new AtomicBoolean(true);
    var read = new FutureTask<>(
        () -> onlyWhile(awaited::get).sendInThisThread(call, endpoint, limit));
    platform.start("read", read);
    try {
      return platform.await(read, deadline);
    } catch (IOException e) {
      throw noteSilence(endpoint, blame(endpoint, Failure.ofNetwork(endpoint, e, true, false)));
    } catch (ExecutionException e) {
      if (e.getCause() instanceof Failure failure) {
        throw failure;
      }
      throw e.getCause() instanceof RuntimeException cause ? cause : new IllegalStateException(e);
    } finally {
      awaited.set(false);
    }
  }

  /** Is like send, but the caller reads the body and closes the connection. */
  Opened open(Call call, Endpoint endpoint, long deadline) throws Failure {
    if (traffic == Traffic.PATIENT) {
      routes.backoff().admit(endpoint, routes.endpoints());
    }
    try {
      return authenticate(call, endpoint, deadline);
    } catch (Failure failure) {
      if (failure.hasCode() && Sign.of(call, failure.head()) == Sign.UNSERVED && counts(failure)) {
        routes.backoff().noteUnserved(endpoint, failure.beforeSend());
      }
      throw noteSilence(endpoint, failure);
    }
  }

  /**
   * Begins the pause before another try. If a patient one would be skipped everywhere, that lasts
   * as long as the backoff instead, or until a node responds to another call.
   */
  Pause beginPause(long usual) {
    Platform.Moment began = platform.now();
    if (usual == 0 || traffic != Traffic.PATIENT || !isCutOff()) {
      return () -> usual - platform.since(began);
    }
    long length = Math.max(routes.backoff().pauseLeft(), MIN_PAUSE);
    return () -> isCutOff() ? length - platform.since(began) : 0;
  }

  /** Makes such a pause, while that is wanted. */
  void pause(long usual, BooleanSupplier wanted) {
    Pause pause = beginPause(usual);
    platform.sleep(pause.left(), () -> pause.left() > 0 && wanted.getAsBoolean());
  }

  /** Asks who responds at an endpoint. That needs no secret, and may be another cluster. */
  Head identify(Endpoint endpoint, long deadline) {
    var lane = Pool.Lane.of(endpoint, Traffic.ORDINARY);
    Connection connection = null;
    try {
      connection = pool.connect(lane, deadline);
      connection.setDeadline(deadline);
      Head head = connection.exchange(Call.status().encode(endpoint, ""));
      connection.readBody();
      pool.putBack(lane, connection);
      return head.status() == 200 ? head : Head.NONE;
    } catch (IOException e) {
      if (connection != null) {
        connection.close();
      }
      return Head.NONE;
    }
  }

  private boolean isCutOff() {
    return routes.backoff().areSilent(routes.endpoints());
  }

  private Response sendInThisThread(Call call, Endpoint endpoint, long deadline) throws Failure {
    Platform.Moment sent = platform.now();
    Opened opened = open(call, endpoint, deadline);
    try {
      byte[] body = opened.connection().readBody();
      boolean hasJson = call.returnsJson() && !call.isUnchanged(opened.head());
      Json json = hasJson ? Json.parse(body) : Json.EMPTY;
      pool.putBack(Pool.Lane.of(endpoint, traffic), opened.connection());
      return new Response(endpoint, sent, opened.head(), body, json);
    } catch (IOException e) {
      opened.connection().close();
      var failure = Failure.ofNetwork(endpoint, e, true, platform.running() >= deadline);
      throw noteSilence(endpoint, blameConnections(endpoint, failure));
    }
  }

  private Opened authenticate(Call call, Endpoint endpoint, long deadline) throws Failure {
    String secret = credential.secret(this, endpoint, deadline);
    try {
      return exchange(call, secret, endpoint, deadline);
    } catch (Failure failure) {
      if (failure.head().status() != 401 || !credential.replace(secret)) {
        throw failure;
      }
      if (failure.isDoubtful()) {
        String why = "the credential was replaced during the request";
        throw new Failure(Failure.Kind.LOCAL, true, why, null);
      }
      return exchange(call, credential.secret(this, endpoint, deadline), endpoint, deadline);
    }
  }

  private Opened exchange(Call call, String secret, Endpoint endpoint, long deadline)
      throws Failure {
    byte[] request = call.encode(endpoint, secret);
    Ticket ticket = tickets.get();
    Connection connection;
    try {
      connection = pool.connect(endpoint, traffic, ticket, deadline);
    } catch (IOException e) {
      throw blame(endpoint, Failure.ofNetwork(endpoint, e, false, platform.running() >= deadline));
    }
    if (!isWanted.getAsBoolean()) {
      pool.putBack(Pool.Lane.of(endpoint, traffic), connection);
      throw new Failure(Failure.Kind.LOCAL, false, "the call has ended", null);
    }
    try {
      connection.setDeadline(deadline);
      Head head = pool.exchange(connection, endpoint, traffic, ticket, request);
      return checkResponse(call, endpoint, connection, head);
    } catch (IOException e) {
      connection.close();
      var failure = Failure.ofNetwork(endpoint, e, true, platform.running() >= deadline);
      throw blameConnections(endpoint, failure);
    }
  }

  private Opened checkResponse(Call call, Endpoint endpoint, Connection connection, Head head)
      throws Failure, IOException {
    OwnStore store = routes.store();
    if (head.isFromNode() && !store.accepts(endpoint, head.storeId(), routes.endpoints())) {
      connection.close();
      throw blameConnections(endpoint, Failure.ofOtherStore(endpoint, head));
    }
    if (head.isFromNode()) {
      noteResponse(call, endpoint, head);
    }
    if (head.isFromNode() && (head.status() < 300 || call.isUnchanged(head))) {
      routes.learn(endpoint, head);
      return new Opened(connection, head);
    }
    var failure = Failure.ofResponse(call, endpoint, head, connection.readBody(), store.isKnown());
    pool.putBack(Pool.Lane.of(endpoint, traffic), connection);
    if (!failure.hasCode() || failure.is(Failure.Kind.LASTING)) {
      throw blameConnections(endpoint, failure);
    }
    routes.learn(endpoint, head);
    throw failure;
  }

  private void noteResponse(Call call, Endpoint endpoint, Head head) {
    PatientBackoff backoff = routes.backoff();
    boolean isHeard = backoff.noteResponse(endpoint, Sign.of(call, head));
    if (traffic.follows() && head.status() < 400) {
      backoff.noteSuccess();
    }
    if (isHeard && backoff.areSilent(List.of(routes.home()))) { // skipped tries have moved on
      routes.prefer(Traffic.PATIENT, endpoint);
    }
  }

  private Failure noteSilence(Endpoint endpoint, Failure failure) {
    if (!failure.hasCode() && counts(failure)) {
      routes.backoff().noteSilence(endpoint, failure.beforeSend());
    }
    return failure;
  }

  /** Reports whether a failure counts for the backoff. */
  private boolean counts(Failure failure) {
    boolean elsewhere = failure.is(Failure.Kind.LOCAL) || failure.is(Failure.Kind.FINAL);
    return traffic.follows() && !elsewhere && isAwaited();
  }

  private Failure blame(Endpoint endpoint, Failure failure) {
    if (isAwaited()) {
      routes.markFaulty(endpoint);
    }
    return failure;
  }

  // Renewals give up their connections only after their own failures.
  private Failure blameConnections(Endpoint endpoint, Failure failure) {
    if (isAwaited()) {
      pool.drop(Pool.Lane.of(endpoint, traffic));
      pool.drop(Pool.Lane.of(endpoint, Traffic.ORDINARY));
    }
    return blame(endpoint, failure);
  }

  // Otherwise a failure is the caller's doing, or may be about a fault that has long passed.
  private boolean isAwaited() {
    return !Platform.isInterrupted() && isWanted.getAsBoolean();
  }

  /** A pause between two tries. */
  interface Pause {
    long left();
  }

  /** A successful response whose body is not read yet. */
  record Opened(Connection connection, Head head) {}
}
