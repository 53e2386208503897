package io.quorate.client;

import java.io.IOException;
import java.io.InputStream;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.hc.core5.http.ClassicHttpResponse;

/** One stream of a config's events, by which the sidecar knows a subscriber. */
final class Events {
  // Three of the sidecar's heartbeats.
  private static final double LONGEST_SILENCE = 45;
  private static final int LONGEST_LINE = 256;

  final String id = UUID.randomUUID().toString().replace("-", "");
  private final CompletableFuture<Connection> begun = new CompletableFuture<>();
  private final AtomicBoolean hasChange = new AtomicBoolean();
  private final Runnable wake;
  private volatile QuorateException end;

  private Events(Runnable wake) {
    this.wake = wake;
  }

  /** Returns when the stream has begun or failed. It runs {@code wake} at a change and its end. */
  static Events open(Sidecar sidecar, String config, Runnable wake) {
    Events events = new Events(wake);
    Request request =
        Request.of("GET", "events").withQuery("config", config).withQuery("subscriber", events.id);
    Threads.start(() -> events.follow(sidecar, request));
    events.begun.join();
    return events;
  }

  private void follow(Sidecar sidecar, Request request) {
    QuorateException cause = new UnavailableException("the sidecar has ended its events");
    try {
      sidecar.send(request, this::read);
    } catch (QuorateException e) {
      cause = e;
    } finally {
      end = cause;
      begun.complete(null);
      wake.run();
    }
  }

  /** Each stream begins with an event for the config, so no change is missed. */
  private Void read(ClassicHttpResponse response, Connection connection) throws IOException {
    begun.complete(connection);
    connection.limit(LONGEST_SILENCE);
    InputStream content = response.getEntity().getContent();
    StringBuilder line = new StringBuilder();
    for (int next = content.read(); next >= 0; next = content.read()) {
      if (next == '\n') {
        connection.limit(LONGEST_SILENCE);
        if ("event: config".contentEquals(line) && !hasChange.getAndSet(true)) {
          wake.run();
        }
        line.setLength(0);
      } else if (line.length() < LONGEST_LINE) {
        line.append((char) next);
      }
    }
    return null;
  }

  /** Returns whether the files have changed since the last call. */
  boolean takeChange() {
    return hasChange.getAndSet(false);
  }

  /** Returns why the stream has ended, or nothing while it is open. */
  Optional<QuorateException> end() {
    return Optional.ofNullable(end);
  }

  void close() {
    Connection connection = begun.join();
    if (connection != null) {
      connection.close();
    }
  }
}
