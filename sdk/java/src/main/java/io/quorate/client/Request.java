package io.quorate.client;

import com.google.gson.JsonObject;
import com.google.gson.JsonPrimitive;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.hc.core5.http.ClassicHttpRequest;
import org.apache.hc.core5.http.io.entity.ByteArrayEntity;
import org.apache.hc.core5.http.message.BasicClassicHttpRequest;

/** A request to the local API. {@code limit} is the time in seconds that its answer may take. */
record Request(
    String method, List<String> path, String query, JsonObject body, String key, double limit) {
  /** Longer than the sidecar waits for the API server, so that its explanation arrives. */
  static final double CALL_LIMIT = 15;

  static Request of(String method, String... path) {
    return new Request(method, List.of(path), "", new JsonObject(), null, CALL_LIMIT);
  }

  /** Returns a request without a body for a path below this one. */
  Request below(String otherMethod, String... more) {
    return of(otherMethod, Stream.concat(path.stream(), Stream.of(more)).toArray(String[]::new));
  }

  Request with(String field, String value) {
    return with(field, new JsonPrimitive(value));
  }

  Request with(String field, Number value) {
    return with(field, new JsonPrimitive(value));
  }

  Request with(String field, boolean value) {
    return with(field, new JsonPrimitive(value));
  }

  private Request with(String field, JsonPrimitive value) {
    JsonObject copy = body.deepCopy();
    copy.add(field, value);
    return new Request(method, path, query, copy, key, limit);
  }

  Request withQuery(String name, String value) {
    String longer = query + (query.isEmpty() ? "?" : "&") + name + "=" + encode(value);
    return new Request(method, path, longer, body, key, limit);
  }

  Request withKey(String idempotencyKey) {
    return new Request(method, path, query, body, idempotencyKey, limit);
  }

  Request within(double seconds) {
    return new Request(method, path, query, body, key, seconds);
  }

  /** Lets the sidecar wait so many seconds for a lock or a message. */
  Request waiting(double seconds) {
    return with("wait", seconds).within(seconds + CALL_LIMIT);
  }

  /** Names the lock, counter or queue of the request, and is empty for other requests. */
  List<String> subject() {
    return switch (path.get(0)) {
      case "locks", "counters", "queues" -> path.subList(0, 2);
      case "clusterquorums" -> path.subList(0, 4);
      default -> List.of();
    };
  }

  ClassicHttpRequest toHttp() {
    if (path.contains("")) {
      throw new QuorateException("invalid", "a name must not be empty");
    }
    String target = path.stream().map(Request::encode).collect(Collectors.joining("/"));
    ClassicHttpRequest http = new BasicClassicHttpRequest(method, null, "/v1/" + target + query);
    byte[] content = (body.size() == 0 ? "" : body.toString()).getBytes(StandardCharsets.UTF_8);
    http.setEntity(new ByteArrayEntity(content, null));
    http.setHeader("Host", "localhost");
    http.setHeader("Connection", "close");
    http.setHeader("Content-Type", "application/json");
    http.setHeader("Content-Length", content.length);
    if (key != null) {
      if (!key.matches("[ -~]+")) {
        throw new QuorateException("invalid", "a key must be printable ASCII text");
      }
      http.setHeader("Idempotency-Key", key);
    }
    return http;
  }

  private static String encode(String text) {
    return URLEncoder.encode(text, StandardCharsets.UTF_8).replace("+", "%20");
  }
}
