package share

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"osteon/dicomsvc/dicomweb"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/query"
)

// Path precedes the ID in the URL of every link.
const Path = "/share/"

const (
	cookieName = "osteon_link"
	webPrefix  = "/dicom-web"
)

// HandlerConfig is what Service.Handler needs.
type HandlerConfig struct {
	// Page serves the link's page at / and its files under /console/.
	Page   http.Handler
	Codecs pixel.Codecs
	// URL is the address at which recipients reach Path. If it is empty, each request tells it.
	URL string
	// Public replaces URL if it is not nil. It is asked at each request.
	Public interface{ PublicAddress() string }
	// OHIF serves the OHIF viewer under /ohif/. It is nil if the build lacks the viewer.
	OHIF http.Handler
}

// A handler serves these paths below /share/ID, and nothing else:
//
//	GET  /, /console/...  the page, which holds no patient data
//	GET  /ohif/...        the OHIF viewer, which holds none either
//	POST /open            exchanges the secret and the PIN for a cookie
//	GET  /link            describes the open link
//	GET  /dicom-web/...   searches and retrieves the link's studies
//	GET  /zip             sends them as a patient's disc in a ZIP
type handler struct {
	links *Service
	cfg   HandlerConfig
	view  *dicomweb.View
}

// Handler returns the handler of Path. It answers any other path with status 404.
func (s *Service) Handler(cfg HandlerConfig) (http.Handler, error) {
	view, err := dicomweb.NewView(dicomweb.Config{
		Archive: s.cfg.Archive, Prefix: webPrefix, Codecs: cfg.Codecs, Now: s.cfg.Now, Rand: s.cfg.Rand, Log: s.cfg.Log,
	})
	return &handler{links: s, cfg: cfg, view: view}, err
}

// opened describes a link to its holder. The UIDs are those that its DICOMweb service uses.
type opened struct {
	Studies      []string  `json:"studies"`
	Expires      time.Time `json:"expires"`
	Download     bool      `json:"download"`
	Deidentified bool      `json:"deidentified"`
	HeldBack     int       `json:"held_back"`
	OHIF         bool      `json:"ohif"`
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("X-Robots-Tag", "noindex")
	below, isLink := strings.CutPrefix(r.URL.Path, Path)
	id, rest, hasSlash := strings.Cut(below, "/")
	var err error
	switch {
	case !isLink || !isID(id):
		err = errUnknown
	case !hasSlash:
		w.Header().Set("Location", id+"/") // relative, which keeps a proxy's sub-path
		w.WriteHeader(http.StatusFound)
	case rest == "open" && r.Method == http.MethodPost:
		err = h.open(w, r, id)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		err = h.refuse(r, id)
	case rest == "" || strings.HasPrefix(rest, "console/"):
		h.cfg.Page.ServeHTTP(w, withPath(r, "/"+rest))
	case strings.HasPrefix(rest, "ohif/") && h.cfg.OHIF != nil:
		h.cfg.OHIF.ServeHTTP(w, withPath(r, "/"+rest))
	case rest == "link" || rest == "zip" || strings.HasPrefix("/"+rest, webPrefix+"/"):
		err = h.read(w, r, id, rest)
	default:
		err = h.refuse(r, id)
	}
	if err == nil {
		return
	}
	refused, ok := errors.AsType[refusal](err)
	if !ok {
		if refused = errUnavailable; r.Context().Err() == nil {
			h.links.cfg.Log.Warn("link not served", "link", id, "err", err)
		}
	}
	writeJSON(w, refused.status, refused)
}

// refuse records a request that no link allows.
func (h *handler) refuse(r *http.Request, id string) error {
	link, err := h.links.resume(r.Context(), id, addressOf(r), passOf(r))
	if err != nil {
		return err
	}
	h.links.audit(r.Context(), link, addressOf(r), "use link", errRefused)
	return errRefused
}

func (h *handler) open(w http.ResponseWriter, r *http.Request, id string) error {
	var shown struct{ Secret, PIN string }
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(h.links.cfg.Now().Add(openReadMax)) // not every connection has deadlines
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, openBytesMax)).Decode(&shown); err != nil {
		return refuse(http.StatusBadRequest, "usage", "the request cannot be read", `send JSON with the strings "secret" and "pin"`)
	}
	_ = control.SetReadDeadline(time.Time{})
	link, pass, err := h.links.open(r.Context(), id, addressOf(r), shown.Secret, shown.PIN)
	if err != nil {
		return err
	}
	// Without a Path, a browser keeps the cookie for this link alone, under any sub-path of a proxy.
	http.SetCookie(w, &http.Cookie{Name: cookieName, Value: pass, HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: h.isSecure(r)})
	return h.describe(w, r, link)
}

func (h *handler) publicAddress() string {
	if h.cfg.Public != nil {
		return h.cfg.Public.PublicAddress()
	}
	return h.cfg.URL
}

// isSecure reports whether the browser reaches this node, or its proxy, over TLS.
func (h *handler) isSecure(r *http.Request) bool {
	return r.TLS != nil || strings.HasPrefix(dicomweb.Root(r, "", ""), "https:") || strings.HasPrefix(h.publicAddress()+"/", "https://"+r.Host+"/")
}

func (h *handler) viewer(r *http.Request, link *record) (*dicomweb.Viewer, error) {
	path := Path + link.id() + webPrefix
	v := &dicomweb.Viewer{
		Who: holder(link.id(), addressOf(r)), Root: dicomweb.Root(r, "", path), Files: link.Download,
		Source: plain{h.links.cfg.Archive, link.Studies}, Studies: link.Studies, Originals: link.Download,
	}
	if public := h.publicAddress(); public != "" {
		v.Root = strings.TrimSuffix(public, "/") + path
	}
	if link.Profile != "" {
		source, err := h.links.deidentify(r.Context(), link)
		if err != nil {
			return nil, err
		}
		v.Source, v.Studies, v.Originals = source, source.studies, false
	}
	return v, nil
}

func (h *handler) describe(w http.ResponseWriter, r *http.Request, link *record) error {
	v, err := h.viewer(r, link)
	if err != nil {
		return err
	}
	answer := opened{Studies: v.Studies, Expires: link.Expires, Download: link.Download, Deidentified: link.Profile != ""}
	answer.OHIF = h.cfg.OHIF != nil
	if source, ok := v.Source.(*deidentified); ok {
		if answer.HeldBack, err = source.heldBack(r.Context(), v.Who); err != nil {
			return err
		}
	}
	writeJSON(w, http.StatusOK, answer)
	return nil
}

// read serves the paths that need the cookie.
func (h *handler) read(w http.ResponseWriter, r *http.Request, id, rest string) error {
	link, err := h.links.resume(r.Context(), id, addressOf(r), passOf(r))
	if err != nil {
		return err
	}
	if rest == "link" {
		return h.describe(w, r, link)
	}
	v, err := h.viewer(r, link)
	if err != nil {
		return err
	}
	if r = withPath(r, "/"+rest); rest == "zip" {
		study := r.URL.Query().Get("study")
		if study == "" {
			study, v.Singly, v.Source = v.Studies[0], v.Source, together{v.Source, query.Selection{StudyInstanceUIDs: v.Studies}}
		}
		r.URL.Path, r.URL.RawQuery, v.Disc = webPrefix+"/studies/"+study, "", true
		r.Header.Set("Accept", "application/zip; transfer-syntax=*")
	}
	h.view.Serve(unstored{w}, r, v)
	return nil
}

// unstored keeps answers out of the browser's cache, which would outlast the link.
type unstored struct{ http.ResponseWriter }

func (w unstored) WriteHeader(code int) {
	w.forbid()
	w.ResponseWriter.WriteHeader(code)
}

func (w unstored) Write(p []byte) (int, error) {
	w.forbid()
	return w.ResponseWriter.Write(p)
}

func (w unstored) forbid() {
	if h := w.Header(); h.Get("Cross-Origin-Resource-Policy") != "same-origin" {
		h.Set("Cache-Control", "no-store")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
	}
}

func (w unstored) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func withPath(r *http.Request, path string) *http.Request {
	r = r.Clone(r.Context())
	r.URL = &url.URL{Path: path, RawQuery: r.URL.RawQuery}
	return r
}

func passOf(r *http.Request) string {
	if cookie, err := r.Cookie(cookieName); err == nil {
		return cookie.Value
	}
	return ""
}

func addressOf(r *http.Request) string {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return host
}

func writeJSON(w http.ResponseWriter, code int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(code)
	json.NewEncoder(w).Encode(value) // a client that went away is nobody's fault
}
