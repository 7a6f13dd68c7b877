package io.fencekv;

import java.io.IOException;
import java.util.List;
import java.util.Optional;

/** Asks the nodes for the document that a consumer may run. One thread uses it at a time. */
final class ConfigSource {
  private static final long POLL = 25_000; // proxies take a longer silence for a failure

  private final Caller caller;
  private final ConfigOptions options;
  private final String consumer;
  private final Trouble trouble;
  private final Backoff pauses = new Backoff(100, 5000);
  private String etag = "";

  ConfigSource(Caller caller, ConfigOptions options, String consumer) {
    this.caller = caller.as(Traffic.PATIENT);
    this.options = options;
    this.consumer = consumer;
    this.trouble = new Trouble("the configuration " + options.layers() + " can't be read");
  }

  Optional<FencekvException> problem() {
    return trouble.current();
  }

  /** Makes the next read a plain one, whose success ends the problem. */
  void noteShortage(Throwable error) {
    trouble.noteShortage(error);
  }

  /** Says that an answer has been dealt with. Until then, each read returns news. */
  void confirm(Answer answer) {
    etag = answer.etag();
  }

  /** Makes one call. It returns nothing if there is no news, or if there is a problem. */
  Optional<Answer> read(Traffic traffic) {
    try {
      return receive(caller.as(traffic).run(call())).filter(this::isNews);
    } catch (FencekvException e) {
      Optional<Answer> verdict = verdictIn(e);
      if (verdict.isEmpty() && !Platform.isInterrupted()) {
        trouble.report(e);
      }
      return verdict.filter(this::isNews);
    }
  }

  /** Waits for news, usually up to a limit. It returns nothing if there is none, or a problem. */
  Optional<Answer> await(long limit) {
    long wait = Math.max(Math.min(limit, POLL), 1);
    long began = caller.platform().running();
    if (problem().isEmpty() && !etag.isEmpty()) {
      Endpoint node = caller.routes().home();
      try {
        Optional<Answer> news = poll(node, wait).filter(this::isNews);
        if (news.isPresent() || caller.platform().running() - began > wait / 2) {
          pauses.reset();
          return news;
        }
      } catch (Failure failure) {
        caller.routes().switchFrom(node, failure);
      }
    }
    if (Platform.isInterrupted()) { // no failure, so the pauses must not grow
      return Optional.empty();
    }
    caller.nodes().pause(pauses.next(), () -> true);
    return read(Traffic.PATIENT); // one broken poll doesn't mean that contact is lost
  }

  /** Makes one try, because a second one would begin the whole wait again. */
  private Optional<Answer> poll(Endpoint node, long wait) throws Failure {
    long deadline = caller.platform().running() + wait + caller.tryTimeout();
    try {
      return receive(caller.nodes().send(call().query("wait", wait + "ms"), node, deadline));
    } catch (Failure failure) {
      return Optional.of(verdictIn(failure.toException()).orElseThrow(() -> failure));
    } catch (UnavailableException e) {
      throw new Failure(Failure.Kind.PASSING, false, e.getMessage(), e);
    }
  }

  /** A response repeats the last one if a proxy has dropped If-None-Match. */
  private boolean isNews(Answer answer) {
    boolean repeated = !etag.isEmpty() && etag.equals(answer.etag());
    if (!repeated) {
      etag = "";
    }
    return !repeated;
  }

  private Call call() {
    return new Call("GET", "config", "").repeated("layer", options.layers())
        .repeated("optional", options.optional()).query("consumer", consumer).unlessMatches(etag);
  }

  private Optional<Answer> receive(Response response) {
    if (response.head().status() == 304) {
      trouble.clear();
      return Optional.empty();
    }
    Json body = response.json();
    ConfigDocument document = ConfigDocument.in(body);
    if (document == null) {
      throw new UnavailableException("the response has no document", null);
    }
    trouble.clear();
    var position = new Position(body.text("store"), body.number("revision"));
    boolean canary = body.is("canary");
    return Optional.of(new Answer(body.text("etag"), position, body.list("held"), canary,
        body.is("skipTrying") && !canary, document, null));
  }

  /** A refusal with an ETag is about the configuration itself, such as an empty layer. */
  private Optional<Answer> verdictIn(FencekvException e) {
    if (!(e instanceof RefusedException refusal) || refusal.fact("etag").isEmpty()) {
      return Optional.empty();
    }
    List<?> held;
    try {
      held = JsonParser.parse(refusal.fact("held").orElse("[]")) instanceof List<?> revisions
          ? revisions : List.of();
    } catch (IOException damaged) {
      return Optional.empty();
    }
    trouble.clear();
    var position = new Position(refusal.fact("store").orElse(""),
        refusal.fact("revision").map(Long::parseLong).orElse(0L));
    String etag = refusal.fact("etag").orElseThrow();
    return Optional.of(new Answer(etag, position, held, false, false, null, refusal));
  }

  /** Has either a document or a verdict. A canary's document is still held back from others. */
  record Answer(String etag, Position position, List<?> held, boolean canary, boolean skipTrying,
      ConfigDocument document, RefusedException verdict) {}
}
