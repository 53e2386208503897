package quorate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"runtime/debug"
	"time"
	"unicode/utf8"
)

const (
	receiveWait = time.Minute
	// Unless the queue has a back-off, the delay after a failure doubles up to 256 s.
	mostDoublings = 8
	// How long a handler may go on after the end of the worker's context.
	finishingTime = 5 * time.Second
)

// Queue is a DistributedQueue.
type Queue struct {
	client       *Client
	name         string
	delay, limit time.Duration
}

// Message is a received message.
type Message struct {
	// ID identifies the message, and Name is the name that it was sent with, if any.
	ID, Name string
	// Payload is what was sent.
	Payload []byte
	// Attempts counts from 1, without deliveries that were given back.
	Attempts int
	// Token is the fencing token, which rises with each delivery.
	Token uint64
}

// Handler works on a message, and returns nil only if it has finished. Its context ends before
// another worker can get the message, and five seconds after the context of [Queue.Work]. The
// message is then delivered again, whatever the handler returns.
type Handler func(ctx context.Context, message Message) error

// Queue returns the DistributedQueue of this name.
func (c *Client) Queue(name string) Queue { return Queue{client: c, name: name} }

// After returns the same queue, whose sends are not delivered until delay has passed.
func (q Queue) After(delay time.Duration) Queue {
	q.delay = delay
	return q
}

// Limit returns the same queue, whose handlers have failed when they take longer than limit. Their
// context ends, and the message is no longer kept from other workers.
func (q Queue) Limit(limit time.Duration) Queue {
	q.limit = limit
	return q
}

// RetryAfter returns an error with which a handler gets its message again after delay, as the next
// attempt. The cause may be nil.
func RetryAfter(delay time.Duration, cause error) error { return &retryError{max(delay, 0), cause} }

type retryError struct {
	delay time.Duration
	cause error
}

func (e *retryError) Error() string {
	if e.cause == nil {
		return fmt.Sprintf("retry after %v", e.delay)
	}
	return fmt.Sprintf("retry after %v: %v", e.delay, e.cause)
}

func (e *retryError) Unwrap() error { return e.cause }

// Send sends a message and returns its id.
func (q Queue) Send(ctx context.Context, payload []byte) (string, error) {
	return q.SendOnce(ctx, "", payload)
}

// SendOnce is like Send, but a message with this name is in the queue only once.
func (q Queue) SendOnce(ctx context.Context, name string, payload []byte) (string, error) {
	sent, err := q.Submit(ctx, name, payload)
	return sent.ID, err
}

// Sent is the result of [Queue.Submit].
type Sent struct {
	// ID identifies the message in the queue.
	ID string
	// Duplicate means that the queue knew the name, and kept the earlier message.
	Duplicate bool
}

// Submit is like SendOnce, and also tells whether the message was dropped as a duplicate.
func (q Queue) Submit(ctx context.Context, name string, payload []byte) (Sent, error) {
	r := q.post("messages")
	if utf8.Valid(payload) {
		r.body["payload"] = string(payload)
	} else {
		r.body["binaryPayload"] = payload
	}
	if name != "" {
		r.body["name"] = name
	}
	if q.delay > 0 {
		r.body["delay"] = q.delay.Seconds()
	}
	var sent Sent
	err := q.client.retry(ctx, name != "", func() error { return q.client.call(ctx, r, &sent) })
	return sent, err
}

// Work handles one message after the other, until ctx ends. A message is acknowledged when handle
// returns nil. An error or a panic is logged, and the message is redelivered after a growing delay,
// or after that of [RetryAfter]. After the end of ctx, a handler has five seconds to finish. If it
// does not, its message is given back, which costs it no attempt.
func (q Queue) Work(ctx context.Context, handle Handler) error {
	r := q.post("receive")
	var pauses backoff
	for ctx.Err() == nil {
		// A first answer that comes at once tells missing rights from a later outage.
		if r.wait = 0; q.client.served.has(r) {
			r.wait = receiveWait
		}
		r.body["wait"] = r.wait.Seconds()
		var received struct{ Messages []delivery }
		asked := time.Now()
		err := q.client.call(ctx, r, &received)
		if err == nil && len(received.Messages) > 0 {
			err = q.process(ctx, received.Messages[0], asked, handle)
		}
		switch {
		case err == nil:
			pauses = backoff{}
		case isTransient(err) || errors.Is(err, ErrLost) || pauses.isStarting(err):
			Sleep(ctx, pauses.after(err))
		default:
			return err
		}
	}
	return ctx.Err()
}

type delivery struct {
	ID, Name, Receipt, Payload string
	BinaryPayload              []byte
	Attempts                   int
	Token                      uint64
	ValidFor, Backoff          float64
}

// delayAfter returns the seconds after which a message that has failed comes again.
func (d delivery) delayAfter(failure error) float64 {
	if retry := (*retryError)(nil); errors.As(failure, &retry) {
		return retry.delay.Seconds()
	}
	return cmp.Or(d.Backoff, math.Exp2(float64(min(d.Attempts, mostDoublings))))
}

func (q Queue) post(path ...string) request {
	return newRequest(http.MethodPost, append([]string{"queues", q.name}, path...)...)
}

// outlasting returns a context that ends some time after its parent.
func outlasting(parent context.Context, by time.Duration) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() {
		Sleep(ctx, by)
		cancel(context.Cause(parent))
	})
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

func (q Queue) process(ctx context.Context, d delivery, asked time.Time, handle Handler) error {
	ttl := max(seconds(math.Ceil(d.ValidFor)), time.Second)
	held := &grant{
		client:       q.client,
		what:         "message " + d.ID,
		ttl:          ttl,
		longestPause: ttl,
		renewal:      q.post(d.Receipt, "extend"),
		release:      q.post(d.Receipt, "release"),
		limit:        q.limit,
	}
	held.release.body["keepAttempt"] = true
	// Renewals name their timeout, so that a change of the queue cannot cut a promise short.
	held.renewal.body["visibility"] = ttl.Seconds()
	held.promise(asked, d.ValidFor)
	if err := held.confirm(ctx); err != nil {
		return err
	}
	message := Message{d.ID, d.Name, append(d.BinaryPayload, d.Payload...), d.Attempts, d.Token}
	finishing, end := outlasting(ctx, finishingTime)
	defer end()
	hasPanicked := false
	loss, err := held.run(finishing, func(ctx context.Context) (err error) {
		// The end of the process would cost the messages of all its workers an attempt.
		defer func() {
			if value := recover(); value != nil {
				hasPanicked, err = true, fmt.Errorf("panic: %v\n%s", value, debug.Stack())
			}
		}()
		return handle(ctx, message)
	})
	isUnfinished := finishing.Err() != nil || err != nil && ctx.Err() != nil
	lasting := context.WithoutCancel(ctx)
	hasFailed := hasPanicked || loss != nil && held.isOvertime.Load()
	switch {
	case !hasFailed && loss != nil:
		// Only an outage is certainly not the fault of the message.
		if !held.isCutOff.Load() {
			held.release = q.post(d.Receipt, "release")
			if d.Backoff > 0 {
				// Unfinished work has not failed, so the queue's back-off does not apply.
				held.release.body["delay"] = 0
			}
		}
		held.giveBack()
	case !hasFailed && isUnfinished:
		held.giveBack()
		return nil
	case hasFailed || err != nil:
		release := q.post(d.Receipt, "release")
		release.body["delay"] = d.delayAfter(err)
		err = errors.Join(err, q.client.call(lasting, release, nil))
	default:
		ack := q.post(d.Receipt, "ack")
		err = q.client.retry(lasting, true, func() error { return q.client.call(lasting, ack, nil) })
	}
	if err = errors.Join(loss, err); err != nil {
		slog.Error("quorate: a message failed", "id", d.ID, "attempt", d.Attempts, "error", err)
	}
	return nil
}
