package io.quorate.client;

import java.util.List;

/** A request for a lock, with its times in seconds. {@code quorum} is null for the own cluster. */
record Claim(
    String name, String quorum, Mode mode, double ttl, double minHold, boolean interrupts) {
  private static final double LONGEST_WAIT = 300;
  // A renewal does not reach the API server, and frequent ones notice a revoked lock early.
  private static final double LONGEST_PAUSE = 1;

  /** Waits for the lock, and runs {@code released} after its release. */
  HeldLock acquire(Sidecar sidecar, double wait, boolean isCampaign, Runnable released)
      throws InterruptedException {
    List<Mode> own = OwnLocks.modes(sidecar, request());
    if (wait < Time.FOREVER || own.isEmpty()) {
      return await(sidecar, wait, isCampaign, released);
    }
    if (mode.isExcludedBy(own)) {
      throw waitsForItself(null);
    }
    try {
      // A second shared claim waits only behind a writer, which waits for the first claim.
      return await(sidecar, mode.isShared() ? ttl : wait, isCampaign, released);
    } catch (BusyException e) {
      throw waitsForItself(e);
    }
  }

  private BusyException waitsForItself(Throwable cause) {
    return new BusyException(
        "lock %s: this thread holds it already, and would wait for itself: locks are not reentrant,"
                .formatted(name)
            + " so release it first",
        cause);
  }

  /** Waits for the lock, also across restarts of the sidecar. */
  private HeldLock await(Sidecar sidecar, double limit, boolean isCampaign, Runnable released)
      throws InterruptedException {
    double end = Time.now() + limit;
    Backoff backoff = new Backoff();
    while (true) {
      Threads.checkInterrupt();
      double wait = Math.min(Math.max(end - Time.now(), 0), LONGEST_WAIT);
      // A first answer that comes at once tells missing rights from a later outage.
      boolean isProbe = wait > 0 && !sidecar.hasServed(request());
      try {
        return attempt(sidecar, isProbe ? 0 : wait, released);
      } catch (QuorateException e) {
        Threads.checkInterrupt();
        boolean mayPass =
            e.isTransient() || e instanceof LostException || isCampaign && backoff.isStarting(e);
        boolean mayWaitOn =
            e instanceof BusyException && Time.now() < end || isProbe && e.is("other-permits");
        if (wait > 0 && mayPass) {
          Time.sleep(Math.min(backoff.after(e), end - Time.now()));
        } else if (!mayWaitOn) {
          throw e;
        }
      }
    }
  }

  private Request request() {
    Request request =
        quorum == null
            ? Request.of("POST", "locks", name)
            : Request.of("POST", "clusterquorums", quorum, "locks", name);
    request = mode.addTo(request.with("ttl", ttl));
    return minHold > 0 ? request.with("minHold", minHold) : request;
  }

  private HeldLock attempt(Sidecar sidecar, double wait, Runnable released)
      throws InterruptedException {
    Request request = request();
    double asked = Time.now();
    Answer granted = sidecar.call(request.waiting(wait));
    String lease = granted.text("lease");
    Grant.Terms terms =
        new Grant.Terms("lock " + name, ttl, LONGEST_PAUSE, request.below("PUT", lease));
    Grant grant = new Grant(sidecar, terms, asked, granted.seconds("validFor"));
    Request deletion = request.below("DELETE", lease).within(Grant.RELEASE_LIMIT);
    Release release = new Release(sidecar, deletion, terms);
    try {
      grant.confirm();
    } catch (QuorateException | InterruptedException e) {
      grant.giveBack(release);
      throw e;
    }
    if (interrupts) {
      OwnLocks.add(grant, sidecar, request, mode);
    }
    grant.start(interrupts ? Thread.currentThread() : null, Time.FOREVER);
    return new HeldLock(
        grant,
        granted,
        release,
        () -> {
          OwnLocks.remove(grant);
          released.run();
        });
  }
}
