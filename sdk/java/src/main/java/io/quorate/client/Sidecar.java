package io.quorate.client;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.ClosedByInterruptException;
import java.util.concurrent.Semaphore;
import java.util.function.Supplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.hc.core5.http.ClassicHttpRequest;
import org.apache.hc.core5.http.ClassicHttpResponse;
import org.apache.hc.core5.http.Header;
import org.apache.hc.core5.http.HttpStatus;

/** Sends requests to the local API, and turns its problems into exceptions. */
final class Sidecar {
  static final String DEFAULT_ADDRESS = "unix:/etc/quorate/.api.sock";
  private static final double RETRY_LIMIT = 30;
  private static final int LARGEST_BODY = 16 << 20;
  // The sidecar limits its connections, and renewals must always find one.
  private static final int MOST_OPERATIONS = 32;

  private final String name;
  private final SocketAddress address;
  private final Semaphore operations = new Semaphore(MOST_OPERATIONS, true);
  private final Served served = new Served();

  /** Reads a successful response. */
  interface Reader<T> {
    T read(ClassicHttpResponse response, Connection connection) throws IOException;
  }

  Sidecar(String name) {
    this.name = name;
    address = parse(name);
  }

  private static SocketAddress parse(String name) {
    if (name.startsWith("unix:/")) {
      return UnixDomainSocketAddress.of(name.substring("unix:".length()));
    }
    Matcher url = Pattern.compile("(?:http://)?([^/@]+):(\\d{1,5})/?").matcher(name);
    if (!url.matches()) {
      throw new IllegalArgumentException(
          "\"%s\" is not the address of a sidecar: write %s or http://127.0.0.1:8082"
              .formatted(name, DEFAULT_ADDRESS));
    }
    return InetSocketAddress.createUnresolved(url.group(1), Integer.parseInt(url.group(2)));
  }

  SocketAddress address() {
    return address;
  }

  boolean hasServed(Request request) {
    return served.has(request);
  }

  /** Sends a request once. */
  Answer call(Request request) {
    return send(request, (response, connection) -> Answer.parse(body(response)));
  }

  /** Sends a request once, and passes its successful response to the reader. */
  <T> T send(Request request, Reader<T> reader) {
    ClassicHttpRequest http = request.toHttp();
    Connection connection = connect(request.limit());
    try (connection) {
      ClassicHttpResponse response = connection.exchange(http);
      boolean isSuccess = response.getCode() < HttpStatus.SC_REDIRECTION;
      if (isSuccess || response.getCode() == HttpStatus.SC_CONFLICT) {
        served.add(request);
      }
      if (!isSuccess) {
        throw served.excuse(request, problem(response));
      }
      return reader.read(response, connection);
    } catch (IOException e) {
      throw new UncertainException(
          "the sidecar at " + name + " gave no answer (" + connection.explain(e) + ")", e);
    }
  }

  private Connection connect(double limit) {
    Connection connection = null;
    try {
      connection = new Connection(address);
      connection.limit(limit);
      connection.connect();
      return connection;
    } catch (IOException e) {
      if (connection != null) {
        connection.close();
      }
      if (e instanceof ClosedByInterruptException) {
        throw interrupted(e);
      }
      throw new UnavailableException(
          ("the sidecar at %s cannot be reached (%s): check that the pod was created with the"
                  + " annotation quorate.io/api=unix, or that"
                  + " QUORATE_URL is right; without a cluster, use kubectl quorate dev")
              .formatted(name, e),
          e);
    }
  }

  /**
   * Repeats an operation while that cannot make it happen twice. An interrupt ends the attempts,
   * and leaves the thread's interrupt status set.
   */
  <T> T retry(boolean isIdempotent, Supplier<T> attempt) {
    try {
      operations.acquire();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw interrupted(e);
    }
    try {
      return repeat(isIdempotent, RETRY_LIMIT, attempt);
    } finally {
      operations.release();
    }
  }

  /** Repeats like {@link #retry}, for so many seconds, and without a place among the operations. */
  static <T> T repeat(boolean isIdempotent, double limit, Supplier<T> attempt) {
    double end = Time.now() + limit;
    Backoff backoff = new Backoff();
    QuorateException failure = null;
    do {
      try {
        return attempt.get();
      } catch (QuorateException e) {
        if (!e.isTransient()) {
          throw e;
        }
        // A later refusal does not undo an attempt that may have succeeded.
        failure = failure instanceof UncertainException ? failure : e;
        if (failure instanceof UncertainException && !isIdempotent) {
          break;
        }
        try {
          Time.sleep(backoff.after(e));
        } catch (InterruptedException interrupt) {
          Thread.currentThread().interrupt();
          break;
        }
      }
    } while (Time.now() < end);
    throw failure;
  }

  private static UnavailableException interrupted(Exception cause) {
    return new UnavailableException(
        "the thread was interrupted before its request was sent", cause);
  }

  static byte[] body(ClassicHttpResponse response) throws IOException {
    if (response.getEntity() == null) {
      return new byte[0];
    }
    byte[] body = response.getEntity().getContent().readNBytes(LARGEST_BODY + 1);
    if (body.length > LARGEST_BODY) {
      throw new IOException("the response has more than " + LARGEST_BODY + " bytes");
    }
    return body;
  }

  static String header(ClassicHttpResponse response, String name) {
    Header header = response.getFirstHeader(name);
    return header == null ? "" : header.getValue();
  }

  private QuorateException problem(ClassicHttpResponse response) throws IOException {
    if (!header(response, "Content-Type").equals("application/problem+json")) {
      return new QuorateException(
          "", name + " responds with " + response.getCode() + ": is it the local API?");
    }
    Answer problem = Answer.parse(body(response));
    String type = problem.text("type");
    return QuorateException.of(type.substring(type.lastIndexOf(':') + 1), problem.text("detail"));
  }
}
