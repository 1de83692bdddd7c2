package people

import (
	"errors"
	"net/http"
	"sync"
	"time"
)

// reasonsMax bounds the refusals that a node logs in one minute, because strangers can cause them.
const reasonsMax = 60

// recentReasons holds the reasons that were logged within the last minute.
type recentReasons struct {
	mu     sync.Mutex
	since  time.Time
	logged map[string]bool
}

func (r *recentReasons) admit(reason string, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.since).Abs() >= time.Minute {
		r.since, r.logged = now, map[string]bool{}
	}
	if r.logged[reason] || len(r.logged) >= reasonsMax {
		return false
	}
	r.logged[reason] = true
	return true
}

// LogRefusal logs why a provider's user was refused, each reason once a minute at most. It ignores
// an error that is no refusal. from is the caller's IP address.
func (s *Service) LogRefusal(from string, err error) {
	r, ok := errors.AsType[*Refusal](err)
	refused := errors.Is(err, ErrRejected) || ok && r.Status <= http.StatusForbidden
	if refused && s.reasons.admit(err.Error(), s.now()) {
		s.log.Warn("token or sign-in refused", "from", from, "reason", err.Error())
	}
}
