package io.quorate.client;

/** No result has arrived, so the operation may have been done. */
public final class UncertainException extends QuorateException {
  private static final long serialVersionUID = 1;

  UncertainException(String detail) {
    super("uncertain", detail);
  }
}
