// Package webclient calls another archive's DICOMweb services (PS3.18): QIDO-RS, WADO-RS and
// STOW-RS. Objects are streamed. Errors hold no query, no secret and no text from the server, since
// these may name a patient.
package webclient

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode"

	"osteon/raft/setting"
)

// A Dialer opens a TCP connection.
type Dialer func(ctx context.Context, network, address string) (net.Conn, error)

// A Client calls one server. It is for one goroutine.
type Client struct {
	server setting.WebPeer
	*shared
	http *http.Client
	log  *slog.Logger
	// isProbing is set during Ping, which reports a busy server instead of waiting for it.
	isProbing bool
	// longest holds the longest page so far, by level. A shorter page was not capped.
	longest map[string]int
}

// Check returns an error that says what is wrong with the settings of a server.
func Check(s setting.WebPeer) error {
	if err := checkRenewal(s); err != nil {
		return err
	}
	u, err := url.Parse(s.URL)
	switch {
	case err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" || len(s.URL) > urlBytesMax:
		return errors.New("the DICOMweb URL is not valid: give the base URL, such as https://pacs.example.org/dicom-web")
	case u.User != nil:
		return errors.New("the DICOMweb URL contains a user or password: give them separately, so that they stay secret")
	case strings.ContainsAny(s.URL, "?#") || strings.HasSuffix(strings.TrimRight(u.Path, "/"), "/studies"):
		return errors.New("the DICOMweb URL must be the base URL: leave out /studies, and anything from ? or # on")
	case s.Token != "" && s.User+s.Password != "":
		return errors.New("give either a token or a user with a password, not both")
	case (s.User == "") != (s.Password == ""):
		return errors.New("give both the user and the password")
	case strings.Contains(s.User, ":"):
		return errors.New("the user name contains a colon, which HTTP Basic authentication does not allow")
	case max(len(s.Token), len(s.User), len(s.Password)) > SecretBytesMax:
		return fmt.Errorf("the token, user or password is longer than %d bytes", SecretBytesMax)
	case strings.ContainsFunc(s.Token+s.User+s.Password, unicode.IsControl):
		return errors.New("the token, user or password contains a line break or another control character")
	case s.CA == "":
		return nil
	case u.Scheme != "https":
		return errors.New("a CA certificate needs a URL that begins with https://")
	case strings.Contains(s.CA, "PRIVATE KEY"):
		return errors.New("the CA file contains a private key: give only the certificate")
	case len(s.CA) > CABytesMax || !x509.NewCertPool().AppendCertsFromPEM([]byte(s.CA)):
		return fmt.Errorf("the CA is not valid: give up to %d KiB of PEM text with BEGIN CERTIFICATE", CABytesMax>>10)
	}
	return nil
}

// New returns a client for a server whose settings passed Check. It connects when it is first used.
func New(server setting.WebPeer, dial Dialer) *Client {
	return (&Pool{Dial: dial}).Client(server)
}

// Close ends the open connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// SameOrigin reports whether two URLs have the same scheme, host and port.
func SameOrigin(a, b string) bool {
	x, errX := url.Parse(a)
	y, errY := url.Parse(b)
	return errX == nil && errY == nil && x.Scheme == y.Scheme && strings.EqualFold(x.Host, y.Host)
}

// ErrRedirect means that the server redirects to a place where the client does not follow.
var ErrRedirect = errors.New("the DICOMweb server redirects to another host, in a loop, or for a store: register the final URL")

// checkRedirect keeps secrets and patient data at the registered server.
func checkRedirect(next *http.Request, via []*http.Request) error {
	if len(via) > redirectsMax || via[0].Method != http.MethodGet || !SameOrigin(next.URL.String(), via[0].URL.String()) {
		return ErrRedirect
	}
	return nil
}

// An HTTPError is an answer with a status other than success.
type HTTPError struct{ Status int }

func (e *HTTPError) Error() string {
	advice := "see its log"
	switch e.Status {
	case http.StatusUnauthorized, http.StatusForbidden:
		advice = "check the token or password, and its rights at the server"
	case http.StatusNotFound:
		advice = "check the base URL, and that the server has the study"
	case http.StatusTooManyRequests:
		advice = "try again later, or raise its quota"
	case http.StatusProxyAuthRequired:
		advice = "check the user and password in the node's HTTP_PROXY"
	case http.StatusNotAcceptable:
		advice = "it must offer DICOM JSON, and instances in their stored transfer syntax"
	}
	return fmt.Sprintf("the DICOMweb server answered %d %s: %s", e.Status, http.StatusText(e.Status), advice)
}

// WithRetryAfter adds the header Retry-After of an answer to its error, for the outgoing queue.
func WithRetryAfter(err error, answer http.Header) error {
	if after := answer.Get("Retry-After"); err != nil && after != "" {
		return retryLater{err, after}
	}
	return err
}

type retryLater struct {
	error
	after string
}

func (e retryLater) Unwrap() error      { return e.error }
func (e retryLater) RetryAfter() string { return e.after }

// StatusOf returns the HTTP status of an *HTTPError, and 0 for any other error.
func StatusOf(err error) int {
	var answer *HTTPError
	if errors.As(err, &answer) {
		return answer.Status
	}
	return 0
}

// ErrAnswer means that the server's answer is not DICOMweb, or was broken off.
var ErrAnswer = errors.New("the answer of the DICOMweb server cannot be read")

var errSilent = fmt.Errorf("the DICOMweb server was silent for %v", patience)

// do sends a request. The caller closes the body of the response, whatever its status is.
func (c *Client) do(ctx context.Context, method, path string, header http.Header, body io.Reader) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	watchdog := time.AfterFunc(patience, func() { cancel(errSilent) })
	defer watchdog.Stop()
	if body != nil {
		body = upload{body, watchdog}
	}
	request, err := http.NewRequestWithContext(ctx, method, c.server.URL+path, body)
	var response *http.Response
	if err == nil {
		request.Header = header
		response, err = c.authorized(request)
	}
	if err != nil {
		cancel(nil)
		if errors.Is(err, ErrToken) {
			return nil, err
		}
		var withURL *url.Error
		if errors.As(err, &withURL) {
			err = withURL.Err
		}
		return nil, fmt.Errorf("call the DICOMweb server: %w", err)
	}
	response.Body = &download{response.Body, watchdog, cancel}
	return response, nil
}

// An upload restarts the watchdog whenever the server takes more bytes.
type upload struct {
	body     io.Reader
	watchdog *time.Timer
}

func (u upload) Read(b []byte) (int, error) {
	u.watchdog.Reset(patience)
	return u.body.Read(b)
}

// A download runs the watchdog only while it waits for the server, so that a reader may be slow.
type download struct {
	body     io.ReadCloser
	watchdog *time.Timer
	cancel   context.CancelCauseFunc
}

func (d *download) Read(b []byte) (int, error) {
	d.watchdog.Reset(patience)
	defer d.watchdog.Stop()
	return d.body.Read(b)
}

func (d *download) Close() error {
	defer d.cancel(nil)
	return d.body.Close()
}
