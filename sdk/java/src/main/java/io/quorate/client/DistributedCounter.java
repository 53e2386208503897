package io.quorate.client;

import java.util.Objects;

/** A DistributedCounter. The object is immutable. */
public final class DistributedCounter {
  private final Sidecar sidecar;
  private final String name;
  private final String key;

  DistributedCounter(Sidecar sidecar, String name, String key) {
    this.sidecar = sidecar;
    this.name = name;
    this.key = key;
  }

  /** Returns the counter for one operation, which is done once however often it has this key. */
  public DistributedCounter once(String key) {
    return new DistributedCounter(sidecar, name, Objects.requireNonNull(key));
  }

  /** Returns the current value. */
  public long get() {
    return perform(Request.of("GET", "counters", name), true);
  }

  /** Adds a number, which may be negative, and returns the new value. */
  public long add(long by) {
    return perform(write("add").with("by", by), key != null);
  }

  /** Sets the value if it is the expected one, and returns whether it was. */
  public boolean compareAndSet(long expected, long value) {
    try {
      perform(write("compare-and-set").with("expected", expected).with("new", value), key != null);
      return true;
    } catch (QuorateException e) {
      if (e.is("mismatch")) {
        return false;
      }
      throw e;
    }
  }

  private Request write(String operation) {
    return Request.of("POST", "counters", name, operation).withKey(key);
  }

  private long perform(Request request, boolean isIdempotent) {
    return sidecar.retry(isIdempotent, () -> sidecar.call(request)).integer("value");
  }
}
