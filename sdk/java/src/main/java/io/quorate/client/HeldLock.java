package io.quorate.client;

import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;

/** A held lock. Closing it releases the lock. */
public final class HeldLock extends Held implements AutoCloseable {
  private final List<Integer> slots;
  private final Runnable release;
  private final Runnable untie;
  private final AtomicBoolean isClosed = new AtomicBoolean();

  HeldLock(Grant grant, Answer granted, Runnable release, Runnable untie) {
    super(grant, granted.integer("token"));
    this.slots = granted.integers("slots");
    this.release = release;
    this.untie = untie;
  }

  /** Returns the number of the held permit for a semaphore, and otherwise nothing. */
  public List<Integer> slots() {
    return slots;
  }

  /**
   * Releases the lock, and clears the interrupt that its loss has caused. Further calls do nothing.
   * If the sidecar cannot be reached, the release is repeated in the background.
   *
   * @throws LostException if the lock has ended before this call
   */
  @Override
  public void close() {
    Optional<LostException> loss = end();
    if (loss.isPresent()) {
      throw loss.get();
    }
  }

  /** Releases the lock, and returns the loss if there was one. */
  Optional<LostException> end() {
    if (isClosed.getAndSet(true)) {
      return Optional.empty();
    }
    Optional<LostException> loss = grant.finish();
    grant.giveBack(release);
    untie.run();
    return loss;
  }

  /** Keeps the lock, but lets the thread that has acquired it go on to other work. */
  void detach() {
    grant.detach();
    untie.run();
  }
}
