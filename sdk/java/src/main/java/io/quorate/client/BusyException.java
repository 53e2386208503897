package io.quorate.client;

/** Others held the lock for the whole wait, or the thread would have waited for itself. */
public final class BusyException extends QuorateException {
  private static final long serialVersionUID = 1;

  /** Creates the exception without a cause. */
  public BusyException(String message) {
    this(message, null);
  }

  /** Creates the exception with a cause, which may be null. */
  public BusyException(String message, Throwable cause) {
    super("lock-busy", message, cause);
  }
}
