package io.quorate.client;

/** A lock or message is no longer held, or is about to expire. */
public final class LostException extends QuorateException {
  private static final long serialVersionUID = 1;

  LostException(String detail) {
    super("gone", detail);
  }
}
