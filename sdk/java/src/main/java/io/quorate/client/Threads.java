package io.quorate.client;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** The library's own threads, which never keep a program from ending. */
final class Threads {
  private static final ExecutorService POOL = Executors.newCachedThreadPool(Threads::daemon);
  private static final ScheduledThreadPoolExecutor TIMER =
      new ScheduledThreadPoolExecutor(1, Threads::daemon);

  static {
    TIMER.setRemoveOnCancelPolicy(true);
    TIMER.setKeepAliveTime(1, TimeUnit.MINUTES);
    TIMER.allowCoreThreadTimeOut(true);
  }

  private Threads() {}

  static Thread daemon(Runnable task) {
    Thread thread = new Thread(task, "quorate");
    thread.setDaemon(true);
    return thread;
  }

  static void start(Runnable task) {
    POOL.execute(task);
  }

  /** Starts a task after a delay, unless the result is cancelled before. */
  static Future<?> after(double seconds, Runnable task) {
    return TIMER.schedule(() -> start(task), Time.nanos(seconds), TimeUnit.NANOSECONDS);
  }

  /** Runs a task to its end. In the caller's thread, an interrupt would close its connection. */
  static void uninterrupted(Runnable task) {
    CompletableFuture.runAsync(task, POOL).join();
  }

  static void checkInterrupt() throws InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
  }
}
