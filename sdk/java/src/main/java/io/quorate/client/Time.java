package io.quorate.client;

import java.time.Duration;
import java.util.concurrent.TimeUnit;

/** Times in seconds, as the local API has them, on a clock that never jumps. */
final class Time {
  static final double FOREVER = Double.POSITIVE_INFINITY;
  private static final double NANOS = 1e9;
  private static final long START = System.nanoTime();

  private Time() {}

  static double now() {
    return (System.nanoTime() - START) / NANOS;
  }

  static double seconds(Duration duration) {
    return duration.getSeconds() + duration.getNano() / NANOS;
  }

  /** Converts an argument of the caller, which must not be negative. */
  static double seconds(String what, Duration duration) {
    if (duration.isNegative()) {
      throw new IllegalArgumentException(what + " must not be negative, but is " + duration);
    }
    return seconds(duration);
  }

  static long nanos(double seconds) {
    return (long) (seconds * NANOS);
  }

  static void sleep(double seconds) throws InterruptedException {
    Threads.checkInterrupt();
    TimeUnit.NANOSECONDS.sleep(nanos(seconds));
  }
}
