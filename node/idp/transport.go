package idp

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"time"
)

const (
	// timeout bounds one exchange with a provider.
	timeout = 10 * time.Second
	// answerBytesMax bounds one answer of an OpenID provider.
	answerBytesMax = 1 << 20
	// connectionsMax bounds the connections to one provider, so that strangers cannot flood it.
	connectionsMax = 16
)

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// isLoopback reports whether a host name or an address means this machine.
func isLoopback(host string) bool {
	addr, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && addr.IsLoopback()
}

// checkWebURL accepts an https URL, or an http URL of this machine.
func checkWebURL(address string) error {
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Hostname() == "" || u.User != nil || u.Fragment != "":
		return errors.New("want a URL such as https://login.example.org, without a user or a fragment")
	case u.Scheme != "https" && (u.Scheme != "http" || !isLoopback(u.Hostname())):
		return errors.New("want https, because http would expose passwords and tokens")
	}
	return nil
}

// trusting returns TLS settings that trust the certificates in ca, or the system's if ca is empty.
func trusting(ca string, now func() time.Time) (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, Time: now}
	if ca != "" {
		cfg.RootCAs = x509.NewCertPool()
		if !cfg.RootCAs.AppendCertsFromPEM([]byte(ca)) {
			return nil, errors.New("the CA file holds no certificate in PEM")
		}
	}
	return cfg, nil
}

// newWebClient returns a client for an OpenID provider. It follows no redirect and keeps no idle
// connection, so nobody has to close it.
func newWebClient(dial dialFunc, trust *tls.Config) *http.Client {
	return &http.Client{
		Timeout:       timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: webTransport{&http.Transport{
			Proxy: http.ProxyFromEnvironment, DialContext: dial, TLSClientConfig: trust, TLSHandshakeTimeout: timeout,
			DisableKeepAlives: true, MaxConnsPerHost: connectionsMax, MaxResponseHeaderBytes: answerBytesMax,
		}},
	}
}

// webTransport refuses endpoints without TLS and bounds each answer.
type webTransport struct{ next http.RoundTripper }

func (t webTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := checkWebURL(r.URL.String()); err != nil {
		return nil, fmt.Errorf("the provider names an unsafe endpoint: %w", err)
	}
	res, err := t.next.RoundTrip(r)
	if err == nil {
		res.Body = http.MaxBytesReader(nil, res.Body, answerBytesMax)
	}
	return res, err
}

// A statusError is an answer whose status is not 200.
type statusError struct {
	url  string
	code int
}

func (e statusError) Error() string { return fmt.Sprintf("%s answered with status %d", e.url, e.code) }

// isRefusal reports whether the provider understood a request and turned it down.
func isRefusal(err error) bool {
	var status statusError
	return errors.As(err, &status) && status.code/100 == 4 && status.code != http.StatusTooManyRequests
}

// fetchJSON sends a request and decodes an answer with status 200.
func fetchJSON(client *http.Client, r *http.Request, into any) error {
	r.Header.Set("Accept", "application/json")
	res, err := client.Do(r)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return statusError{r.URL.String(), res.StatusCode}
	}
	if err := json.NewDecoder(res.Body).Decode(into); err != nil {
		return fmt.Errorf("read the answer of %s: %w", r.URL, err)
	}
	return nil
}

// A semaphore admits as many holders as its capacity.
type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s semaphore) release() { <-s }
