package io.quorate.client;

import java.time.Duration;
import java.time.Instant;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import net.javacrumbs.shedlock.core.AbstractSimpleLock;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * Keeps the locks of ShedLock in Kubernetes Leases. Only this class needs ShedLock.
 *
 * <p>A lock stays taken for {@code lockAtLeastFor}, even if its pod dies. It is released after
 * {@code lockAtMostFor}, even if its job goes on. If an outage ends the lock before that time, the
 * job's thread is interrupted, because another replica could then start the job.
 */
public final class QuorateLockProvider implements ExtensibleLockProvider {
  // In seconds.
  private static final long SHORTEST_TTL = 5;
  private static final long USUAL_TTL = 15;
  private static final long LONGEST_TTL = 3600;

  private final QuorateClient client;
  private final String prefix;

  /**
   * Takes the locks of one scope, which stands for a lock table. Jobs of the same name exclude each
   * other only if they have the same scope and run in the same namespace. A job's lock is named
   * {@code SCOPE/JOB}.
   *
   * @param scope usually the name of the application
   * @throws IllegalArgumentException if the scope is blank
   */
  public QuorateLockProvider(QuorateClient client, String scope) {
    this(prefixOf(scope), client);
  }

  private QuorateLockProvider(String prefix, QuorateClient client) {
    this.client = Objects.requireNonNull(client);
    this.prefix = prefix;
  }

  /**
   * Takes locks without a scope, each under the name of its job. All services of a namespace then
   * share their locks, so that one skips its job while another runs a job of the same name. Prefer
   * {@link #QuorateLockProvider(QuorateClient, String)}.
   */
  public static QuorateLockProvider withoutScope(QuorateClient client) {
    return new QuorateLockProvider("", client);
  }

  private static String prefixOf(String scope) {
    if (scope.isBlank()) {
      throw new IllegalArgumentException(
          "the scope of a lock provider must not be blank: pass the name of the application");
    }
    // Otherwise the job c of the scope a/b would have the same lock as the job b/c of the scope a.
    return scope.replace("%", "%25").replace("/", "%2F") + "/";
  }

  @Override
  public Optional<SimpleLock> lock(LockConfiguration times) {
    DistributedLock lock =
        client.lock(prefix + times.getName()).ttl(ttl(times)).minHold(times.getLockAtLeastFor());
    try {
      return lock.tryAcquire().map(held -> new JobLock(held, times, false));
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return Optional.empty();
    }
  }

  /**
   * A long TTL carries a job through an outage. But the lock of a vanished pod lasts for twice the
   * TTL, and that time should end before {@code lockAtMostFor} does.
   */
  private static Duration ttl(LockConfiguration times) {
    long atMost = times.getLockAtMostFor().toSeconds();
    long ttl = Math.max(atMost / 10, Math.min(atMost / 3, USUAL_TTL));
    return Duration.ofSeconds(Math.min(Math.max(ttl, SHORTEST_TTL), LONGEST_TTL));
  }

  private static double secondsUntil(Instant time) {
    return Time.seconds(Duration.between(ClockProvider.now(), time));
  }

  /** A held lock with the times of one call. An extension replaces it by another. */
  private static final class JobLock extends AbstractSimpleLock {
    private final HeldLock held;
    private final boolean isExtension;
    private final AtomicBoolean isOver = new AtomicBoolean();
    private final Future<?> expiry;

    JobLock(HeldLock held, LockConfiguration times, boolean isExtension) {
      super(times);
      this.held = held;
      this.isExtension = isExtension;
      expiry = Threads.after(secondsUntil(times.getLockAtMostUntil()), this::expire);
    }

    private void expire() {
      if (!isOver.getAndSet(true) && held.isHeld()) {
        Log.error(
            "job %s has run for longer than lockAtMostFor, so its lock is released"
                .formatted(lockConfiguration.getName()));
        release();
      }
    }

    @Override
    protected void doUnlock() {
      isOver.set(true);
      expiry.cancel(false);
      // The minimum hold time of a claim is fixed, so that of an extension is waited for here.
      double rest = isExtension ? secondsUntil(lockConfiguration.getLockAtLeastUntil()) : 0;
      if (rest > 0) {
        held.detach();
        Threads.after(rest, this::release);
      } else {
        release();
      }
    }

    @Override
    protected Optional<SimpleLock> doExtend(LockConfiguration times) {
      if (!held.isHeld() || isOver.getAndSet(true)) {
        return Optional.empty();
      }
      expiry.cancel(false);
      return Optional.of(new JobLock(held, times, true));
    }

    private void release() {
      held.end().ifPresent(loss -> Log.warn(loss.getMessage()));
    }
  }
}
