package io.quorate.client;

/** The operation is not possible now, and nothing was changed. */
public final class UnavailableException extends QuorateException {
  private static final long serialVersionUID = 1;

  /** Creates the exception without a cause. */
  public UnavailableException(String message) {
    this(message, null);
  }

  /** Creates the exception with a cause, which may be null. */
  public UnavailableException(String message, Throwable cause) {
    super("unavailable", message, cause);
  }

  UnavailableException(String kind, String message, Throwable cause) {
    super(kind, message, cause);
  }
}
