package io.fencekv;

import java.io.IOException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.function.Supplier;

/** Exchanges an issuer's token for a secret, and gets the next one before that expires. */
final class Login implements Credential {
  private static final long TIMEOUT = 5000;
  private static final long MIN_PAUSE = 250;

  private final Platform platform;
  private final Supplier<String> tokens;
  private final SharedWork<Endpoint, String> logins; // so a frozen node holds up no other

  // Guarded by this.
  private Response session;
  private long renewWhenLeft;
  private boolean hasWorked; // then the settings are right, and a failure may pass

  Login(Platform platform, Supplier<String> tokens) {
    this.platform = platform;
    this.tokens = tokens;
    this.logins = new SharedWork<>(platform, "login");
  }

  @Override
  public String secret(Nodes nodes, Endpoint endpoint, long deadline) throws Failure {
    Future<String> login;
    synchronized (this) {
      long left = session == null ? 0 : session.leaseLeft(platform);
      if (left > 0) {
        if (left <= renewWhenLeft) { // in the background, so that no renewal of a lease waits
          renewWhenLeft = left - Math.max(left / 8, MIN_PAUSE);
          try {
            logins.start(endpoint, () -> logIn(nodes, endpoint));
          } catch (OutOfMemoryError e) {
            // The secret still works, and a later call tries again.
          }
        }
        return session.json().text("secret");
      }
      login = logins.start(endpoint, () -> logIn(nodes, endpoint));
    }
    try {
      return platform.await(login, deadline);
    } catch (IOException e) {
      String why = endpoint.url() + ": no login: " + Text.reason(e);
      throw new Failure(Failure.Kind.PASSING, false, why, e);
    } catch (ExecutionException e) {
      throw e.getCause() instanceof Failure failure ? failure.beforeSend() : noToken(e.getCause());
    }
  }

  @Override
  public synchronized boolean replace(String refused) {
    if (session != null && session.json().text("secret").equals(refused)) {
      session = null;
    }
    return true;
  }

  private String logIn(Nodes nodes, Endpoint endpoint) throws Failure {
    String token = Credential.check(tokens.get());
    if (token.isEmpty()) {
      throw new IllegalArgumentException("it is empty");
    }
    Call call = new Call("POST", "access/login", "");
    Response response =
        nodes.with(Credential.of(() -> token)).send(call, endpoint, platform.running() + TIMEOUT);
    String secret = Credential.check(response.json().text("secret"));
    long lasts = response.json().number("remainingMs");
    synchronized (this) {
      session = response;
      renewWhenLeft = Math.min(lasts / 2, lasts - MIN_PAUSE);
      hasWorked = true;
    }
    return secret;
  }

  private synchronized Failure noToken(Throwable cause) {
    String why = "the login token can't be read: " + Text.reason(cause);
    return new Failure(hasWorked ? Failure.Kind.LOCAL : Failure.Kind.FINAL, false, why, cause);
  }
}
