package quorate

import "errors"

// Errors to compare with [errors.Is].
var (
	// ErrBusy means that others held the lock for the whole wait.
	ErrBusy = errors.New("others hold the lock")
	// ErrLost means that a lock or message is no longer held, or is about to expire.
	ErrLost = errors.New("no longer held")
	// ErrUnavailable means that the operation is not possible now, and nothing was changed.
	ErrUnavailable = errors.New("currently unavailable")
	// ErrUncertain means that no result arrived, so the operation may have been done.
	ErrUncertain = errors.New("the outcome is unknown")
)

// Error is a failed operation.
type Error struct {
	// Kind is the local API's problem type, such as "bounds".
	Kind string
	// Detail says what happened, and what to do.
	Detail string
}

func (e *Error) Error() string { return e.Detail }

// Unwrap returns the package's error for the kind, if there is one.
func (e *Error) Unwrap() error {
	switch e.Kind {
	case "lock-busy":
		return ErrBusy
	case "gone":
		return ErrLost
	case "unavailable", "too-many", "lock-full":
		return ErrUnavailable
	case "uncertain":
		return ErrUncertain
	}
	return nil
}

func isKind(err error, kind string) bool {
	var problem *Error
	return errors.As(err, &problem) && problem.Kind == kind
}

func isTransient(err error) bool {
	return errors.Is(err, ErrUnavailable) || errors.Is(err, ErrUncertain)
}
