package io.quorate.client;

import java.util.Optional;
import java.util.concurrent.Semaphore;

/**
 * Follows a config until it is closed, and tells the sidecar whether the program has accepted each
 * revision.
 */
public final class ConfigWatch implements AutoCloseable {
  private static final double LEAVE_LIMIT = 1;
  private static final int LONGEST_REFUSAL = 256;

  private final Sidecar sidecar;
  private final Work<Config, ?> callback;
  private final Semaphore news = new Semaphore(0);
  private final Thread thread = Threads.daemon(this::follow);
  private final Lifetime.Use use;
  private volatile boolean isClosed;
  private volatile Config current;
  // The sidecar takes a stream that ends during a change for a crash, so no failure of another
  // request closes it.
  private Events events;
  private Config offered;
  private String refusal;
  private boolean isAnswerDue;
  private boolean isReadDue;

  private ConfigWatch(Sidecar sidecar, Lifetime lifetime, Work<Config, ?> callback, Config first) {
    this.sidecar = sidecar;
    this.callback = callback;
    offered = first;
    use = lifetime.begin(thread, this::stop);
  }

  static <E extends Exception> ConfigWatch start(
      Sidecar sidecar, Lifetime lifetime, Config first, Work<Config, E> callback)
      throws E, InterruptedException {
    ConfigWatch watch = new ConfigWatch(sidecar, lifetime, callback, first);
    try {
      watch.connect();
      callback.run(first);
    } catch (Throwable e) {
      watch.judge(e);
      Threads.uninterrupted(watch::leave);
      throw e;
    }
    watch.judge(null);
    watch.thread.start();
    return watch;
  }

  /** Returns the last revision that the callback has accepted. */
  public Config current() {
    return current;
  }

  /** Ends the watch, and waits for a callback that is running in another thread. */
  @Override
  public void close() {
    stop();
    if (Thread.currentThread() != thread) {
      try {
        thread.join();
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /** Does not interrupt the callback, because its failure would reject a good revision. */
  private void stop() {
    isClosed = true;
    news.release();
  }

  private void follow() {
    Backoff backoff = new Backoff();
    try {
      while (!isClosed) {
        double pause = Time.FOREVER;
        try {
          step();
          backoff = new Backoff();
        } catch (QuorateException e) {
          pause = backoff.after(e);
        }
        await(pause);
      }
    } finally {
      leave();
    }
  }

  private void await(double pause) {
    try {
      if (pause < Time.FOREVER && !isClosed) {
        Time.sleep(pause);
      } else if (!isClosed) {
        news.acquire();
      }
    } catch (InterruptedException e) {
      // Only a callback can have interrupted this thread, and that does not end the watch.
      news.release();
    }
    news.drainPermits();
  }

  /** Does all that is due. After a failure, the next step goes on at the same place. */
  private void step() {
    if (events == null) {
      connect();
    }
    Optional<QuorateException> end = events.end();
    if (end.isPresent()) {
      events = null;
      throw end.get();
    }
    answer();
    isReadDue |= events.takeChange();
    if (isReadDue) {
      Config next = Config.read(sidecar, offered.name(), offered);
      isReadDue = false;
      if (next != offered) {
        offer(next);
        answer();
      }
    }
  }

  private void connect() {
    events = Events.open(sidecar, offered.name(), news::release);
    isAnswerDue = true;
  }

  private void offer(Config next) {
    offered = next;
    try {
      callback.run(next);
      judge(null);
    } catch (Throwable e) {
      judge(e);
      Log.warn(next + " is refused: " + refusal);
    }
    // An interrupt that the callback has left behind would close the next connection.
    Thread.interrupted();
  }

  /** Records only the type of a failure, since the text of a parser may quote a secret. */
  private void judge(Throwable failure) {
    isAnswerDue = true;
    if (failure == null) {
      refusal = null;
      current = offered;
    } else {
      String text = "its callback threw " + failure.getClass().getName();
      refusal = text.substring(0, Math.min(text.length(), LONGEST_REFUSAL));
    }
  }

  private void answer() {
    if (!isAnswerDue) {
      return;
    }
    Request verdict = subscriber("PUT").with("hash", offered.hash());
    try {
      sidecar.call(refusal == null ? verdict : verdict.with("refusal", refusal));
    } catch (QuorateException e) {
      // A sidecar that has restarted asks again on the next stream.
      if (!e.is("unknown")) {
        throw e;
      }
    }
    isAnswerDue = false;
  }

  /** Tells the sidecar that the end of the stream is no crash. */
  private void leave() {
    try {
      if (events != null && events.end().isEmpty()) {
        answer();
        sidecar.call(subscriber("DELETE").within(LEAVE_LIMIT));
      }
    } catch (QuorateException e) {
      if (!e.is("unknown")) {
        Log.warn("the sidecar has not learnt that a watch has ended: " + e.getMessage());
      }
    } finally {
      if (events != null) {
        events.close();
      }
      use.end();
    }
  }

  private Request subscriber(String method) {
    return Request.of(method, "configs", offered.name(), "subscribers", events.id);
  }
}
