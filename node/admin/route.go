package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/textfile"
	"osteon/dicomsvc/verdict"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// A Route is one operation of the API.
type Route struct {
	Method string
	// Path is a pattern of http.ServeMux. A segment in braces is a parameter.
	Path string
	// Action is the permission that the caller needs, or Anyone, or SignedIn.
	Action access.Action
	// Summary describes the operation in one sentence.
	Summary string
	Handler
}

// These values of Route.Action are no permissions, and the policy is not asked about them.
const (
	// Anyone marks a route that needs no credential, such as the sign-in. The HTTP port does not
	// authenticate its callers, so the handler sees an anonymous principal.
	Anyone access.Action = "anyone"
	// SignedIn marks a route for every caller with a valid credential, such as the sign-out.
	SignedIn access.Action = "signed-in"
)

// Guarded reports whether the policy decides who may call the route.
func (r Route) Guarded() bool { return r.Action != Anyone && r.Action != SignedIn }

// A Handler serves a route and describes its request and answer. The description is derived from
// the signature of the function that does the work, so the two cannot differ.
type Handler struct {
	Request, Answer Body
	// RequestBytesMax bounds a request in JSON.
	RequestBytesMax int64
	// Query names the query parameters. The handler sees no others.
	Query []string
	// Required names those of Query without which the handler fails.
	Required []string
	// OnPort is set when the HTTP port serves the route too, under /admin.
	OnPort bool
	// WithinLimits is set when the route serves a caller whose role is limited to some studies.
	WithinLimits bool
	// Paged is set when the answer may be one page of a list, with a Link header to the next.
	Paged bool

	serve func(*response, call) error
}

// A Body describes the body of a request or an answer. The zero value means that there is none.
type Body struct {
	Format Format
	// Type is the Go type of the JSON value, or of each line. It is nil for other formats.
	Type reflect.Type
	// MediaType is set for FormatBytes if the bytes have a more specific type than octet-stream.
	MediaType string
}

// A Format is the encoding of a Body.
type Format string

// The formats of bodies.
const (
	FormatJSON  Format = "json"  // one JSON value
	FormatLines Format = "lines" // one JSON value on each line
	FormatBytes Format = "bytes" // a stream that the route's summary describes
	// FormatRedirect is an answer with status 303 and no body.
	FormatRedirect Format = "redirect"
)

// A call is one authorized request. It lives only as long as the request does.
type call struct {
	ctx context.Context
	// by is the caller. A handler passes it to every operation and proposal.
	by catalog.Principal
	// blind is set if the route reports on the ring and the caller may see no patient data.
	blind bool
	path  func(name string) string
	query url.Values
	body  io.ReadCloser
	// request gives the handlers of sign-in the headers, the cookies and the TLS state.
	request *http.Request
	// header is the header of the answer. It is sent with an error too.
	header http.Header
	// visit is the request's audit record. It is nil for callers in Go.
	visit *visit
	// verdict goes into the header of the answer. A handler adds those of its listings.
	verdict *verdict.Verdict
}

// setCookie adds a cookie to the answer.
func (c call) setCookie(cookie *http.Cookie) { c.header.Add("Set-Cookie", cookie.String()) }

// uid returns the path parameter uid in its clean form.
func (c call) uid() string { return typedUID(c.path("uid")) }

// none is the answer of a route that reports only success.
type none = struct{}

// answer makes a handler that reads no body and answers in JSON. If the answer is a list, the caller
// may ask for it in pages.
func answer[A any](f func(call) (A, error)) Handler {
	if t := reflect.TypeFor[A](); t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8 {
		return whole(inPages(f)).withPages()
	}
	return whole(f)
}

// whole makes a handler that answers with the result of f in JSON.
func whole[A any](f func(call) (A, error)) Handler {
	return Handler{Answer: Body{Format: FormatJSON, Type: reflect.TypeFor[A]()}, serve: func(w *response, c call) error {
		value, err := f(c)
		if err != nil {
			return err
		}
		c.visit.noteAnswer(value)
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(value) // a client that went away is nobody's fault
		return nil
	}}
}

// answerTo is answer for requests whose body, of max bytes at most, is a Q in JSON.
func answerTo[Q, A any](max int64, f func(call, Q) (A, error)) Handler {
	h := whole(func(c call) (a A, err error) {
		var req Q
		if err := readRequest(c.body, max, &req); err != nil {
			return a, err
		}
		c.visit.noteRequest(req)
		return f(c, req)
	})
	h.Request, h.RequestBytesMax = Body{Format: FormatJSON, Type: reflect.TypeFor[Q]()}, max
	return h
}

// upload is answer for requests whose body is a stream. f must bound what it reads.
func upload[A any](f func(call, io.Reader) (A, error)) Handler {
	h := whole(func(c call) (A, error) { return f(c, c.body) })
	h.Request = Body{Format: FormatBytes}
	return h
}

// download makes a handler that answers with a stream of bytes.
func download(f func(*response, call) error) Handler {
	return Handler{Answer: Body{Format: FormatBytes}, serve: f}
}

// redirect makes a handler that sends a browser to the URL that f returns.
func redirect(f func(call) (string, error)) Handler {
	return Handler{Answer: Body{Format: FormatRedirect}, serve: func(w *response, c call) error {
		to, err := f(c)
		if err != nil {
			return err
		}
		w.Header().Set("Location", to)
		w.WriteHeader(http.StatusSeeOther)
		return nil
	}}
}

// linesTo is answerTo for answers that consist of lines of JSON, each an L.
func linesTo[Q, L any](max int64, f func(lines[L], call, Q) error) Handler {
	return Handler{
		Request: Body{Format: FormatJSON, Type: reflect.TypeFor[Q]()}, RequestBytesMax: max, Answer: Body{Format: FormatLines, Type: reflect.TypeFor[L]()},
		serve: func(w *response, c call) error {
			var req Q
			if err := readRequest(c.body, max, &req); err != nil {
				return err
			}
			return f(lines[L]{w}, c, req)
		},
	}
}

func (h Handler) withQuery(names ...string) Handler {
	h.Query = slices.Concat(names, h.Query)
	return h
}

func (h Handler) requiring(names ...string) Handler {
	h.Required = names
	return h.withQuery(names...)
}

func (h Handler) answering(mediaType string) Handler {
	h.Answer.MediaType = mediaType
	return h
}

func (h Handler) onPort() Handler {
	h.OnPort = true
	return h
}

// A response remembers whether any part of the answer has been written.
type response struct {
	http.ResponseWriter
	verdict *verdict.Verdict
	started bool
}

// warn adds the verdict to the header, unless that has left.
func (w *response) warn() {
	if !w.started {
		w.verdict.Mark(w.Header())
	}
}

func (w *response) Write(p []byte) (int, error) {
	w.warn()
	w.started = true
	return w.ResponseWriter.Write(p)
}

// lines writes an answer line by line. It ignores write errors, because the request's context ends
// when the client goes away.
type lines[L any] struct{ *response }

func (w lines[L]) send(line L) { json.NewEncoder(w).Encode(line) }

func (w lines[L]) flush() { http.NewResponseController(w.ResponseWriter).Flush() }

func readRequest(body io.ReadCloser, max int64, into any) error {
	err := json.NewDecoder(textfile.NewReader(http.MaxBytesReader(nil, body, max))).Decode(into)
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return fmt.Errorf("%w: the request is too large: the limit is %d bytes", config.ErrUsage, max)
	case err != nil:
		return fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	return nil
}
