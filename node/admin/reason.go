package admin

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"osteon/dicomsvc/audit/recorder"
	"osteon/node/config"
)

const (
	// reasonHeader says why the caller sends a request, in percent-encoded UTF-8.
	reasonHeader = "Osteon-Reason"
	// reasonRunesMax keeps a reason within the 2,048 bytes of a text in the audit log.
	reasonRunesMax = 500
)

// WithReason returns a client of the same node whose requests carry reason into the audit log.
func (c *Client) WithReason(reason string) *Client {
	with := c.ringClient.conn
	with.reason = reason
	return newClient(with)
}

// withReason returns a copy of r whose audit records carry the reason in its header. After an error
// it returns r itself, and the request must not be carried out without its reason.
func withReason(r *http.Request) (*http.Request, error) {
	reason, err := parseReason(r.Header.Get(reasonHeader))
	if err != nil || reason == "" {
		return r, err
	}
	return r.WithContext(recorder.WithReason(r.Context(), reason)), nil
}

// parseReason decodes a reason and puts it on one line.
func parseReason(header string) (string, error) {
	text, err := url.PathUnescape(header)
	reason := strings.Join(strings.Fields(text), " ")
	switch {
	case err != nil || !utf8.ValidString(reason) || strings.ContainsFunc(reason, unicode.IsControl):
		return "", fmt.Errorf("%w: %s: want printable text in percent-encoded UTF-8; write %%25 for a percent sign", config.ErrUsage, reasonHeader)
	case utf8.RuneCountInString(reason) > reasonRunesMax:
		return "", fmt.Errorf("%w: the reason is too long; shorten it to %d characters", config.ErrUsage, reasonRunesMax)
	}
	return reason, nil
}
