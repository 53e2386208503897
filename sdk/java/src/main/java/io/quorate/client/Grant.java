package io.quorate.client;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/**
 * What locks and messages have in common: a promise that is renewed until it ends. A loss
 * interrupts the thread that works under it.
 */
final class Grant {
  /** How long the caller waits for a release. */
  static final double RELEASE_LIMIT = 5;

  // The share of the TTL that work has for stopping.
  private static final double GRACE = 0.2;
  private static final String LATE = "it was not renewed in time";
  private static final String OVERTIME = "its work has taken longer than the timeout";
  // The grants that have interrupted a thread, and whose work has not ended yet.
  private static final Map<Grant, Thread> INTERRUPTED = new ConcurrentHashMap<>();

  private final Sidecar sidecar;
  private final Terms terms;
  private final CountDownLatch ended = new CountDownLatch(1);
  private final List<Runnable> callbacks = new ArrayList<>();
  private volatile double deadline;
  private volatile double timeLimit = Time.FOREVER;
  private volatile boolean isCutOff;
  // Why the last renewal has failed, or null if it has succeeded.
  private volatile QuorateException failure;
  private String reason;
  private boolean isLost;
  private Thread worker;
  private boolean ownsInterrupt;
  private boolean hasWorkEnded;

  /** How a grant is named and renewed. */
  record Terms(String what, double ttl, double longestPause, Request renewal) {
    /** Logs a failed release, unless it shows that the grant has ended already. */
    void leaveToExpire(QuorateException failure) {
      boolean hasEnded = failure.is("gone") || failure.is("unknown") && !failure.isTransient();
      if (!hasEnded) {
        Log.warn(what + " is left to expire: " + failure.getMessage());
      }
    }
  }

  /** Counts the promise from the time of the request, since the response may have been delayed. */
  Grant(Sidecar sidecar, Terms terms, double asked, double validFor) {
    this.sidecar = sidecar;
    this.terms = terms;
    promise(asked + validFor);
  }

  private void promise(double validUntil) {
    deadline = validUntil - terms.ttl() * GRACE;
  }

  private double left() {
    return Math.min(deadline, timeLimit) - Time.now();
  }

  /** Renews until there is time to work, because a long wait uses up the first promise. */
  void confirm() throws InterruptedException {
    double end = Time.now() + terms.ttl();
    for (double pause = 0; left() < terms.ttl() * GRACE; pause = Backoff.SHORTEST_PAUSE) {
      if (Time.now() > end) {
        throw new LostException(terms.what() + " is renewed too slowly to begin work");
      }
      Time.sleep(pause);
      renew(Request.CALL_LIMIT);
    }
    Threads.checkInterrupt();
  }

  private void renew(double limit) {
    double asked = Time.now();
    try {
      promise(asked + sidecar.call(terms.renewal().within(limit)).seconds("validFor"));
    } catch (QuorateException e) {
      throw e.is("unknown") && !e.isTransient() ? new LostException(e.getMessage(), e) : e;
    }
  }

  /** Begins the renewals. A loss interrupts the thread, unless that is null. */
  synchronized void start(Thread thread, double timeout) {
    worker = thread;
    timeLimit = Time.now() + timeout;
    Threads.start(this::keep);
  }

  private void keep() {
    String cause = LATE;
    try {
      while (!ended.await(Time.nanos(pause()), TimeUnit.NANOSECONDS) && isHeld()) {
        try {
          renew(Math.min(left(), Request.CALL_LIMIT));
          isCutOff = false;
          failure = null;
        } catch (UnavailableException | UncertainException e) {
          isCutOff = true;
          failure = e;
        }
      }
    } catch (QuorateException e) {
      failure = e;
      cause = e.getMessage();
    } catch (InterruptedException e) {
      cause = Objects.toString(e.getMessage(), LATE);
    } finally {
      lose(cause);
    }
  }

  private double pause() {
    double third = Math.max((deadline - Time.now()) / 3, Backoff.SHORTEST_PAUSE);
    return Math.min(Math.min(third, terms.longestPause()), left());
  }

  /** Asks the clock, since the renewing thread may not have run after a suspension. */
  synchronized boolean isHeld() {
    if (left() <= 0) {
      lose(Time.now() >= timeLimit ? OVERTIME : LATE);
    }
    return reason == null;
  }

  synchronized void check() {
    if (!isHeld()) {
      throw loss();
    }
  }

  private LostException loss() {
    return new LostException(terms.what() + " is not held: " + reason, isLost ? failure : null);
  }

  synchronized void onLost(Runnable callback) {
    if (isHeld()) {
      callbacks.add(callback);
    } else if (isLost) {
      Threads.start(callback);
    }
  }

  private synchronized void lose(String cause) {
    if (reason != null) {
      return;
    }
    reason = cause;
    isLost = true;
    ended.countDown();
    if (worker != null) {
      ownsInterrupt = !worker.isInterrupted() || INTERRUPTED.containsValue(worker);
      INTERRUPTED.put(this, worker);
      worker.interrupt();
    }
    // A thread for each, so that one which blocks or fails delays no other.
    callbacks.forEach(Threads::start);
    Threads.after(Math.min(deadline - Time.now(), 0) + terms.ttl() * GRACE, this::reportWork);
  }

  /** Reports work that still runs when its time for stopping is over. */
  private synchronized void reportWork() {
    if (!hasWorkEnded) {
      Log.error(loss().getMessage() + ", but its work has not stopped, and another may do it too");
    }
  }

  /** Whether an outage has kept the last renewal from succeeding. */
  boolean isCutOff() {
    return isCutOff;
  }

  synchronized boolean isOvertime() {
    return OVERTIME.equals(reason);
  }

  /**
   * Ends the tie to the working thread, and clears the interrupt that a loss has caused. That
   * interrupt would otherwise hit whatever the thread does next.
   */
  synchronized void detach() {
    worker = null;
    hasWorkEnded = true;
    Thread thread = INTERRUPTED.remove(this);
    if (thread == Thread.currentThread() && ownsInterrupt) {
      Thread.interrupted();
      // The work of an enclosing block that is lost too must still stop.
      if (INTERRUPTED.containsValue(thread)) {
        thread.interrupt();
      }
    }
  }

  /** Ends the renewals, and returns the loss if there was one. */
  synchronized Optional<LostException> finish() {
    if (isHeld()) {
      reason = "it was released";
      ended.countDown();
    }
    detach();
    return isLost ? Optional.of(loss()) : Optional.empty();
  }

  /** Runs the request that gives the grant back. If that fails, the grant expires. */
  void giveBack(Runnable release) {
    Threads.uninterrupted(
        () -> {
          try {
            release.run();
          } catch (QuorateException e) {
            terms.leaveToExpire(e);
          }
        });
  }
}
