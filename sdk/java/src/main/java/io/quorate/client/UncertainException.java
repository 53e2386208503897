package io.quorate.client;

/** No result has arrived, so the operation may have been done. */
public final class UncertainException extends QuorateException {
  private static final long serialVersionUID = 1;

  /** Creates the exception without a cause. */
  public UncertainException(String message) {
    this(message, null);
  }

  /** Creates the exception with a cause, which may be null. */
  public UncertainException(String message, Throwable cause) {
    super("uncertain", message, cause);
  }
}
