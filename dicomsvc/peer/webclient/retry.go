package webclient

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/internal/job"
)

// get returns a successful response, or an error. It repeats the request with a new token, and
// after the pause that a busy server needs.
func (c *Client) get(ctx context.Context, path, accept string) (*http.Response, error) {
	var waited time.Duration
	for failures, renewals := 0, 0; ; {
		if !c.isProbing {
			if err := c.throttle.wait(ctx); err != nil {
				return nil, err
			}
		}
		response, err := c.do(ctx, http.MethodGet, path, http.Header{"Accept": {accept}}, nil)
		if err != nil || response.StatusCode/100 == 2 {
			return response, err
		}
		response.Body.Close()
		code := response.StatusCode
		err = &HTTPError{code}
		if c.RenewsAfter(err) && renewals < renewalsMax {
			renewals++
			continue
		}
		if c.isProbing || code != http.StatusTooManyRequests && code != http.StatusServiceUnavailable {
			return nil, err
		}
		failures, renewals = failures+1, 0
		pause, limit := retryAfter(response.Header), patience
		if pause == 0 {
			if pause = backoff(path, failures); code == http.StatusServiceUnavailable {
				limit = unavailableMax
			}
		}
		if waited >= limit {
			return nil, err
		}
		if waited += pause; waited >= backoffMax {
			c.log.Warn("a DICOMweb server is busy", "url", c.server.URL, "status", code, "retry_in", pause)
		}
		c.throttle.hold(pause, err)
	}
}

// retryAfter returns the pause that an answer asks for (RFC 9110 §10.2.3), or zero. A date is
// compared with the server's own clock.
func retryAfter(answer http.Header) time.Duration {
	text := strings.TrimSpace(answer.Get("Retry-After"))
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return min(time.Duration(seconds)*time.Second, retryAfterMax)
	}
	at, errAt := http.ParseTime(text)
	now, errNow := http.ParseTime(answer.Get("Date"))
	if errAt != nil || errNow != nil {
		return 0
	}
	return min(max(at.Sub(now), 0), retryAfterMax)
}

// backoff returns a growing pause with jitter.
func backoff(path string, failures int) time.Duration {
	return job.Backoff(path, failures, time.Second, backoffMax)
}

// A throttle holds back all reads from a server, since its quota counts them together.
type throttle struct {
	mu    sync.Mutex
	holds int
	ended chan struct{} // closed when the last hold ends
	cause error
}

func (t *throttle) hold(pause time.Duration, cause error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holds++; t.holds == 1 {
		t.ended, t.cause = make(chan struct{}), cause
	}
	time.AfterFunc(pause, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.holds--; t.holds == 0 {
			close(t.ended)
		}
	})
}

func (t *throttle) wait(ctx context.Context) error {
	t.mu.Lock()
	holds, ended, cause := t.holds, t.ended, t.cause
	t.mu.Unlock()
	if holds == 0 {
		return nil
	}
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w (%w)", cause, ctx.Err())
	}
}

// mayPass reports whether the same request may succeed a moment later.
func mayPass(err error) bool {
	switch StatusOf(err) {
	case 0:
		return err != nil && !errors.Is(err, ErrRedirect) && !errors.Is(err, errSilent)
	case http.StatusRequestTimeout, http.StatusInternalServerError, http.StatusBadGateway,
		http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return false
}
