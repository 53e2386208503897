package io.quorate.client;

import java.util.Objects;

/** A lock or message that this process holds, and that the client renews. */
public abstract sealed class Held permits HeldLock, Message {
  final Grant grant;
  private final long token;

  Held(Grant grant, long token) {
    this.grant = grant;
    this.token = token;
  }

  /** Returns the fencing token. A resource should reject lower ones than it has seen. */
  public long token() {
    return token;
  }

  /** Returns whether work may go on. That ends a fifth of the TTL before the grant expires. */
  public boolean isHeld() {
    return grant.isHeld();
  }

  /** Throws {@link LostException} unless work may go on. */
  public void check() {
    grant.check();
  }

  /**
   * Has another thread run the callback at a loss, or now if the loss has happened. Use it to
   * cancel a call that ignores interrupts, such as a JDBC statement.
   */
  public void onLost(Runnable callback) {
    grant.onLost(Objects.requireNonNull(callback));
  }
}
