package io.fencekv;

import java.io.IOException;
import java.net.SocketTimeoutException;
import java.security.cert.CertificateException;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.stream.Stream;

/** Why one try failed. Users never see this exception. */
final class Failure extends Exception {
  private static final long serialVersionUID = 1;
  private static final Set<String> NODE_FAULTS =
      Set.of("internal", "removed_from_cluster", "route_not_found", "wrong_host");

  private final Kind kind;
  private final boolean doubtful;
  private final transient Head head;
  private final transient Json problem;
  private final boolean timedOut;

  Failure(Kind kind, boolean doubtful, String why, Throwable cause) {
    this(kind, doubtful, why, cause, Head.NONE, Json.EMPTY, false);
  }

  private Failure(Kind kind, boolean doubtful, String why, Throwable cause, Head head, Json problem,
      boolean timedOut) {
    super(why, cause, false, false);
    this.kind = kind;
    this.doubtful = doubtful;
    this.head = head;
    this.problem = problem;
    this.timedOut = timedOut;
  }

  static Failure ofNetwork(Endpoint endpoint, IOException e, boolean sent, boolean late) {
    boolean untrusted = Stream.<Throwable>iterate(e, Objects::nonNull, Throwable::getCause)
        .anyMatch(CertificateException.class::isInstance);
    String why = endpoint.url() + ": " + (late ? "timed out" : Text.reason(e));
    Kind kind = untrusted ? Kind.LASTING : Kind.PASSING;
    boolean timedOut = late || e instanceof SocketTimeoutException;
    return new Failure(kind, sent, why, e, Head.NONE, Json.EMPTY, timedOut);
  }

  /** Explains a response that is not the success of a node. */
  static Failure ofResponse(Call call, Endpoint endpoint, Head head, byte[] body, boolean inStore) {
    Json problem = parseProblem(head, body);
    String code = problem.text("code");
    if (code.isEmpty()) {
      return ofOtherServer(endpoint, head.status());
    }
    boolean doubtful = "unknown".equals(problem.text("outcome"))
        || head.isProxied() && isUndecided(call, head.status(), code);
    Kind kind = Kind.FINAL;
    if (isBusy(head.status()) || doubtful && head.status() >= 500) {
      kind = Kind.PASSING;
    } else if (NODE_FAULTS.contains(code) || head.status() == 401 && !inStore) {
      kind = Kind.LASTING; // a node of another cluster doesn't know the credential
    }
    return ofProblem(kind, doubtful, endpoint, head, problem);
  }

  static Failure ofProblem(Kind kind, boolean doubtful, Endpoint from, Head head, Json problem) {
    String why = from.url() + ": " + RefusedException.describe(problem);
    return new Failure(kind, doubtful, why, null, head, problem, false);
  }

  static Failure ofOtherStore(Endpoint endpoint, Head head) {
    // The doubt of a 410 is only about that store's records. A proxy may have tried ours first.
    boolean doubtful = head.status() < 300 || head.status() == 504 || head.isProxied()
        || head.isUnknown() && head.status() != 410;
    String why = endpoint.url() + " belongs to another cluster than the one that this client uses";
    return new Failure(Kind.PASSING, doubtful, why, null);
  }

  private static Failure ofOtherServer(Endpoint endpoint, int status) {
    String why = endpoint.url() + ": got " + status + " from a server that is not a fencekv node"
        + (status == 400 && !endpoint.hasTls() ? ", or that needs https://" : "");
    Kind kind = status >= 500 || status == 408 || status == 429 ? Kind.PASSING : Kind.LASTING;
    return new Failure(kind, status < 300 || status >= 500, why, null);
  }

  /** Returns this failure of a probe or a login as that of a call that was never sent. */
  Failure beforeSend() {
    var pause = new Head(0, Map.of("Retry-After", head.text("Retry-After")));
    return new Failure(kind, false, getMessage(), getCause(), pause, problem, timedOut);
  }

  boolean is(Kind other) {
    return kind == other;
  }

  /** Reports whether the try may have taken effect. */
  boolean isDoubtful() {
    return doubtful;
  }

  Head head() {
    return head;
  }

  Json problem() {
    return problem;
  }

  String code() {
    return problem.text("code");
  }

  boolean hasCode() {
    return !code().isEmpty();
  }

  /** Reports whether the node works, but has no room for the request at the moment. */
  boolean isOverload() {
    return head.status() == 429 || "overloaded".equals(code());
  }

  boolean isTimeout() {
    return timedOut;
  }

  boolean isRefusal() {
    return hasCode() && kind != Kind.PASSING;
  }

  /** Returns the exception for a call of which no try has taken effect. */
  FencekvException toException() {
    return isRefusal() ? new RefusedException(problem)
        : new UnavailableException(getMessage(), getCause());
  }

  private static boolean isBusy(int status) {
    return status == 429 || status == 503;
  }

  // A node needs the base to see that a credential has only just ended.
  private static boolean isUndecided(Call call, int status, String code) {
    return isBusy(status) || "removed_from_cluster".equals(code)
        || status == 401 && call.request() != null && !call.request().hasBase();
  }

  private static Json parseProblem(Head head, byte[] body) {
    try {
      return head.isFromNode() ? Json.parse(body) : Json.EMPTY;
    } catch (IOException e) {
      return Json.EMPTY;
    }
  }

  enum Kind {
    /** Another try is useful. */
    PASSING,
    /** Another try is useful, and the endpoint is not to blame. */
    LOCAL,
    /** Another try is useful only at another endpoint. */
    LASTING,
    /** No other try is useful. */
    FINAL
  }
}
