package io.quorate.client;

import java.time.Duration;

/** Thrown by a handler to get its message again after a delay, as the next attempt. */
public final class RetryException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private final Duration delay;

  /** Asks for the message again after this delay. */
  public RetryException(Duration delay) {
    this(delay, null);
  }

  /** Asks for the message again after this delay, and names the cause for the log. */
  public RetryException(Duration delay, Throwable cause) {
    super("retry after " + delay, cause);
    this.delay = delay.isNegative() ? Duration.ZERO : delay;
  }

  /** Returns how long the message is not delivered. */
  public Duration delay() {
    return delay;
  }
}
