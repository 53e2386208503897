package quorate

import (
	"context"
	"net/http"
)

// Counter is a DistributedCounter.
type Counter struct {
	client    *Client
	name, key string
}

// Counter returns the DistributedCounter of this name.
func (c *Client) Counter(name string) Counter { return Counter{client: c, name: name} }

// Once returns the counter for one operation, which is done once, however often it is sent with
// this key.
func (c Counter) Once(key string) Counter {
	c.key = key
	return c
}

// Get returns the current value.
func (c Counter) Get(ctx context.Context) (int64, error) {
	return c.perform(ctx, newRequest(http.MethodGet, "counters", c.name))
}

// Add adds a number, which may be negative, and returns the new value.
func (c Counter) Add(ctx context.Context, by int64) (int64, error) {
	r := newRequest(http.MethodPost, "counters", c.name, "add")
	r.body, r.key = object{"by": by}, c.key
	return c.perform(ctx, r)
}

// CompareAndSet sets the value if it is the expected one, and reports whether it was.
func (c Counter) CompareAndSet(ctx context.Context, expected, value int64) (bool, error) {
	r := newRequest(http.MethodPost, "counters", c.name, "compare-and-set")
	r.body, r.key = object{"expected": expected, "new": value}, c.key
	_, err := c.perform(ctx, r)
	if isKind(err, "mismatch") {
		return false, nil
	}
	return err == nil, err
}

func (c Counter) perform(ctx context.Context, r request) (int64, error) {
	var result struct{ Value int64 }
	idempotent := r.method == http.MethodGet || r.key != ""
	err := c.client.retry(ctx, idempotent, func() error { return c.client.call(ctx, r, &result) })
	return result.Value, err
}
