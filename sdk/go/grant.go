package quorate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"
)

// How long the caller waits for a release.
const releaseLimit = 5 * time.Second

var (
	errLate     = errors.New("it was not renewed in time")
	errOvertime = errors.New("its work has taken longer than the limit")
)

// grant is what locks and messages have in common: a promise that is renewed until it ends.
type grant struct {
	client            *Client
	what              string
	ttl, longestPause time.Duration
	renewal, release  request
	// How long a failed release is repeated in the background, if above zero.
	repetition time.Duration
	// How long work may take, if above zero.
	limit                time.Duration
	deadline             atomic.Pointer[time.Time]
	isCutOff, isOvertime atomic.Bool
}

func seconds(count float64) time.Duration { return time.Duration(count * float64(time.Second)) }

// grace is the time that work has for stopping.
func (g *grant) grace() time.Duration { return g.ttl / 5 }

// left is the time until work must stop.
func (g *grant) left() time.Duration { return time.Until(*g.deadline.Load()) }

// promise counts validFor from the request, because the response may have been delayed.
func (g *grant) promise(asked time.Time, validFor float64) {
	deadline := asked.Add(seconds(validFor) - g.grace())
	g.deadline.Store(&deadline)
}

func (g *grant) renew(ctx context.Context) error {
	var renewed struct{ ValidFor float64 }
	asked := time.Now()
	err := g.client.call(ctx, g.renewal, &renewed)
	if isKind(err, "unknown") && !isTransient(err) {
		return &Error{"gone", err.Error()}
	}
	if err == nil {
		g.promise(asked, renewed.ValidFor)
	}
	return err
}

// confirm renews until there is time to work, because a long wait uses up the first promise.
func (g *grant) confirm(ctx context.Context) error {
	end := time.Now().Add(g.ttl)
	for pause := time.Duration(0); g.left() < g.grace(); pause = shortestPause {
		if time.Now().After(end) {
			g.giveBack()
			return &Error{"gone", g.what + " is renewed too slowly to begin work"}
		}
		Sleep(ctx, pause)
		if err := g.renew(ctx); err != nil {
			g.giveBack()
			return err
		}
	}
	return nil
}

// keep renews until ctx ends or the grant is lost, and returns the reason.
func (g *grant) keep(ctx context.Context) error {
	for Sleep(ctx, min(max(g.left()/3, shortestPause), g.longestPause)) && g.left() > 0 {
		limited, cancel := context.WithTimeout(ctx, g.left())
		err := g.renew(limited)
		cancel()
		g.isCutOff.Store(isTransient(err))
		if g.left() <= 0 {
			break
		}
		if err != nil && !isTransient(err) {
			return err
		}
	}
	return errLate
}

// run calls work with a context that ends before the grant does. Renewals outlast ctx, because
// work still needs the grant while it winds down.
func (g *grant) run(ctx context.Context, work func(context.Context) error) (loss, err error) {
	renewing, endRenewals := context.WithCancelCause(context.Background())
	defer endRenewals(nil)
	working, endWork := context.WithCancelCause(ctx)
	defer endWork(nil)
	lose := func(reason error) {
		endRenewals(&Error{"gone", fmt.Sprintf("%s is not held: %v", g.what, reason)})
		endWork(context.Cause(renewing))
	}
	check := func() {
		if g.left() <= 0 {
			lose(errLate)
		}
	}
	if g.limit > 0 {
		defer time.AfterFunc(g.limit, func() {
			g.isOvertime.Store(true)
			lose(errOvertime)
		}).Stop()
	}
	ended := make(chan struct{})
	defer close(ended)
	go func() {
		lose(g.keep(renewing))
		g.awaitWork(ended, context.Cause(renewing))
	}()
	err = work(&checkedContext{working, check})
	check()
	return context.Cause(renewing), err
}

// awaitWork reports work that still runs when its time for stopping is over.
func (g *grant) awaitWork(ended <-chan struct{}, loss error) {
	expiry := time.NewTimer(min(g.left(), 0) + g.grace())
	defer expiry.Stop()
	select {
	case <-ended:
	case <-expiry.C:
		slog.Error("quorate: work has not stopped, and another may do it too", "error", loss)
	}
}

// giveBack returns after the first attempt to release the grant. A sidecar that is restarting does
// not get that attempt, and a lock would then stay taken for twice its TTL. So the release goes on
// in the background.
func (g *grant) giveBack() {
	err := g.sendRelease()
	if isTransient(err) && g.repetition > 0 {
		slog.Warn("quorate: not released yet", "what", g.what, "error", err)
		end := time.Now().Add(g.repetition)
		go func() { g.leaveToExpire(repeat(context.Background(), true, end, g.sendRelease)) }()
		return
	}
	g.leaveToExpire(err)
}

func (g *grant) sendRelease() error {
	ctx, cancel := context.WithTimeout(context.Background(), releaseLimit)
	defer cancel()
	return g.client.call(ctx, g.release, nil)
}

// leaveToExpire logs a failed release, unless it shows that the grant has ended already.
func (g *grant) leaveToExpire(err error) {
	if err != nil && !isKind(err, "gone") && !isKind(err, "unknown") {
		slog.Warn("quorate: left to expire", "what", g.what, "error", err)
	}
}

// checkedContext asks the clock, since the renewing goroutine may not have run after a suspension.
type checkedContext struct {
	context.Context
	check func()
}

func (c *checkedContext) Err() error {
	c.check()
	return c.Context.Err()
}

func (c *checkedContext) Done() <-chan struct{} {
	c.check()
	return c.Context.Done()
}
