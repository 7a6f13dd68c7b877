package io.fencekv;

import java.nio.ByteBuffer;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.StringJoiner;
import java.util.function.LongSupplier;
import java.util.stream.Stream;

/** A call of the HTTP API. Parameters and headers that are null or empty are left out. */
final class Call {
  private final String method;
  private final String route;
  private final String scope;
  private final Map<String, String> query = new LinkedHashMap<>();
  private final Map<String, String> headers = new LinkedHashMap<>();
  private String path;
  private Map<String, ?> fields;
  private byte[] value = new byte[0];
  private Request request;
  private LongSupplier restOfWait;
  private boolean conditional;

  /** The store records a write under its scope. That also completes a route that ends in "/". */
  Call(String method, String route, String scope) {
    this.method = method;
    this.route = route;
    this.scope = Objects.requireNonNull(scope, "key");
    this.path = "/v1/" + route + (route.endsWith("/") ? Text.escape(scope) : "");
  }

  static Call status() {
    return new Call("GET", "status", "");
  }

  static Call seal(String scope, Request request) {
    return new Call("POST", "seal/", scope).as(request);
  }

  /** Each renewal is a new request, because a replayed response would name the old expiry. */
  static Call renewal(Json grant) {
    return ofLease("renew/", grant);
  }

  static Call release(Json grant) {
    Call call = ofLease("release/", grant);
    return call.as(call.request().brief());
  }

  // These need no base, because a lease ends only once.
  private static Call ofLease(String route, Json grant) {
    return new Call("POST", route, grant.text("resource"))
        .json(Map.of("leaseId", grant.text("leaseId"))).as(Request.random(Request.NO_BASE, ""));
  }

  Call segment(String name) {
    path += "/" + Text.escape(name);
    return this;
  }

  Call query(String name, Object parameter) {
    query.put(name, Text.escape(Objects.toString(parameter, "")));
    query.remove(name, "");
    return this;
  }

  /** Sets a parameter once for each item. */
  Call repeated(String name, List<String> items) {
    query.put(name, String.join("&" + name + "=", items.stream().map(Text::escape).toList()));
    query.remove(name, "");
    return this;
  }

  /** Asks for a 304 instead of the response with this ETag. */
  Call unlessMatches(String etag) {
    conditional = !etag.isEmpty();
    return header("If-None-Match", etag);
  }

  Call header(String name, Object header) {
    String text = Objects.toString(header, "");
    if (text.chars().anyMatch(Character::isISOControl)) {
      throw new IllegalArgumentException(name + " has a control character. Use one line");
    }
    headers.put(name, text);
    headers.remove(name, "");
    return this;
  }

  Call condition(String tag) {
    if (!headers.getOrDefault("If-Match", tag).equals(tag)) {
      throw new IllegalArgumentException("a write can't be at two different revisions");
    }
    return header("If-Match", tag);
  }

  Call contentType(String type) {
    if (!"PUT".equals(method)) {
      throw new IllegalArgumentException("only the value of a put has a content type");
    }
    return header("Content-Type", type);
  }

  Call json(Map<String, ?> body) {
    fields = body;
    return header("Content-Type", "application/json");
  }

  Call value(byte[] body) {
    value = body.clone(); // all tries must be equal
    return this;
  }

  Call as(Request identity) {
    request = identity;
    return this;
  }

  /** Makes an acquire wait, unless rest is null. */
  Call waiting(LongSupplier rest) {
    restOfWait = rest;
    // Proxies take a long silence for a failure. A key must not appear for a waiter that has died.
    String confirm = fields.containsKey("key") ? ", confirm-grant" : "";
    return header("Prefer", rest == null ? null : "respond-async, wait=5" + confirm);
  }

  boolean isStatus() {
    return "status".equals(route);
  }

  boolean isUnchanged(Head response) {
    return conditional && response.status() == 304;
  }

  boolean isWrite() {
    return !"GET".equals(method);
  }

  boolean takesLock() {
    return "acquire/".equals(route);
  }

  boolean isStale() {
    return query.containsKey("consistency");
  }

  boolean returnsJson() {
    return isWrite() || !"kv/".equals(route);
  }

  boolean waits() {
    return restOfWait != null;
  }

  long waitMillis() {
    return waits() ? Math.max(restOfWait.getAsLong(), 1) : 0;
  }

  String scope() {
    return scope;
  }

  Request request() {
    return request;
  }

  byte[] encode(Endpoint endpoint, String secret) {
    var target = new StringJoiner("&", path + "?", "").setEmptyValue(path);
    query.forEach((name, text) -> target.add(name + "=" + text));
    var lines = new LinkedHashMap<>(headers);
    if (request != null) {
      // A node unquotes an ID. It is no Idempotency-Key, because proxies resend such requests.
      // Without quotes, a node ignores an ID that looks like a tracer's.
      boolean quoted = Stream.of("\"", "|", "00-").anyMatch(request.id()::startsWith);
      String id = quoted ? Json.quote(request.id()) : request.id();
      if ("seal/".equals(route)) {
        target.add("id=" + Text.escape(id));
      } else {
        lines.put("Request-Id", id);
      }
      request.base().ifPresent(base -> lines.put("Request-Base", Long.toString(base)));
      lines.put("Fence-Store", request.storeId());
    }
    byte[] body = encodeBody();
    lines.put("Host", endpoint.authority());
    lines.put("Authorization", secret.isEmpty() ? "" : "Bearer " + secret);
    lines.put("Content-Length", isWrite() ? Integer.toString(body.length) : "");
    lines.values().removeIf(String::isEmpty);
    var head = new StringJoiner("\r\n", "", "\r\n\r\n").add(method + " " + target + " HTTP/1.1");
    lines.forEach((name, text) -> head.add(name + ": " + text));
    byte[] start = Text.utf8(head.toString());
    return ByteBuffer.allocate(start.length + body.length).put(start).put(body).array();
  }

  private byte[] encodeBody() {
    if (fields == null) {
      return value;
    }
    var all = new LinkedHashMap<String, Object>(fields);
    if (waits()) {
      all.put("waitMs", waitMillis());
    }
    return Text.utf8(Json.write(all));
  }
}
