package io.quorate.client;

import java.util.Optional;

/** One delivery of a message: keeps it during its handler, and tells the queue the result. */
final class Delivery {
  // Unless the queue has a back-off, the delay after a failure doubles up to 256 s.
  private static final int MOST_DOUBLINGS = 8;

  private final Sidecar sidecar;
  private final Request receipt;
  private final double backoff;
  private final Grant grant;
  private final Message message;

  Delivery(Sidecar sidecar, String queue, Answer fields, double asked) {
    this.sidecar = sidecar;
    receipt = Request.of("POST", "queues", queue, fields.text("receipt"));
    backoff = fields.seconds("backoff");
    double validFor = fields.seconds("validFor");
    double ttl = Math.max(Math.ceil(validFor), 1);
    // Renewals name their timeout, so that a change of the queue cannot cut a promise short.
    Request renewal = receipt.below("POST", "extend").with("visibility", ttl);
    Grant.Terms terms = new Grant.Terms("message " + fields.text("id"), ttl, ttl, renewal);
    grant = new Grant(sidecar, terms, asked, validFor);
    message = new Message(grant, fields);
  }

  void handle(Work<Message, ?> handler, double timeout, Lifetime lifetime)
      throws InterruptedException {
    try {
      grant.confirm();
    } catch (QuorateException | InterruptedException e) {
      grant.giveBack(this::releaseUnspent);
      throw e;
    }
    grant.start(Thread.currentThread(), timeout);
    Throwable failure = null;
    try {
      handler.run(message);
    } catch (Throwable e) {
      // An Error that ended the worker would leave the other messages waiting without a word.
      failure = e;
    }
    Optional<LostException> loss = grant.finish();
    // Many handlers answer an interrupt by returning unfinished, with or without its status.
    boolean isStopped =
        Thread.currentThread().isInterrupted()
            || failure instanceof InterruptedException
            || lifetime.isClosed();
    if (loss.isPresent()) {
      settleLoss(loss.get());
    } else if (isStopped) {
      grant.giveBack(this::releaseUnspent);
      Thread.interrupted();
      throw new InterruptedException();
    } else if (failure != null) {
      fail(failure);
    } else {
      grant.giveBack(this::acknowledge);
    }
  }

  private void acknowledge() {
    try {
      sidecar.retry(true, () -> sidecar.call(receipt.below("POST", "ack")));
    } catch (QuorateException e) {
      Log.warn("message " + message.id() + " may be redelivered: " + e.getMessage());
    }
  }

  private void settleLoss(LostException loss) {
    if (grant.isOvertime()) {
      fail(loss);
      return;
    }
    // Only an outage is certainly not the fault of the message.
    grant.giveBack(grant.isCutOff() ? this::releaseUnspent : this::releaseAtOnce);
    Log.warn(loss.getMessage());
  }

  private void fail(Throwable failure) {
    double usual = backoff > 0 ? backoff : 1 << Math.min(message.attempts(), MOST_DOUBLINGS);
    double delay = failure instanceof RetryException retry ? Time.seconds(retry.delay()) : usual;
    grant.giveBack(() -> sidecar.call(release().with("delay", delay)));
    Log.error("attempt " + message.attempts() + " of message " + message.id() + " failed", failure);
  }

  private void releaseUnspent() {
    sidecar.call(release().with("keepAttempt", true));
  }

  /** Unfinished work has not failed, so the queue's back-off does not apply. */
  private void releaseAtOnce() {
    sidecar.call(backoff > 0 ? release().with("delay", 0) : release());
  }

  private Request release() {
    return receipt.below("POST", "release").within(Grant.RELEASE_LIMIT);
  }
}
