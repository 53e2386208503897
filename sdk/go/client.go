// Package quorate gives the containers of a pod locks, leaders, counters, queues and configs
// through Quorate's sidecar. It logs failures that it handles itself with [log/slog].
package quorate

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"
)

const (
	defaultAddress = "unix:/etc/quorate/.api.sock"
	// Longer than the sidecar waits for the API server, so that its explanation arrives.
	callLimit = 15 * time.Second
	// The sidecar limits its connections, and renewals must always find one.
	mostOperations = 32
)

// Client is the pod's sidecar. Goroutines should share one client.
type Client struct {
	address    string
	transport  *http.Transport
	operations chan struct{}
	served     subjects
}

// New returns the client of the sidecar at QUORATE_URL, or else at an injected sidecar's socket.
func New() *Client {
	return NewAt(cmp.Or(os.Getenv("QUORATE_URL"), defaultAddress))
}

// NewAt returns the client of the sidecar at an address such as unix:/run/api.sock or
// http://127.0.0.1:8082. With an invalid address, every operation fails at once.
func NewAt(address string) *Client {
	c := &Client{address: address, operations: make(chan struct{}, mostOperations)}
	// A pooled connection that the sidecar has just closed would make an outcome uncertain.
	c.transport = &http.Transport{DialContext: c.dial, DisableKeepAlives: true}
	return c
}

func (c *Client) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	network, target := "unix", strings.TrimPrefix(c.address, "unix:")
	if !strings.HasPrefix(c.address, "unix:/") {
		parsed, err := url.Parse("http://" + strings.TrimPrefix(c.address, "http://"))
		if err != nil || parsed.Port() == "" || strings.Trim(parsed.Path, "/") != "" {
			return nil, &Error{"invalid", fmt.Sprintf("%q is not the address of a sidecar: "+
				"write %s or http://127.0.0.1:8082", c.address, defaultAddress)}
		}
		network, target = "tcp", parsed.Host
	}
	link, err := (&net.Dialer{Timeout: callLimit}).DialContext(ctx, network, target)
	if err != nil {
		return nil, &Error{"unavailable", fmt.Sprintf("the sidecar cannot be reached (%v): "+
			"check that the pod was created with "+
			"the annotation quorate.io/api=unix, or that QUORATE_URL is right; "+
			"without a cluster, use kubectl quorate dev", err)}
	}
	return link, nil
}

type object = map[string]any

type request struct {
	method string
	path   []string
	query  url.Values
	body   object
	key    string
	// How long the sidecar may take beyond callLimit.
	wait time.Duration
}

func newRequest(method string, path ...string) request {
	return request{method: method, path: path, body: object{}}
}

func (r request) encode(ctx context.Context) (*http.Request, error) {
	target := "http://localhost/v1"
	for _, segment := range r.path {
		if segment == "" {
			return nil, &Error{"invalid", "a name must not be empty"}
		}
		target += "/" + url.PathEscape(segment)
	}
	if len(r.query) > 0 {
		target += "?" + r.query.Encode()
	}
	if strings.ContainsFunc(r.key, func(c rune) bool { return c < ' ' || c > '~' }) {
		return nil, &Error{"invalid", "a key must be printable ASCII text"}
	}
	var body bytes.Buffer
	if len(r.body) > 0 {
		if err := json.NewEncoder(&body).Encode(r.body); err != nil {
			return nil, err
		}
	}
	encoded, err := http.NewRequestWithContext(ctx, r.method, target, &body)
	if err != nil {
		return nil, err
	}
	encoded.Header.Set("Content-Type", "application/json")
	if r.key != "" {
		encoded.Header.Set("Idempotency-Key", r.key)
	}
	return encoded, nil
}

// send sends a request once, and passes its successful response to read.
func (c *Client) send(ctx context.Context, r request, read func(*http.Response) error) error {
	ctx, cancel := context.WithTimeout(ctx, r.wait+callLimit)
	defer cancel()
	encoded, err := r.encode(ctx)
	if err != nil {
		return err
	}
	// Unlike http.Client, the transport keeps the URL with the lease's id out of its errors.
	response, err := c.transport.RoundTrip(encoded)
	if err == nil {
		defer response.Body.Close()
		status := response.StatusCode
		if status < http.StatusMultipleChoices || status == http.StatusConflict {
			c.served.add(r)
		}
		if status < http.StatusMultipleChoices {
			err = read(response)
		} else {
			err = c.served.excuse(r, c.readProblem(response))
		}
	}
	if problem := (*Error)(nil); err == nil || errors.As(err, &problem) {
		return err
	}
	return &Error{"uncertain", fmt.Sprintf("the sidecar at %s gave no answer (%v)", c.address, err)}
}

// call sends a request once, and decodes its result unless that is nil.
func (c *Client) call(ctx context.Context, r request, result any) error {
	return c.send(ctx, r, func(response *http.Response) error {
		body, err := io.ReadAll(response.Body)
		if err != nil || result == nil {
			return err
		}
		return json.Unmarshal(body, result)
	})
}

func (c *Client) readProblem(response *http.Response) error {
	if response.Header.Get("Content-Type") != "application/problem+json" {
		return &Error{"", c.address + " responds with " + response.Status + ": is it the local API?"}
	}
	var problem struct{ Type, Detail string }
	if err := json.NewDecoder(response.Body).Decode(&problem); err != nil {
		return err
	}
	return &Error{problem.Type[strings.LastIndex(problem.Type, ":")+1:], problem.Detail}
}
