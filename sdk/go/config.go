package quorate

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"time"
)

// A stream of events is replaced after this time, in case it has silently died.
const streamLifetime = time.Minute

// Config is one revision of a config.
type Config struct {
	Name     string
	Revision int64
	Hash     string
	// Files has the content of all files, by path.
	Files map[string][]byte
}

// String leaves out the files, which may hold secrets.
func (c Config) String() string { return fmt.Sprintf("%s at revision %d", c.Name, c.Revision) }

// LogValue keeps the files out of structured logs.
func (c Config) LogValue() slog.Value { return slog.StringValue(c.String()) }

// Config returns all files of the revision that the pod has now.
func (c *Client) Config(ctx context.Context, name string) (Config, error) {
	config := Config{Name: name}
	err := c.retry(ctx, true, func() error {
		_, err := c.refresh(ctx, &config)
		return err
	})
	return config, err
}

// Watch calls changed with the current revision and after each change, until ctx ends. It fails
// earlier only if the first read does.
func (c *Client) Watch(ctx context.Context, name string, changed func(Config)) error {
	config, err := c.Config(ctx, name)
	if err != nil {
		return err
	}
	changed(config)
	events := newRequest(http.MethodGet, "events")
	events.wait = streamLifetime
	var pauses backoff
	for {
		// Each stream begins with an event for every config, so no change is missed.
		err := c.send(ctx, events, func(response *http.Response) error {
			lines := bufio.NewScanner(response.Body)
			for lines.Scan() {
				if lines.Text() != "event: config" {
					continue
				}
				isNew, err := c.refresh(ctx, &config)
				if err != nil {
					return err
				}
				if pauses = (backoff{}); isNew {
					changed(config)
				}
			}
			return lines.Err()
		})
		if !Sleep(ctx, pauses.after(err)) {
			return ctx.Err()
		}
	}
}

// refresh replaces config if the pod has another revision, and reports whether it has.
func (c *Client) refresh(ctx context.Context, config *Config) (bool, error) {
	var status struct {
		Revision      int64
		Hash, Problem string
		Files         []struct{ Path string }
	}
	name := config.Name
	if err := c.call(ctx, newRequest(http.MethodGet, "configs", name), &status); err != nil {
		return false, err
	}
	if status.Hash == "" {
		return false, &Error{"unavailable", "config " + name + " has no files yet: " + status.Problem}
	}
	if status.Revision == config.Revision && status.Hash == config.Hash {
		return false, nil
	}
	files := make(map[string][]byte, len(status.Files))
	for _, file := range status.Files {
		path := append([]string{"configs", name, "files"}, strings.Split(file.Path, "/")...)
		var hash string
		err := c.send(ctx, newRequest(http.MethodGet, path...), func(r *http.Response) (err error) {
			hash = r.Header.Get("Quorate-Hash")
			files[file.Path], err = io.ReadAll(r.Body)
			return err
		})
		if err != nil && !isKind(err, "unknown") {
			return false, err
		}
		if hash != status.Hash {
			return false, &Error{"unavailable", "config " + name + " changed while it was read"}
		}
	}
	*config = Config{name, status.Revision, status.Hash, files}
	return true, nil
}
