package io.quorate.client;

import java.util.concurrent.ThreadLocalRandom;

/** The growing pauses between the attempts of one operation. */
final class Backoff {
  static final double SHORTEST_PAUSE = 0.05;
  private static final double LONGEST_PAUSE = 2;
  // How long a loop that has just begun takes a rejection for that of a starting API server.
  private static final double START_LIMIT = 12;

  private double last = SHORTEST_PAUSE;
  private double rejectedAt = Time.FOREVER;

  /** Returns whether the failure may still be that of an API server that is starting. */
  boolean isStarting(QuorateException failure) {
    if (!failure.is("rejected")) {
      return false;
    }
    rejectedAt = Math.min(rejectedAt, Time.now());
    return Time.now() - rejectedAt < START_LIMIT;
  }

  /** Returns the pause after a failure, and logs the failure once it has lasted. */
  double after(QuorateException failure) {
    last = Math.min(2 * last, LONGEST_PAUSE);
    if (last > 1 && !failure.is("too-many")) {
      Log.warn("trying again: " + failure.getMessage());
    }
    return last * ThreadLocalRandom.current().nextDouble(0.5, 1);
  }
}
