package admin

import (
	"cmp"
	"fmt"
	"log/slog"
	"mime"
	"net/http"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/export"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
	"osteon/node/config"
	"osteon/node/member"
)

// exportAPI exports studies, and manages the de-identification profiles.
type exportAPI struct {
	member   *member.Member
	exports  *export.Service
	projects *project.Service
	queries  *query.Service
	log      *slog.Logger
}

// tar answers with a tar of Part 10 files, in order of series and instance.
func (h *exportAPI) tar(w *response, c call) error {
	return h.write(w, c, export.Request{Study: c.uid(), Format: export.Files, Original: c.query.Has("original"), WithIssuer: c.query.Has("with_issuer")}, nil)
}

// files is tar in any format.
func (h *exportAPI) files(w *response, c call) error {
	return h.download(w, c, export.Request{Original: c.query.Has("original"), WithIssuer: c.query.Has("with_issuer")})
}

// deidentified has a route of its own, so that a lost or misspelt parameter cannot yield originals.
func (h *exportAPI) deidentified(w *response, c call) error {
	return h.download(w, c, export.Request{Profile: profileOf(c)})
}

// profileOf returns the profile that a request names, and notes it for the audit log.
func profileOf(c call) string {
	name := cmp.Or(project.Name(c.query.Get("profile")), project.Basic)
	if c.visit != nil {
		c.visit.addObject(fmt.Sprintf("profile=%.40s", name))
	}
	return name
}

func (h *exportAPI) download(w *response, c call, r export.Request) error {
	r.Study, r.Format = c.uid(), export.Format(cmp.Or(c.query.Get("format"), string(export.ZIP)))
	r.Content = access.Content(c.query.Get("content"))
	media, extension := "application/x-tar", ".tar"
	if r.Format == export.ZIP {
		media, extension = "application/zip", ".zip"
	}
	err := h.write(w, c, r, func(uid string) {
		w.Header().Set("Content-Type", media)
		w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": uid + extension}))
		if r.Format != export.ZIP {
			return
		}
		if name, err := h.exports.Name(c.ctx, c.by, r); err == nil { // the export reports what cannot be read
			w.Header().Set("Content-Disposition", export.Attachment(name+extension))
		}
	})
	if err != nil {
		w.Header().Del("Content-Disposition")
	}
	return err
}

func (h *exportAPI) disc(w *response, c call) error {
	r := export.DiscRequest{Content: access.Content(c.query.Get("content")), Tar: true, LeavesOut: c.query.Get("id") != ""}
	r.Judged = func(_ string, v verdict.Verdict) { c.verdict.Add(v) }
	for uid := range strings.FieldsFuncSeq(c.query.Get("studies"), func(r rune) bool { return r == ',' }) {
		r.Studies = append(r.Studies, typedUID(uid))
	}
	if (len(r.Studies) == 0) == (c.query.Get("id") == "") {
		return fmt.Errorf("%w: give either studies, or the id of a patient", config.ErrUsage)
	} else if len(r.Studies) == 0 {
		patient, err := exactPatient(c, h.queries, c.query.Get("id"))
		if err == nil {
			r.Studies, r.MayLackStudies, err = h.exports.StudiesOf(c.ctx, c.by, patient)
			c.verdict.Add(verdict.Verdict{InDoubt: r.MayLackStudies})
		}
		if err != nil {
			return err
		}
	}
	return h.exports.WriteDisc(c.ctx, c.by, r, archiveWriter{w, c}, func(string) {})
}

// An archiveWriter sends the status that fits the call's verdict with the first byte.
type archiveWriter struct {
	*response
	call call
}

func (w archiveWriter) Write(p []byte) (int, error) {
	if status := export.Status(w.call.request, *w.call.verdict); !w.started && status != http.StatusOK {
		w.warn()
		w.WriteHeader(status)
	}
	return w.response.Write(p)
}

func (h *exportAPI) write(w *response, c call, r export.Request, named func(string)) error {
	r.Verdict = c.verdict
	err := h.exports.Write(c.ctx, c.by, r, archiveWriter{w, c}, named)
	if err != nil && w.started {
		h.log.Error("export interrupted", "err", err)
	}
	return err
}

func (h *exportAPI) preview(c call) (export.Preview, error) {
	return h.exports.Preview(c.ctx, c.by, c.uid(), profileOf(c))
}

func (h *exportAPI) pseudonym(c call) (export.Pseudonym, error) {
	return h.exports.Pseudonym(c.ctx, c.by, c.uid(), profileOf(c))
}

func (h *exportAPI) profiles(c call) ([]deid.Profile, error) { return h.projects.Profiles(c.ctx) }

func (h *exportAPI) profile(c call) (deid.Profile, error) {
	return h.projects.Current(c.ctx, c.path("name"))
}

func (h *exportAPI) addProfile(c call, p deid.Profile) (deid.Profile, error) {
	return h.projects.Add(c.ctx, c.by, p)
}

func (h *exportAPI) putProfile(c call, p deid.Profile) (deid.Profile, error) {
	if p.Name != "" && project.Name(p.Name) != project.Name(c.path("name")) {
		return p, fmt.Errorf("%w: a profile cannot be renamed, because its key belongs to its name; add another one", config.ErrUsage)
	}
	return h.projects.Replace(c.ctx, c.by, c.path("name"), p)
}

func (h *exportAPI) removeProfile(c call) (none, error) {
	return none{}, h.projects.Remove(c.ctx, c.by, c.path("name"))
}
