package io.quorate.client;

/** The operation is not possible now, and nothing was changed. */
public final class UnavailableException extends QuorateException {
  private static final long serialVersionUID = 1;

  UnavailableException(String detail) {
    this("unavailable", detail);
  }

  UnavailableException(String kind, String detail) {
    super(kind, detail);
  }
}
