package webhook

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
)

// An Endpoint is a webhook with its own key, for events without patient data. Its host need not be
// among the [Hosts].
type Endpoint struct {
	URL string
	// CA is PEM text, as in Host.
	CA  string
	Key []byte
}

// NewKey returns a signing key, and the secret with which a receiver verifies the signatures.
func NewKey(rand io.Reader) (key []byte, secret string, err error) {
	key = make([]byte, secretBytes)
	if _, err := io.ReadFull(rand, key); err != nil {
		return nil, "", err
	}
	return key, secretPrefix + base64.StdEncoding.EncodeToString(key), nil
}

// Origin returns scheme://host:port of a URL, whose rest may be secret.
// Errors: status.ErrMalformed.
func Origin(url string) (string, error) {
	_, o, err := parseURL(url)
	return o.String(), err
}

// Post signs a JSON body and sends it once. It uses only Dial, Now and Proxy of the Config. Its
// errors name the host, and never the rest of the URL.
func (s *Sink) Post(ctx context.Context, to Endpoint, id string, body []byte) error {
	target, o, err := parseURL(to.URL)
	if err != nil {
		return err
	}
	header, err := s.signedHeader([][]byte{to.Key}, id, body)
	if err != nil {
		return err
	}
	answer, err := s.post(ctx, target, o, to.CA, header, body)
	if err != nil {
		return fmt.Errorf("call %s: %w", o, err)
	}
	if code := answer.StatusCode; code/100 != 2 {
		return fmt.Errorf("%s answered %d %s; check its log, the URL and the secret",
			o, code, http.StatusText(code))
	}
	return nil
}
