package quorate

import (
	"bufio"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"sync"
	"time"
)

const (
	// Three of the sidecar's heartbeats.
	longestSilence = 45 * time.Second
	leaveLimit     = time.Second
	longestRefusal = 256
)

// subscriber follows a config, and tells the sidecar whether the program has taken each revision.
// The sidecar takes a stream that ends during a change for a crash, so no failure of another
// request closes it.
type subscriber struct {
	client                 *Client
	config                 Config
	stream                 *stream
	verdict                object
	isAnswerDue, isReadDue bool
}

// stream is one connection for events. At its end it sets err, and closes changes.
type stream struct {
	id      string
	changes chan struct{}
	err     error
	close   func()
}

// typeOf leaves out an error's text, since that of a parser may quote a secret.
func typeOf(err error) string { return fmt.Sprintf("%T", err) }

// connect returns when a new stream has begun or failed.
func (s *subscriber) connect(ctx context.Context) {
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	id := fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64())
	current := &stream{id: id, changes: make(chan struct{}, 1), close: cancel}
	s.stream, s.isAnswerDue = current, true
	events := newRequest(http.MethodGet, "events")
	events.query = url.Values{"config": {s.config.Name}, "subscriber": {id}}
	events.wait = math.MaxInt64 / 2
	begun := make(chan struct{})
	begin := sync.OnceFunc(func() { close(begun) })
	go func() {
		defer close(current.changes)
		defer begin()
		defer cancel()
		silence := time.AfterFunc(longestSilence, cancel)
		defer silence.Stop()
		current.err = s.client.send(lasting, events, func(response *http.Response) error {
			begin()
			// Each stream begins with an event for every config, so no change is missed.
			for lines := bufio.NewScanner(response.Body); lines.Scan(); {
				silence.Reset(longestSilence)
				if lines.Text() == "event: config" && len(current.changes) == 0 {
					current.changes <- struct{}{}
				}
			}
			return &Error{"unavailable", "the sidecar has ended its events"}
		})
	}()
	select {
	case <-begun:
	case <-ctx.Done():
	}
}

// next waits until the pod has another revision, and reports false when ctx has ended.
func (s *subscriber) next(ctx context.Context) bool {
	var pauses backoff
	for ctx.Err() == nil {
		isNew, err := s.step(ctx)
		if isNew {
			s.verdict = nil
			return true
		}
		if err != nil && ctx.Err() == nil {
			Sleep(ctx, pauses.after(err))
		}
	}
	return false
}

func (s *subscriber) step(ctx context.Context) (bool, error) {
	if s.stream == nil {
		s.connect(ctx)
	}
	if err := s.answer(ctx); err != nil {
		return false, err
	}
	if s.isReadDue {
		isNew, err := s.client.refresh(ctx, &s.config)
		s.isReadDue = err != nil
		return isNew, err
	}
	select {
	case _, s.isReadDue = <-s.stream.changes:
		if !s.isReadDue {
			err := s.stream.err
			s.stream = nil
			return false, err
		}
	case <-ctx.Done():
	}
	return false, nil
}

// offer calls take, and reports how that has ended, also by a panic.
func (s *subscriber) offer(take func(Config) error) error {
	s.verdict = object{"hash": s.config.Hash, "refusal": "its callback panicked"}
	s.isAnswerDue = true
	// After a failure, the next step answers again.
	defer func() { _ = s.answer(context.Background()) }()
	err := take(s.config)
	if delete(s.verdict, "refusal"); err != nil {
		s.verdict["refusal"] = fmt.Sprintf("%.*s", longestRefusal, "its callback returned "+typeOf(err))
	}
	return err
}

func (s *subscriber) request(method string) request {
	return newRequest(method, "configs", s.config.Name, "subscribers", s.stream.id)
}

func (s *subscriber) answer(ctx context.Context) error {
	if s.isAnswerDue && s.verdict != nil {
		r := s.request(http.MethodPut)
		r.body = s.verdict
		// A sidecar that has restarted asks again on the next stream.
		if err := s.client.call(ctx, r, nil); err != nil && !isKind(err, "unknown") {
			return err
		}
	}
	s.isAnswerDue = false
	return nil
}

// leave tells the sidecar that the end of the stream is no crash.
func (s *subscriber) leave() {
	if s.stream == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaveLimit)
	defer cancel()
	_ = s.client.call(ctx, s.request(http.MethodDelete), nil)
	s.stream.close()
}
