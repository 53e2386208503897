package quorate

import (
	"net/http"
	"strings"
	"sync"
)

const mostSubjects = 4096

// subjects are the locks, counters and queues for which the pod was seen to have the rights. An API
// server that is starting answers 401, 403 and 404, so for these that is an outage.
type subjects struct {
	guard         sync.Mutex
	newer, former map[string]bool
}

// subject names the lock, counter or queue of a request, and is empty for others.
func (r request) subject() string {
	switch r.path[0] {
	case "locks", "counters", "queues":
		return strings.Join(r.path[:2], "/")
	case "clusterquorums":
		return strings.Join(r.path[:4], "/")
	}
	return ""
}

func (s *subjects) add(r request) {
	s.guard.Lock()
	defer s.guard.Unlock()
	if s.newer == nil || len(s.newer) >= mostSubjects {
		s.newer, s.former = map[string]bool{}, s.newer
	}
	s.newer[r.subject()] = true
}

func (s *subjects) has(r request) bool {
	s.guard.Lock()
	defer s.guard.Unlock()
	subject := r.subject()
	return subject != "" && (s.newer[subject] || s.former[subject])
}

// excuse lets a problem match ErrUnavailable too, if it may be that of a starting API server.
func (s *subjects) excuse(r request, err error) error {
	// Leases are the sidecar's own.
	isOfLease := r.method == http.MethodPut || r.method == http.MethodDelete
	if (isKind(err, "rejected") || isKind(err, "unknown") && !isOfLease) && s.has(r) {
		return passing{err}
	}
	return err
}

type passing struct{ error }

func (p passing) Unwrap() error { return p.error }

func (passing) Is(target error) bool { return target == ErrUnavailable }
