package io.quorate.client;

import java.util.Objects;

/** A failed operation. The message says what has happened, and what to do. */
public class QuorateException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private final String kind;

  /** Creates the exception for a {@linkplain #kind problem type}, without a cause. */
  public QuorateException(String kind, String message) {
    this(kind, message, null);
  }

  /** Creates the exception for a {@linkplain #kind problem type}. The cause may be null. */
  public QuorateException(String kind, String message, Throwable cause) {
    super(message, cause);
    this.kind = Objects.requireNonNull(kind);
  }

  static QuorateException of(String kind, String detail) {
    return switch (kind) {
      case "lock-busy" -> new BusyException(detail);
      case "gone" -> new LostException(detail);
      case "unavailable", "too-many", "lock-full" -> new UnavailableException(kind, detail, null);
      case "uncertain" -> new UncertainException(detail);
      default -> new QuorateException(kind, detail);
    };
  }

  /** Returns the local API's problem type, such as {@code bounds}. */
  public String kind() {
    return kind;
  }

  boolean is(String other) {
    return kind.equals(other);
  }

  boolean isTransient() {
    return this instanceof UnavailableException || this instanceof UncertainException;
  }
}
