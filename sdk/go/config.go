package quorate

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
)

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

// Watch is like [Client.Follow], for a program that takes every revision.
func (c *Client) Watch(ctx context.Context, name string, changed func(Config)) error {
	return c.Follow(ctx, name, func(config Config) error {
		changed(config)
		return nil
	})
}

// Follow calls take with the current revision and after each change, until ctx ends. The pod counts
// as having a revision when take returns nil. After an error the pod rejects the revision, and take
// gets the previous one again. Follow fails earlier only if the first read or call does.
func (c *Client) Follow(ctx context.Context, name string, take func(Config) error) error {
	config, err := c.Config(ctx, name)
	if err != nil {
		return err
	}
	s := &subscriber{client: c, config: config}
	s.connect(ctx)
	defer s.leave()
	if err := s.offer(take); err != nil {
		return err
	}
	for s.next(ctx) {
		if err := s.offer(take); err != nil {
			slog.Error("quorate: the callback refused", "config", s.config, "error", typeOf(err))
		}
	}
	return ctx.Err()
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
