package io.quorate.client;

/** A lock or message is no longer held, or is about to expire. */
public final class LostException extends QuorateException {
  private static final long serialVersionUID = 1;

  /** Creates the exception without a cause. */
  public LostException(String message) {
    this(message, null);
  }

  /** Creates the exception with a cause, which may be null. */
  public LostException(String message, Throwable cause) {
    super("gone", message, cause);
  }
}
