package io.fencekv;

/**
 * Somebody else may hold the lock now, so stop the work. The outcome is NOT_APPLIED, because no
 * write throws this. Writes that the store has confirmed stay applied.
 */
public final class LeaseLostException extends FencekvException {
  private static final long serialVersionUID = 1;

  private transient Term term; // has the reason, or is null if the message has it

  LeaseLostException(String resource, long token, String why) {
    super(Outcome.NOT_APPLIED,
        "the lease of " + Json.quote(resource) + " with token " + token + " is lost: " + why, null);
  }

  /** Makes the exception before the loss, because the heap may be full by then. */
  LeaseLostException(String resource, long token, Term term) {
    this(resource, token, "the heap is full");
    this.term = term;
  }

  @Override
  public String getMessage() {
    try {
      return term == null ? super.getMessage() : term.loss().getMessage();
    } catch (OutOfMemoryError e) {
      return super.getMessage();
    }
  }

  private Object writeReplace() {
    return term == null ? this : term.loss();
  }
}
