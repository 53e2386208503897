package quorate

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"net/http"
	"time"
	"unicode/utf8"
)

const (
	receiveWait = time.Minute
	// The delay after a failure doubles up to 256 s.
	mostDoublings = 8
)

// Queue is a DistributedQueue.
type Queue struct {
	client *Client
	name   string
}

// Message is a received message.
type Message struct {
	// ID identifies the message, and Name is the name that it was sent with, if any.
	ID, Name string
	// Payload is what was sent.
	Payload []byte
	// Attempts counts the deliveries from 1.
	Attempts int
	// Token is the fencing token, which rises with each delivery.
	Token uint64
}

// Handler works on a message, and returns nil only if it has finished. Its context ends before
// another worker can get the message.
type Handler func(ctx context.Context, message Message) error

// Queue returns the DistributedQueue of this name.
func (c *Client) Queue(name string) Queue { return Queue{c, name} }

// Send sends a message and returns its id.
func (q Queue) Send(ctx context.Context, payload []byte) (string, error) {
	return q.SendOnce(ctx, "", payload)
}

// SendOnce is like Send, but a message with this name is in the queue only once.
func (q Queue) SendOnce(ctx context.Context, name string, payload []byte) (string, error) {
	r := q.post("messages")
	if utf8.Valid(payload) {
		r.body["payload"] = string(payload)
	} else {
		r.body["binaryPayload"] = payload
	}
	if name != "" {
		r.body["name"] = name
	}
	var sent struct{ ID string }
	err := q.client.retry(ctx, name != "", func() error { return q.client.call(ctx, r, &sent) })
	return sent.ID, err
}

// Work handles one message after the other, until ctx ends. A message is acknowledged when handle
// returns nil. An error is logged, and the message is redelivered after a growing delay.
func (q Queue) Work(ctx context.Context, handle Handler) error {
	r := q.post("receive")
	r.body["wait"], r.wait = receiveWait.Seconds(), receiveWait
	var pauses backoff
	for ctx.Err() == nil {
		var received struct{ Messages []delivery }
		asked := time.Now()
		err := q.client.call(ctx, r, &received)
		if err == nil && len(received.Messages) > 0 {
			err = q.process(ctx, received.Messages[0], asked, handle)
		}
		switch {
		case err == nil:
			pauses = backoff{}
		case isTransient(err) || errors.Is(err, ErrLost):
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
	ValidFor                   float64
}

func (q Queue) post(path ...string) request {
	return newRequest(http.MethodPost, append([]string{"queues", q.name}, path...)...)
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
	}
	// Renewals name their timeout, so that a change of the queue cannot cut a promise short.
	held.renewal.body["visibility"] = ttl.Seconds()
	held.promise(asked, d.ValidFor)
	if err := held.confirm(ctx); err != nil {
		return err
	}
	message := Message{d.ID, d.Name, append(d.BinaryPayload, d.Payload...), d.Attempts, d.Token}
	loss, err := held.run(ctx, func(ctx context.Context) error { return handle(ctx, message) })
	lasting := context.WithoutCancel(ctx)
	switch {
	case loss != nil || err != nil && ctx.Err() != nil:
		held.giveBack()
	case err != nil:
		// A release would redeliver at once, and a short outage would use up all attempts.
		delay := q.post(d.Receipt, "extend")
		delay.body["visibility"] = 1 << min(d.Attempts, mostDoublings)
		err = errors.Join(err, q.client.call(lasting, delay, nil))
	default:
		ack := q.post(d.Receipt, "ack")
		err = q.client.retry(lasting, true, func() error { return q.client.call(lasting, ack, nil) })
	}
	if err = errors.Join(loss, err); err != nil {
		slog.Error("quorate: a message failed", "id", d.ID, "attempt", d.Attempts, "error", err)
	}
	return nil
}
