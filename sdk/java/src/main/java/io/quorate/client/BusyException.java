package io.quorate.client;

/** Others held the lock for the whole wait, or the thread would have waited for itself. */
public final class BusyException extends QuorateException {
  private static final long serialVersionUID = 1;

  BusyException(String detail) {
    super("lock-busy", detail);
  }
}
