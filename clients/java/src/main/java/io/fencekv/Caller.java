package io.fencekv;

/** Repeats a call until a node decides on it or its time is over, and reports its outcome. */
record Caller(Nodes nodes, long timeout) {
  private static final long MIN_CONTACT = 250; // for an endpoint to show that it works
  private static final long MAX_BRIEF_TIMEOUT = 10_000; // later tries would find no record
  private static final long MAX_PART = 7000; // of a wait. A new leader keeps the place for 10 s

  static Caller withTryTimeout(Nodes nodes, long tryTimeout) {
    return new Caller(nodes, 3 * tryTimeout);
  }

  Caller as(Traffic traffic) {
    return new Caller(nodes.as(traffic), timeout);
  }

  Platform platform() {
    return nodes.platform();
  }

  Routes routes() {
    return nodes.routes();
  }

  long tryTimeout() {
    return Math.max(timeout / 3, 1000);
  }

  /** Makes a call. A write without a request gets a new one. */
  Response run(Call call) {
    return run(call, call.isStale() ? routes().home() : null);
  }

  /** Makes a call that begins at a certain endpoint, unless that is null. */
  Response run(Call call, Endpoint first) {
    return run(call, first, platform().running() + timeout + call.waitMillis());
  }

  private Response run(Call call, Endpoint first, long deadline) {
    boolean ownId = call.isWrite() && call.request() == null;
    if (ownId && call.takesLock()) {
      newRequest(call, deadline); // waits for a node, and resolves its name
      routes().census().chooseCluster(nodes, deadline);
    }
    if (ownId) {
      call.as(newRequest(call, deadline));
      if (timeout <= MAX_BRIEF_TIMEOUT && !call.waits()) {
        call.as(call.request().brief());
      }
    }
    boolean resent = call.isWrite() && call.request().sent();
    var state = new Retries.State(ownId, resent, false, Retries.Round.FIRST);
    Endpoint endpoint = first == null ? routes().firstFor(nodes.traffic()) : first;
    return repeat(call, state, endpoint, deadline);
  }

  /** Makes one try of a call that would be harmless in another cluster. */
  Response sendOnce(Call call, Endpoint endpoint) throws Failure {
    return nodes.send(call, endpoint, platform().running() + tryTimeout());
  }

  /** Makes one try of any call. */
  Response probeAndSend(Call call, Endpoint endpoint, Retries.Round round, long deadline)
      throws Failure {
    if (!routes().store().isConfirmed(endpoint) && routes().mayHaveSeveral()) {
      probe(call, endpoint, round, deadline);
    }
    long limit = call.waits() ? Math.min(tryTimeout() + call.waitMillis(), MAX_PART) : tryTimeout();
    return nodes.send(call, endpoint, Math.min(platform().running() + limit, deadline));
  }

  /** Reports whether a seal came too late. The store never forgets a wait or a held lock. */
  static boolean isForgotten(FencekvException e) {
    return "request_expired".equals(e.lastCode());
  }

  private Response repeat(Call call, Retries.State initial, Endpoint first, long deadline) {
    Retries.State state = initial;
    Endpoint endpoint = first;
    // A patient try gets all its time. If it were cut short, a quick node would count as slow.
    long cutoff = nodes.traffic() == Traffic.PATIENT ? Long.MAX_VALUE : deadline;
    while (!Cleanup.isCanceled()) {
      try {
        Response response = probeAndSend(call, endpoint, state.round(), cutoff);
        if (!call.waits() || !response.head().isUnknown()) {
          return response;
        }
        state = new Retries.State(state.ownId(), state.inDoubt(), true, Retries.Round.FIRST);
      } catch (Failure last) {
        Retries.Decision decision =
            Retries.decide(state, call, endpoint, last, routes().endpoints(), Backoff.jitter());
        endpoint = routes().switchFrom(endpoint, last);
        state = decision.state();
        prepareNextTry(call, decision, deadline);
      }
    }
    String why = "the thread was interrupted";
    var cause = new Failure(Failure.Kind.LOCAL, false, why, new InterruptedException());
    throw verdict(call, cause, state.inDoubt() || state.queued());
  }

  /** Carries out a decision, and throws if the call ends. */
  private void prepareNextTry(Call call, Retries.Decision decision, long deadline) {
    Failure cause = decision.cause();
    boolean inDoubt = decision.state().inDoubt();
    if (decision.step() == Retries.Step.SEAL) {
      throw verdict(call, cause, !sealRefused(call, deadline));
    }
    if (decision.step() == Retries.Step.FAIL) {
      throw verdict(call, cause, inDoubt);
    }
    if (platform().running() + nodes.beginPause(decision.pause()).left() >= deadline) {
      // This is no refusal, because the endpoints that are down might have served the call.
      Failure why = decision.state().round().explain(cause);
      throw inDoubt ? new UnknownOutcomeException(call, why, null)
          : new UnavailableException(why.getMessage(), why.getCause());
    }
    if (decision.step() == Retries.Step.RESTART) {
      long base = Math.max(cause.problem().number("horizon"), cause.problem().number("revision"));
      call.as(Request.random(base, cause.head().storeId()));
    }
    nodes.pause(decision.pause(), () -> true);
  }

  private static FencekvException verdict(Call call, Failure last, boolean inDoubt) {
    if (!inDoubt || Retries.isConclusive(last)) {
      return last.toException();
    }
    RefusedException refusal = last.isRefusal() ? new RefusedException(last.problem()) : null;
    return new UnknownOutcomeException(call, last, refusal);
  }

  /** Seals a refused request, and reports whether no copy of it took effect. */
  private boolean sealRefused(Call call, long deadline) {
    try {
      Response fate = run(Call.seal(call.scope(), call.request()), null, deadline);
      return Outcome.ofFate(fate.json()) == Outcome.NOT_APPLIED;
    } catch (FencekvException e) {
      return call.waits() && isForgotten(e);
    }
  }

  // A write must not go to another cluster, nor be put in doubt by a server that is no node. And
  // an endpoint that hangs must leave time for the next one.
  private void probe(Call call, Endpoint endpoint, Retries.Round round, long deadline)
      throws Failure {
    long now = platform().running();
    long limit = tryTimeout();
    int endpoints = routes().endpoints().size();
    if (endpoints - round.tried().size() > 1 || endpoints == 1) {
      limit = Math.min(limit, Math.max((deadline - now) / 2, MIN_CONTACT));
    }
    if (limit < tryTimeout() || call.isWrite() && routes().store().isKnown()) {
      try {
        nodes.send(Call.status(), endpoint, Math.min(now + limit, deadline));
      } catch (Failure failure) {
        if (!failure.hasCode() || failure.is(Failure.Kind.LASTING)) {
          throw failure.beforeSend();
        }
      }
    }
  }

  // The status gets no share of a wait, so that a wrong address doesn't block for a day.
  private Request newRequest(Call call, long deadline) {
    return routes().newRequest().orElseGet(() -> fetchBase(deadline - call.waitMillis()));
  }

  private Request fetchBase(long deadline) {
    Response status = run(Call.status(), null, deadline);
    routes().setRevision(status.json().number("revision"), status.head().storeId());
    routes().prefer(nodes.traffic(), status.endpoint()); // the leader's address may not respond
    return Request.random(status.json().number("revision"), status.head().storeId());
  }
}
