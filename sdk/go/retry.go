package quorate

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"
)

const (
	retryLimit = 30 * time.Second
	// How long a loop that has just begun takes a rejection for that of a starting API server.
	startLimit    = 12 * time.Second
	shortestPause = 50 * time.Millisecond
	longestPause  = 2 * time.Second
)

// Sleep waits for the duration or the end of ctx, and reports whether work may go on.
func Sleep(ctx context.Context, duration time.Duration) bool {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
	return ctx.Err() == nil
}

type backoff struct {
	last       time.Duration
	rejectedAt time.Time
}

// isStarting reports whether the error may still be that of an API server that is starting.
func (b *backoff) isStarting(err error) bool {
	if !isKind(err, "rejected") {
		return false
	}
	if b.rejectedAt.IsZero() {
		b.rejectedAt = time.Now()
	}
	return time.Since(b.rejectedAt) < startLimit
}

// after returns the pause after a failure, and logs the failure once it has lasted.
func (b *backoff) after(err error) time.Duration {
	b.last = min(2*max(b.last, shortestPause), longestPause)
	if b.last > time.Second && !isKind(err, "too-many") {
		slog.Warn("quorate: trying again", "error", err)
	}
	return b.last - rand.N(b.last/2)
}

// retry repeats an operation while that cannot make it happen twice.
func (c *Client) retry(ctx context.Context, idempotent bool, attempt func() error) error {
	end := time.Now().Add(retryLimit)
	select {
	case c.operations <- struct{}{}:
		defer func() { <-c.operations }()
	case <-ctx.Done():
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return repeat(ctx, idempotent, end, attempt)
}

// repeat is like retry, but goes on until end, and needs no place among the client's operations.
func repeat(ctx context.Context, idempotent bool, end time.Time, attempt func() error) error {
	var pauses backoff
	var uncertain error
	for {
		err := attempt()
		if !isTransient(err) {
			return err
		}
		if errors.Is(err, ErrUncertain) {
			uncertain = err
		}
		if uncertain != nil && !idempotent || time.Now().After(end) || !Sleep(ctx, pauses.after(err)) {
			// A later refusal does not undo an attempt that may have succeeded.
			return errors.Join(cmp.Or(uncertain, err), ctx.Err())
		}
	}
}
