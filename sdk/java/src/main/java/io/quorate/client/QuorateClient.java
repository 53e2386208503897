package io.quorate.client;

import java.util.Objects;
import java.util.Optional;

/**
 * The pod's sidecar. Threads should share one client, and creating it needs no connection.
 *
 * <p>Failures are {@link QuorateException}s. Single operations are retried for 30 seconds, while
 * leaders, workers and watches wait out an outage of any length.
 */
public final class QuorateClient implements AutoCloseable {
  private final Sidecar sidecar;
  private final Lifetime lifetime = new Lifetime();

  /** Uses the sidecar at {@code QUORATE_URL}, or else at the socket of an injected sidecar. */
  public QuorateClient() {
    this(
        Optional.ofNullable(System.getenv("QUORATE_URL"))
            .filter(url -> !url.isEmpty())
            .orElse(Sidecar.DEFAULT_ADDRESS));
  }

  /**
   * Uses the sidecar at an address such as {@code unix:/run/api.sock} or {@code 127.0.0.1:8082}.
   */
  public QuorateClient(String address) {
    sidecar = new Sidecar(address);
  }

  /** Returns the lock of this name, which also serves for leader election and as a semaphore. */
  public DistributedLock lock(String name) {
    return new DistributedLock(sidecar, lifetime, Objects.requireNonNull(name));
  }

  /** Returns the DistributedCounter of this name. */
  public DistributedCounter counter(String name) {
    return new DistributedCounter(sidecar, Objects.requireNonNull(name), null);
  }

  /** Returns the DistributedQueue of this name. */
  public DistributedQueue queue(String name) {
    return new DistributedQueue(sidecar, lifetime, name);
  }

  /** Returns all files of the revision that the pod has now. */
  public Config config(String name) {
    return sidecar.retry(true, () -> Config.read(sidecar, name, null));
  }

  /**
   * Calls the callback with the current revision, and then from another thread after each change.
   * The pod counts as having a revision when the callback returns. If the callback throws, the pod
   * rejects the revision, and the callback gets the previous one again.
   *
   * @throws E if the callback throws it for the first revision
   */
  public <E extends Exception> ConfigWatch watch(String name, Work<Config, E> callback)
      throws E, InterruptedException {
    return ConfigWatch.start(sidecar, lifetime, config(name), callback);
  }

  /**
   * Ends all leaders, workers and watches, and interrupts the other threads that hold or wait for a
   * lock. Waits up to 10 seconds for them to give back what they hold, so that another pod can take
   * over at once. Nothing is released while its work goes on.
   */
  @Override
  public void close() {
    lifetime.close();
  }
}
