package io.fencekv;

import java.util.Set;

/** Takes a lock. If that fails, it makes sure that nothing is granted to a caller that has left. */
final class Acquire {
  private static final long UNDO_TIMEOUT = 2000; // for each call
  private static final Set<String> OUTDATED = Set.of("not_holder", "request_expired");

  private final Caller caller;
  private final Tasks tasks;
  private final Call call;
  private final long grace;
  private final long maxRuntime;

  // Set by run.
  private Response grant;
  private Term term;

  Acquire(Caller caller, Tasks tasks, String resource, LockOptions options, long defaultWait) {
    this.caller = caller;
    this.tasks = tasks;
    this.grace = options.graceMillis();
    this.maxRuntime = options.maxRuntimeMillis();
    this.call = new Call("POST", "acquire/", resource).json(options.body());
    long wait = options.waitMillis(defaultWait);
    long until = caller.platform().monotonic() + wait;
    if (wait > 0) {
      call.waiting(() -> tasks.isClosed() ? 0 : until - caller.platform().monotonic());
    }
  }

  Lease run() {
    try {
      grant = awaitGrant();
      term = new Term(caller, grant, grace);
      term.start(tasks);
      if (maxRuntime > 0) {
        term.limitTo(maxRuntime);
      }
      return new Lease(caller, call.scope(), grant, term);
    } catch (UnknownOutcomeException e) {
      throw Cleanup.run(this::undo) ? e.undone() : e;
    } catch (LeaseLostException e) {
      if (Cleanup.run(this::undo)) {
        throw e;
      }
      var why = new Failure(Failure.Kind.FINAL, false, e.getMessage(), e);
      throw new UnknownOutcomeException(call, why, null);
    } catch (Error e) { // nobody gets the lease, so nobody would close it
      if (term != null) {
        term.release();
        tasks.remove(term);
      }
      if (call.request() != null) {
        Cleanup.run(this::undo);
      }
      throw e;
    }
  }

  Json grant() {
    return grant.json();
  }

  Term term() {
    return term;
  }

  private Response awaitGrant() {
    var pauses = new Backoff(100, 2000);
    while (true) {
      try {
        return caller.run(call);
      } catch (FencekvException e) {
        long pause = pauses.next();
        if (!OUTDATED.contains(e.lastCode()) || pause > call.waitMillis()) {
          throw e;
        }
        // No response came for so long that the place in the queue or the lease has ended.
        call.as(null);
        caller.platform().sleep(pause);
      }
    }
  }

  /** Reports whether the request has been made to hold no lock, now and later. */
  private boolean undo() {
    var brief = new Caller(caller.nodes(), UNDO_TIMEOUT);
    try {
      Outcome outcome = Outcome.ofFate(brief.run(Call.seal(call.scope(), call.request())).json());
      if (outcome == Outcome.APPLIED) { // only a replay names the ID of the lease
        brief.run(Call.release(brief.run(call.waiting(null)).json()));
      }
      return outcome != Outcome.UNKNOWN;
    } catch (FencekvException e) {
      return OUTDATED.contains(e.lastCode());
    }
  }
}
