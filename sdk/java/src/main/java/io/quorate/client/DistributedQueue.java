package io.quorate.client;

import java.time.Duration;
import java.util.Base64;
import java.util.Objects;

/** A DistributedQueue. The object is immutable: each option returns a new one. */
public final class DistributedQueue {
  private static final double RECEIVE_WAIT = 60;

  private final Sidecar sidecar;
  private final Lifetime lifetime;
  private final String name;
  private final Request sending;

  DistributedQueue(Sidecar sidecar, Lifetime lifetime, String name) {
    this(sidecar, lifetime, name, Request.of("POST", "queues", name, "messages"));
  }

  private DistributedQueue(Sidecar sidecar, Lifetime lifetime, String name, Request sending) {
    this.sidecar = sidecar;
    this.lifetime = lifetime;
    this.name = name;
    this.sending = sending;
  }

  /** Returns the queue for sending one message, which is in the queue only once by this name. */
  public DistributedQueue once(String messageName) {
    return new DistributedQueue(sidecar, lifetime, name, sending.with("name", messageName));
  }

  /** Returns the same queue, whose sends are not delivered until the delay has passed. */
  public DistributedQueue after(Duration delay) {
    double seconds = Math.max(Time.seconds(delay), 0);
    return new DistributedQueue(sidecar, lifetime, name, sending.with("delay", seconds));
  }

  /** Sends a text. */
  public Sent send(String payload) {
    return submit(sending.with("payload", payload));
  }

  /** Sends bytes. */
  public Sent send(byte[] payload) {
    return submit(sending.with("binaryPayload", Base64.getEncoder().encodeToString(payload)));
  }

  private Sent submit(Request request) {
    Answer sent = sidecar.retry(request.body().has("name"), () -> sidecar.call(request));
    return new Sent(sent.text("id"), sent.flag("duplicate"));
  }

  /**
   * Handles one message after the other, until the client is closed or the thread is interrupted.
   *
   * <p>A message is acknowledged when the handler returns. If the handler throws, that is logged,
   * and the message comes again after a growing delay, or after that of a {@link RetryException}.
   * The handler is interrupted before another worker can get its message. A handler that ends with
   * an interrupt has not finished, so its message is given back.
   */
  public void work(Work<Message, ?> handler) throws InterruptedException {
    workWithin(Time.FOREVER, handler);
  }

  /** Works like {@link #work(Work)}, but interrupts a handler after the timeout, as a failure. */
  public void work(Duration timeout, Work<Message, ?> handler) throws InterruptedException {
    if (timeout.isNegative() || timeout.isZero()) {
      throw new IllegalArgumentException("queue " + name + ": the timeout must be above 0");
    }
    workWithin(Time.seconds(timeout), handler);
  }

  private void workWithin(double timeout, Work<Message, ?> handler) throws InterruptedException {
    Objects.requireNonNull(handler);
    lifetime.loop(
        () -> {
          handleNext(timeout, handler);
          return true;
        });
  }

  /** Receives once, after as many attempts as an outage takes. */
  private void handleNext(double timeout, Work<Message, ?> handler) throws InterruptedException {
    Request receive = Request.of("POST", "queues", name, "receive");
    Backoff backoff = new Backoff();
    while (true) {
      Threads.checkInterrupt();
      try {
        // A first answer that comes at once tells missing rights from a later outage.
        double wait = sidecar.hasServed(receive) ? RECEIVE_WAIT : 0;
        double asked = Time.now();
        for (Answer fields : sidecar.call(receive.waiting(wait)).objects("messages")) {
          new Delivery(sidecar, name, fields, asked).handle(handler, timeout, lifetime);
        }
        return;
      } catch (QuorateException e) {
        if (!(e.isTransient() || e instanceof LostException || backoff.isStarting(e))) {
          throw e;
        }
        Time.sleep(backoff.after(e));
      }
    }
  }
}
