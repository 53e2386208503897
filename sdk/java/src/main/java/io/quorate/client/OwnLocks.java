package io.quorate.client;

import java.net.SocketAddress;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** The locks that each thread holds through any client, so that no thread waits for itself. */
final class OwnLocks {
  private static final Map<Grant, Entry> ENTRIES = new ConcurrentHashMap<>();

  private record Entry(Thread thread, SocketAddress sidecar, List<String> path, Mode mode) {}

  private OwnLocks() {}

  static void add(Grant grant, Sidecar sidecar, Request claim, Mode mode) {
    ENTRIES.put(grant, new Entry(Thread.currentThread(), sidecar.address(), claim.path(), mode));
  }

  static void remove(Grant grant) {
    ENTRIES.remove(grant);
  }

  /** Returns the modes in which the current thread holds the lock of this claim. */
  static List<Mode> modes(Sidecar sidecar, Request claim) {
    return ENTRIES.values().stream()
        .filter(own -> own.thread() == Thread.currentThread())
        .filter(own -> own.sidecar().equals(sidecar.address()) && own.path().equals(claim.path()))
        .map(Entry::mode)
        .toList();
  }
}
