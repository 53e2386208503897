package io.quorate.client;

import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.TimeUnit;

/** What a client is in use for, so that closing the client can stop each use and wait for it. */
final class Lifetime {
  private static final double CLOSE_LIMIT = 10;

  private final Set<Use> uses = new HashSet<>();
  private boolean isClosed;

  /** A wait, a held lock, a loop or a watch. */
  final class Use {
    private final Thread thread;
    private final Runnable stop;

    private Use(Thread thread, Runnable stop) {
      this.thread = thread;
      this.stop = stop;
    }

    void end() {
      synchronized (Lifetime.this) {
        uses.remove(this);
        Lifetime.this.notifyAll();
      }
    }
  }

  /** Begins a use by the current thread, which closing the client interrupts. */
  Use begin() {
    return begin(Thread.currentThread(), Thread.currentThread()::interrupt);
  }

  synchronized Use begin(Thread thread, Runnable stop) {
    if (isClosed) {
      throw new IllegalStateException("the client is closed");
    }
    Use use = new Use(thread, stop);
    uses.add(use);
    return use;
  }

  synchronized boolean isClosed() {
    return isClosed;
  }

  /** Runs one turn after the other, until one returns false or the client is closed. */
  <E extends Exception> void loop(Turn<E> turn) throws E, InterruptedException {
    Use use = begin();
    try {
      boolean goesOn = true;
      while (goesOn && !isClosed()) {
        goesOn = turn.run();
      }
    } catch (InterruptedException e) {
      if (!isClosed()) {
        throw e;
      }
    } finally {
      use.end();
    }
  }

  /** One term of a leader, or one message of a worker. */
  interface Turn<E extends Exception> {
    boolean run() throws E, InterruptedException;
  }

  synchronized void close() {
    if (!isClosed) {
      isClosed = true;
      uses.stream().filter(Lifetime::isOfOtherThread).forEach(use -> use.stop.run());
    }
    double end = Time.now() + CLOSE_LIMIT;
    try {
      while (uses.stream().anyMatch(Lifetime::isOfOtherThread)) {
        if (Time.now() >= end) {
          Log.warn("the client is closed, but some work goes on, and keeps what it holds");
          return;
        }
        TimeUnit.NANOSECONDS.timedWait(this, Time.nanos(end - Time.now()));
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private static boolean isOfOtherThread(Use use) {
    return use.thread != Thread.currentThread();
  }
}
