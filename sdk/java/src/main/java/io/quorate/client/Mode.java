package io.quorate.client;

import java.util.List;

/** How a lock is claimed: exclusively, shared, or as one of a semaphore's permits. */
record Mode(boolean isShared, int permits) {
  static final Mode EXCLUSIVE = new Mode(false, 0);
  static final Mode SHARED = new Mode(true, 0);

  Request addTo(Request claim) {
    if (permits > 0) {
      return claim.with("mode", "permits").with("of", permits);
    }
    return isShared ? claim.with("mode", "shared") : claim;
  }

  /** Returns whether a claim of this mode can never be granted beside these holders. */
  boolean isExcludedBy(List<Mode> holders) {
    boolean isFull = !isShared && holders.size() >= Math.max(permits, 1);
    return isFull || holders.stream().anyMatch(holder -> !holder.equals(this));
  }
}
