package fhir

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/audit/recorder"
	"osteon/dicomsvc/dicomweb"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// Path is where a Server is mounted.
const Path = "/fhir"

const mediaFHIR = "application/fhir+json"

// Config is what a Server needs. Archive, Identify, Now and Log are required.
type Config struct {
	Archive *dicomsvc.Archive
	// Identify names the caller of a request. It refuses a caller with a *dicomweb.CallerError.
	Identify func(*http.Request) (catalog.Principal, error)
	// InScope reports whether the caller's SMART scopes allow a read ('r') or a search ('s') of a
	// resource type. nil allows all.
	InScope func(p catalog.Principal, resource string, interaction byte) bool
	// Provider describes the authorization server of SMART apps. It returns status.ErrNotFound if
	// there is none. It may be nil.
	Provider func(context.Context) (Provider, error)
	// Issuer is the default Issuer of Patient ID.
	Issuer string
	// PublicRoot is the absolute URL of DICOMweb. If it is empty, each request tells the URL.
	PublicRoot string
	// Origins are the web origins whose pages may read answers; "*" is any.
	Origins []string
	// LocalTime returns the time zone of stored times that name no offset. If it is nil or returns
	// nil, the zone of Now applies.
	LocalTime func() *time.Location
	// MAC is a keyed hash that all nodes share. It keys the encryption of paging cursors. If it is
	// nil, links have only an offset.
	MAC func(label string, parts ...[]byte) [32]byte
	// Version is the version of the software.
	Version string
	Now     func() time.Time
	Log     *slog.Logger
}

// A Server answers FHIR requests. It is safe for concurrent use.
type Server struct {
	cfg     Config
	started time.Time
}

// New returns a Server.
func New(cfg Config) *Server { return &Server{cfg: cfg, started: cfg.Now()} }

// A request is one HTTP request and what has been learned about it.
type request struct {
	cfg    *Config
	params url.Values
	// base and dicomweb are the absolute URLs of the two services.
	base, dicomweb string
	zone           *time.Location
	// lenient is set if the client prefers unknown parameters to be ignored.
	lenient bool

	who catalog.Principal
	// ctx keeps lookups out of the audit log. The request's own call records what the answer shows.
	ctx context.Context
	// corrected caches correctedAt.
	corrected map[catalog.PatientKey]time.Time
	// cautioned caches cautions.
	cautioned *query.Cautions
	warnings  []issue
	// verdict is that of the whole answer, and panel judges its studies.
	verdict verdict.Verdict
	panel   *query.Panel
}

// ServeHTTP answers one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// Not every ResponseWriter supports deadlines, and those without them need none.
	control, until := http.NewResponseController(w), s.cfg.Now().Add(transferPatience)
	_, _ = control.SetReadDeadline(until), control.SetWriteDeadline(until)
	h := w.Header()
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'; sandbox")
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Type", mediaFHIR+"; charset=utf-8")
	path := strings.Trim(strings.TrimPrefix(r.URL.Path, Path), "/")
	s.allowOrigin(h, r, path)
	if r.Method == http.MethodOptions {
		h.Set("Allow", methodsOf(path))
		w.WriteHeader(http.StatusNoContent)
		return
	}
	answer, err := s.answer(h, r, path)
	code := http.StatusOK
	if err != nil {
		p := problemOf(err)
		answer, code = p.outcome(), p.status
		s.explain(h, r, path, p, err)
	}
	w.WriteHeader(code)
	out := json.NewEncoder(w)
	out.SetEscapeHTML(false)
	if r.URL.Query().Get("_pretty") == "true" {
		out.SetIndent("", "  ")
	}
	_ = out.Encode(answer) // fails only if the client has gone
}

// explain sets the header fields of a refusal, and logs a failure of this node.
func (s *Server) explain(h http.Header, r *http.Request, path string, p *problem, cause error) {
	switch {
	case p.status == http.StatusUnauthorized:
		h.Set("WWW-Authenticate", `Bearer realm="fhir"`)
	case p.status == http.StatusForbidden:
		h.Set("WWW-Authenticate", `Bearer realm="fhir", error="insufficient_scope"`)
	case p.status == http.StatusMethodNotAllowed:
		h.Set("Allow", methodsOf(path))
	case p.status == http.StatusInternalServerError && r.Context().Err() == nil:
		s.cfg.Log.Error("FHIR request failed", "err", cause)
	}
	if p.retryAfter > 0 {
		h.Set("Retry-After", strconv.Itoa(int(p.retryAfter.Seconds())))
	}
}

// allowOrigin adds the CORS fields. SMART requires that any origin can read the two public documents.
func (s *Server) allowOrigin(h http.Header, r *http.Request, path string) {
	h.Add("Vary", "Origin")
	origin := r.Header.Get("Origin")
	allowed := path == pathMetadata || path == pathSMART || slices.Contains(s.cfg.Origins, origin) || slices.Contains(s.cfg.Origins, "*")
	if origin == "" || !allowed {
		return
	}
	h.Set("Access-Control-Allow-Origin", origin)
	h.Set("Access-Control-Expose-Headers", "Retry-After, WWW-Authenticate, "+verdict.CodeField+", "+verdict.MissingField)
	if r.Method == http.MethodOptions {
		h.Set("Access-Control-Allow-Methods", methodsOf(path))
		h.Set("Access-Control-Allow-Headers", "Accept, Authorization, Cache-Control, Content-Type, Prefer")
		h.Set("Access-Control-Max-Age", "600")
	}
}

func methodsOf(path string) string {
	if strings.HasSuffix(path, "/_search") {
		return "GET, HEAD, OPTIONS, POST"
	}
	return "GET, HEAD, OPTIONS"
}

// answer returns the resource that a request asks for.
func (s *Server) answer(h http.Header, r *http.Request, path string) (any, error) {
	if !slices.Contains(strings.Split(methodsOf(path), ", "), r.Method) {
		return nil, problemf(http.StatusMethodNotAllowed, "not-supported", "this FHIR server is read-only; use GET, and store images over DICOMweb")
	}
	q, err := s.newRequest(r)
	switch {
	case err != nil:
		return nil, err
	case path == pathMetadata:
		return s.capabilities(q), nil
	case path == pathSMART:
		configuration, err := s.smartConfiguration(r.Context())
		if err == nil {
			h.Set("Content-Type", "application/json")
		}
		return configuration, err
	}
	q.who, err = s.cfg.Identify(r)
	q.who.Door = access.DoorFHIR
	if err != nil {
		s.cfg.Archive.Guard().Audit(r.Context(), access.Record{Who: q.who, Action: access.SignIn, Operation: "FHIR"}, problemOf(err))
		return nil, err
	}
	q.verdict, q.panel = s.cfg.Archive.Ring().Standing(), query.NewPanel(s.cfg.Archive.Queries())
	defer func() { q.verdict.Mark(h) }()
	name, id, _ := strings.Cut(path, "/")
	if patient, inner, _ := strings.Cut(id, "/"); name == "Patient" && slices.Contains(ofPatients, inner) {
		q.params.Add("patient", patient) // a search in the patient's compartment
		name, id = inner, ""
	}
	k := kindNamed(name)
	switch {
	case k == nil:
		return nil, problemf(http.StatusNotFound, "not-supported", "this server has no resource type %.40q; %s/metadata lists the types", name, q.base)
	case strings.ContainsAny(id, "/$") || id == "_history":
		return nil, problemf(http.StatusNotFound, "not-supported", "this server has no histories or operations; use %s/ID or %[1]s?PARAMETERS", name)
	case id == "" || id == "_search":
		return q.guarded(r.Context(), k, 's', "", func() (any, []resource, error) { return q.search(r.Context(), k) })
	}
	return q.guarded(r.Context(), k, 'r', id, func() (any, []resource, error) { return q.read(k, id) })
}

func (s *Server) newRequest(r *http.Request) (*request, error) {
	params, err := paramsOf(r)
	if err != nil {
		return nil, err
	}
	if !acceptsJSON(params.Get("_format"), strings.Join(r.Header.Values("Accept"), ",")) {
		return nil, problemf(http.StatusNotAcceptable, "not-supported", "this server answers in JSON only; accept %s", mediaFHIR)
	}
	q := &request{
		cfg: &s.cfg, params: params, dicomweb: dicomweb.Root(r, s.cfg.PublicRoot, "/dicom-web"), zone: s.cfg.Now().Location(),
		lenient:   strings.Contains(strings.Join(r.Header.Values("Prefer"), ","), "handling=lenient"),
		corrected: map[catalog.PatientKey]time.Time{},
	}
	q.base = sibling(q.dicomweb)
	if s.cfg.LocalTime != nil {
		if zone := s.cfg.LocalTime(); zone != nil {
			q.zone = zone
		}
	}
	return q, nil
}

// sibling returns the URL of the FHIR service, which lies beside DICOMweb.
func sibling(dicomwebRoot string) string {
	if strings.Count(dicomwebRoot, "/") > len("//") {
		dicomwebRoot = dicomwebRoot[:strings.LastIndexByte(dicomwebRoot, '/')]
	}
	return dicomwebRoot + Path
}

// paramsOf returns the parameters in the URL and, for a POST, those in the body.
func paramsOf(r *http.Request) (url.Values, error) {
	raw := r.URL.RawQuery
	if r.Method == http.MethodPost {
		body, err := io.ReadAll(io.LimitReader(r.Body, queryBytesMax+1))
		if err != nil {
			return nil, invalid("the body of the request cannot be read; send it again")
		}
		if media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); len(body) > 0 && media != "application/x-www-form-urlencoded" {
			return nil, problemf(http.StatusUnsupportedMediaType, "not-supported", "send the parameters as application/x-www-form-urlencoded")
		}
		raw += "&" + string(body)
	}
	if len(raw) > queryBytesMax {
		return nil, problemf(http.StatusBadRequest, "too-long", "the parameters are longer than %d bytes; split the search", queryBytesMax)
	}
	params, err := url.ParseQuery(raw)
	if err != nil {
		return nil, invalid("the parameters are not URL-encoded: %v", err)
	}
	return params, nil
}

func acceptsJSON(format, accept string) bool {
	if format != "" {
		return strings.Contains(format, "json")
	}
	return accept == "" || strings.Contains(accept, "json") || strings.Contains(accept, "*/*") || strings.Contains(accept, "application/*")
}

// guarded runs an interaction as one call of the guard, and records the resources that it shows.
// id is that of a read.
func (q *request) guarded(ctx context.Context, k *kind, interaction byte, id string, run func() (any, []resource, error)) (answer any, err error) {
	operation := "FHIR read "
	if interaction == 's' {
		operation = "FHIR search "
	}
	audited := &access.Request{Operation: operation + k.name}
	if k.name == "ImagingStudy" && usable(id) != nil { // a refused read names its study too
		audited.Study = id
	}
	ctx = access.WithRequest(ctx, audited)
	ctx = recorder.WithQuery(ctx, func() audit.Query {
		return recorder.URLQuery(strings.TrimSuffix(k.name+"/"+id, "/"), q.params)
	})
	call, err := q.cfg.Archive.Guard().Begin(q.who, k.action)
	defer func() { call.End(ctx, err) }()
	switch {
	case errors.Is(err, status.ErrDenied):
		return nil, problemf(http.StatusForbidden, "forbidden", "your roles or scopes do not allow reading %s; ask an administrator for a role that can view studies", k.name)
	case err != nil:
		return nil, err
	case !q.inScope(k.name, interaction):
		return nil, problemf(http.StatusForbidden, "forbidden", "the token's scopes do not allow this; ask for the scope patient/%s.read", k.name)
	}
	if err := q.cfg.Archive.Backlog().Ready(); err != nil {
		return nil, err
	}
	q.who, q.ctx = call.Who, access.Undisclosed(ctx)
	answer, shown, err := run()
	for _, r := range shown {
		call.Instances++
		for _, s := range r.subjects {
			call.Show(ctx, s.Study, s.Patient)
		}
	}
	return answer, err
}

// inScope reports whether the caller's scopes allow an interaction. The Endpoint tells nothing
// about a patient, so it needs no scope of its own.
func (q *request) inScope(resource string, interaction byte) bool {
	return q.cfg.InScope == nil || resource == "Endpoint" || q.cfg.InScope(q.who, resource, interaction)
}
