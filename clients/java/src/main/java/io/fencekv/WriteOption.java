package io.fencekv;

import java.util.List;
import java.util.Objects;
import java.util.function.Consumer;
import java.util.stream.Stream;

/** An option of a write. A call refuses one that has no meaning for it. */
public final class WriteOption {
  private final Consumer<Call> setting;
  private final List<Long> tokens;

  private WriteOption(Consumer<Call> setting, Long... tokens) {
    this.setting = setting;
    this.tokens = List.of(tokens);
  }

  /** Writes only if the key is at this revision. 0 means that it must not exist. */
  public static WriteOption ifRevision(long revision) {
    return new WriteOption(call -> call.condition("\"" + revision + "\""));
  }

  /** Stores a type with the value of a put. */
  public static WriteOption contentType(String type) {
    return new WriteOption(call -> call.contentType(type));
  }

  /** Shows a reason in the history of the keys. */
  public static WriteOption reason(String reason) {
    return new WriteOption(call -> call.header("Change-Reason", reason));
  }

  /**
   * Gives this write to all consumers, past canaries and stages. It needs the right rollout. The
   * call doesn't wait until they have it.
   */
  public static WriteOption now() {
    return new WriteOption(call -> call.header("Change-Now", true));
  }

  /** Sends the fencing token of a lock that is held elsewhere. A transaction takes several. */
  public static WriteOption token(long token) {
    return new WriteOption(call -> { }, token);
  }

  /** Sets the identity of the write, for example to repeat one whose outcome is unknown. */
  public static WriteOption request(Request request) {
    Objects.requireNonNull(request, "request");
    return new WriteOption(call -> call.as(request));
  }

  void applyTo(Call call) {
    setting.accept(call);
  }

  Stream<Long> tokens() {
    return tokens.stream();
  }
}
