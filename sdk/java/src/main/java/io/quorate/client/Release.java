package io.quorate.client;

/**
 * The release of a lock. A sidecar that is restarting does not get it, and the lock would then stay
 * taken for twice its TTL. So a release that has failed is repeated in the background, where
 * neither the caller nor the end of the program waits for it.
 */
record Release(Sidecar sidecar, Request request, Grant.Terms terms) implements Runnable {
  // An outage can keep even a lock with a short TTL from expiring.
  private static final double SHORTEST_REPETITION = 60;

  /** Returns after the first attempt. */
  @Override
  public void run() {
    try {
      sidecar.call(request);
    } catch (QuorateException e) {
      if (!e.isTransient()) {
        throw e;
      }
      Log.warn(terms.what() + " is not released yet: " + e.getMessage());
      Threads.start(this::repeat);
    }
  }

  private void repeat() {
    double limit = Math.max(2 * terms.ttl(), SHORTEST_REPETITION);
    try {
      Sidecar.repeat(true, limit, () -> sidecar.call(request));
    } catch (QuorateException e) {
      terms.leaveToExpire(e);
    }
  }
}
