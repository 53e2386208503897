package io.quorate.client;

import java.time.Duration;
import java.util.Objects;
import java.util.Optional;

/**
 * A lock, and the way in which it is claimed. The object is immutable: each option returns a new
 * one. Locks are not reentrant, and threads exclude each other as pods do.
 *
 * <pre>{@code
 * try (HeldLock lock = client.lock("nightly").acquire()) {
 *   writeReport(lock.token());
 * }
 * }</pre>
 *
 * <p>If the lock is about to be lost, the client interrupts the thread that has acquired it, and
 * {@link HeldLock#close} throws {@link LostException}.
 */
public final class DistributedLock {
  private static final double DEFAULT_TTL = 15;

  private final Sidecar sidecar;
  private final Lifetime lifetime;
  private final Claim claim;

  DistributedLock(Sidecar sidecar, Lifetime lifetime, String name) {
    this(sidecar, lifetime, new Claim(name, null, Mode.EXCLUSIVE, DEFAULT_TTL, 0, true));
  }

  private DistributedLock(Sidecar sidecar, Lifetime lifetime, Claim claim) {
    this.sidecar = sidecar;
    this.lifetime = lifetime;
    this.claim = claim;
  }

  /** Sets how long others wait after the holder has vanished. The default is 15 seconds. */
  public DistributedLock ttl(Duration ttl) {
    double seconds = Time.seconds("the TTL", ttl);
    return with(claim.quorum(), claim.mode(), seconds, claim.minHold(), claim.interrupts());
  }

  /** Holds the lock together with other shared holders. */
  public DistributedLock shared() {
    return with(Mode.SHARED);
  }

  /** Takes one permit of a semaphore that has this many. */
  public DistributedLock permits(int permits) {
    if (permits < 1) {
      throw new IllegalArgumentException("a semaphore needs at least 1 permit, not " + permits);
    }
    return with(new Mode(false, permits));
  }

  /**
   * Keeps an exclusive lock taken for this time after its grant, even if the work ends sooner or
   * the process dies. With {@link #tryAcquire}, a job on several replicas runs once in this time.
   */
  public DistributedLock minHold(Duration minHold) {
    double seconds = Time.seconds("the minimum hold time", minHold);
    return with(claim.quorum(), claim.mode(), claim.ttl(), seconds, claim.interrupts());
  }

  /** Takes the lock of all clusters of this ClusterQuorum, and not that of the pod's cluster. */
  public DistributedLock clusterQuorum(String name) {
    Objects.requireNonNull(name);
    return with(name, claim.mode(), claim.ttl(), claim.minHold(), claim.interrupts());
  }

  /**
   * Ties the lock to no thread, for work that goes on in another one. A loss then interrupts
   * nothing, so the work must use {@link Held#check} or {@link Held#onLost}.
   */
  public DistributedLock detached() {
    return with(claim.quorum(), claim.mode(), claim.ttl(), claim.minHold(), false);
  }

  private DistributedLock with(Mode mode) {
    if (!claim.mode().equals(Mode.EXCLUSIVE) && claim.mode().isShared() != mode.isShared()) {
      throw new IllegalArgumentException("lock " + claim.name() + ": choose shared or permits");
    }
    return with(claim.quorum(), mode, claim.ttl(), claim.minHold(), claim.interrupts());
  }

  private DistributedLock with(
      String quorum, Mode mode, double ttl, double minHold, boolean interrupts) {
    Claim changed = new Claim(claim.name(), quorum, mode, ttl, minHold, interrupts);
    return new DistributedLock(sidecar, lifetime, changed);
  }

  /**
   * Waits for the lock without a limit, even while the sidecar is away.
   *
   * @throws BusyException if the thread would wait for a lock that it holds itself
   */
  public HeldLock acquire() throws InterruptedException {
    return acquireWithin(Time.FOREVER);
  }

  /**
   * Waits for the lock for a limited time.
   *
   * @throws BusyException if others hold the lock for the whole wait
   */
  public HeldLock acquire(Duration wait) throws InterruptedException {
    return acquireWithin(Time.seconds("the wait", wait));
  }

  /** Takes the lock if it is free, and otherwise returns nothing. */
  public Optional<HeldLock> tryAcquire() throws InterruptedException {
    try {
      return Optional.of(acquireWithin(0));
    } catch (BusyException e) {
      return Optional.empty();
    }
  }

  private HeldLock acquireWithin(double wait) throws InterruptedException {
    Lifetime.Use use = lifetime.begin();
    HeldLock lock = null;
    try {
      lock = claim.acquire(sidecar, wait, false, use::end);
      return lock;
    } finally {
      if (lock == null || !claim.interrupts()) {
        use.end();
      }
    }
  }

  /**
   * Runs the work whenever this process is the leader, and campaigns again after a loss. Returns
   * when the work returns as the leader, or when the client is closed.
   *
   * @throws E if the work throws it as the leader
   * @throws InterruptedException after an interrupt that neither a loss nor the client has caused
   */
  public <E extends Exception> void lead(Work<HeldLock, E> work) throws E, InterruptedException {
    lifetime.<E>loop(() -> losesTerm(work));
  }

  private <E extends Exception> boolean losesTerm(Work<HeldLock, E> work)
      throws E, InterruptedException {
    HeldLock lock = claim.acquire(sidecar, Time.FOREVER, true, () -> {});
    try {
      work.run(lock);
      return isLost(lock);
    } catch (Exception e) {
      // Work that is interrupted by a loss may fail in any way.
      if (isLost(lock)) {
        return true;
      }
      throw e;
    } finally {
      lock.end();
    }
  }

  private static boolean isLost(HeldLock lock) {
    Optional<LostException> loss = lock.end();
    loss.ifPresent(e -> Log.warn(e.getMessage() + "; campaigning again"));
    return loss.isPresent();
  }
}
