package quorate

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"time"
)

const (
	defaultTTL  = 15 * time.Second
	longestWait = 300 * time.Second
	// An outage can keep even a lock with a short TTL from expiring.
	shortestRepetition = time.Minute
)

// Lock is a held lock.
type Lock struct {
	// Token is the fencing token. A resource should reject lower ones than it has seen.
	Token uint64
	// Slots has the number of the held permit, for a semaphore.
	Slots []int
}

// Work runs under a lock. Its context ends a fifth of the TTL before the lock can expire.
type Work func(ctx context.Context, lock Lock) error

// LockOption changes how a lock is claimed.
type LockOption func(*claim)

// TTL sets how long others wait after the holder has vanished. The default is 15 s.
func TTL(ttl time.Duration) LockOption { return func(c *claim) { c.ttl = ttl } }

// Wait limits the wait for a lock, which then fails with [ErrBusy]. Zero tries once.
func Wait(wait time.Duration) LockOption {
	return func(c *claim) { c.wait, c.hasWait = wait, true }
}

// Shared holds the lock together with other shared holders.
func Shared() LockOption { return func(c *claim) { c.request.body["mode"] = "shared" } }

// Permits takes one permit of a semaphore that has this many.
func Permits(of int) LockOption {
	return func(c *claim) { c.request.body["mode"], c.request.body["of"] = "permits", of }
}

// MinHold keeps an exclusive lock taken for this time after its grant, even if the work ends sooner
// or the process dies. Without [Wait], [Client.WithLock] then tries once, so that a job on several
// replicas runs once in this time.
func MinHold(hold time.Duration) LockOption {
	return func(c *claim) { c.request.body["minHold"], c.hasMinHold = hold.Seconds(), hold > 0 }
}

// ClusterQuorum takes the lock of all clusters of this ClusterQuorum, and not that of the pod's.
func ClusterQuorum(name string) LockOption {
	return func(c *claim) { c.request.path = []string{"clusterquorums", name, "locks", c.name} }
}

// WithLock waits for a lock, runs work, and releases the lock when work has returned. It returns
// the error of work, joined with [ErrLost] if the lock ended first.
func (c *Client) WithLock(ctx context.Context, name string, work Work, options ...LockOption) error {
	job := c.claim(name, options)
	if job.hasMinHold && !job.hasWait {
		job.wait = 0
	}
	loss, err := job.run(ctx, work)
	if loss != nil && !errors.Is(err, loss) {
		return errors.Join(loss, err)
	}
	return err
}

// Lead runs work whenever this process is the leader, and campaigns again after a loss. It returns
// when ctx ends, or when work returns as the leader.
func (c *Client) Lead(ctx context.Context, name string, work Work, options ...LockOption) error {
	campaign := c.claim(name, options)
	campaign.isCampaign = true
	for {
		loss, err := campaign.run(ctx, work)
		if loss == nil {
			return err
		}
		slog.Warn("quorate: campaigning again", "error", loss)
	}
}

type claim struct {
	client     *Client
	name       string
	ttl, wait  time.Duration
	request    request
	isCampaign bool
	// Whether the caller has given these options.
	hasWait, hasMinHold bool
}

func (c *Client) claim(name string, options []LockOption) *claim {
	made := &claim{client: c, name: name, ttl: defaultTTL, wait: math.MaxInt64}
	made.request = newRequest(http.MethodPost, "locks", name)
	for _, option := range options {
		option(made)
	}
	return made
}

func (c *claim) run(ctx context.Context, work Work) (loss, err error) {
	began := time.Now()
	left := func() time.Duration { return max(c.wait-time.Since(began), 0) }
	var pauses backoff
	for ctx.Err() == nil {
		wait := min(left(), longestWait)
		// A first answer that comes at once tells missing rights from a later outage.
		asked := wait
		if !c.client.served.has(c.request) {
			asked = 0
		}
		held, lock, err := c.attempt(ctx, asked)
		switch {
		case err == nil:
			defer held.giveBack()
			return held.run(ctx, func(ctx context.Context) error { return work(ctx, lock) })
		case ctx.Err() != nil, errors.Is(err, ErrBusy) && left() > 0:
		case asked < wait && isKind(err, "other-permits"):
		case wait > 0 && (isTransient(err) || errors.Is(err, ErrLost)),
			wait > 0 && c.isCampaign && pauses.isStarting(err):
			Sleep(ctx, min(pauses.after(err), left()))
		default:
			return nil, err
		}
	}
	return nil, ctx.Err()
}

func (c *claim) attempt(ctx context.Context, wait time.Duration) (*grant, Lock, error) {
	var granted struct {
		Lock
		Lease    string
		ValidFor float64
	}
	c.request.wait = wait
	c.request.body["ttl"], c.request.body["wait"] = c.ttl.Seconds(), wait.Seconds()
	asked := time.Now()
	if err := c.client.call(ctx, c.request, &granted); err != nil {
		return nil, Lock{}, err
	}
	lease := slices.Concat(c.request.path, []string{granted.Lease})
	held := &grant{
		client: c.client,
		what:   "lock " + c.name,
		ttl:    c.ttl,
		// A renewal does not reach the API server, and frequent ones notice a revoked lock early.
		longestPause: time.Second,
		renewal:      newRequest(http.MethodPut, lease...),
		release:      newRequest(http.MethodDelete, lease...),
		repetition:   max(2*c.ttl, shortestRepetition),
	}
	held.promise(asked, granted.ValidFor)
	return held, granted.Lock, held.confirm(ctx)
}
