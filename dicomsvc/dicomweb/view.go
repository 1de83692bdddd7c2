package dicomweb

import (
	"context"
	"io"
	"iter"
	"net/http"
	"slices"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
)

// A Source supplies the studies of a View. Its methods behave like those of dicomsvc.Archive.
type Source interface {
	Search(context.Context, dicomsvc.Principal, *dicomsvc.Query) iter.Seq2[*dicomsvc.Match, error]
	Instances(context.Context, dicomsvc.Principal, query.Selection) iter.Seq2[*retrieve.Instance, error]
	Headers(context.Context, dicomsvc.Principal, query.Selection) iter.Seq2[*retrieve.Described, error]
	Frames(context.Context, dicomsvc.Principal, *retrieve.Instance) (*dicom.FrameTable, error)
	Open(context.Context, dicomsvc.Principal, *retrieve.Instance) (Object, error)
}

// An Object is an open data set of a Source. Its methods behave like those of retrieve.Object.
type Object interface {
	Fetch() error
	io.WriterTo
	io.Closer
	Size() int64
	Section(off, n int64) io.Reader
}

// A Viewer is the caller of one request to a View.
type Viewer struct {
	Who    dicomsvc.Principal
	Source Source
	// Root is the absolute URL of the service as the caller sees it.
	Root string
	// Studies are the Study Instance UIDs that a path may name.
	Studies []string
	// Files allows whole DICOM files. Originals allows the files from which instances were imported.
	Files, Originals bool
	// Disc makes a ZIP a patient's disc; see export.Disc.
	Disc bool
	// Singly lists one study of a disc. It is set if Source lists all Studies, whichever is asked for.
	Singly Source
}

// A View is a read-only DICOMweb service for callers who have been identified already. It serves
// only searches and retrievals, and takes them from each caller's own Source.
type View struct{ server *Server }

// NewView returns a View. It ignores the fields of cfg that identify callers.
func NewView(cfg Config) (*View, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.Identify = func(r *http.Request) (dicomsvc.Principal, error) { return viewerOf(r.Context()).Who, nil }
	return &View{newServer(cfg, viewed{opened{cfg.Archive}})}, nil
}

// Serve answers one request. The path of r begins with Config.Prefix.
func (v *View) Serve(w http.ResponseWriter, r *http.Request, viewer *Viewer) {
	v.server.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), viewerKey{}, viewer)))
}

type viewerKey struct{}

// viewerOf returns nil unless ctx belongs to a request to a View.
func viewerOf(ctx context.Context) *Viewer {
	v, _ := ctx.Value(viewerKey{}).(*Viewer)
	return v
}

// refusal returns the answer to a request that the viewer may not make, or nil.
func (v *Viewer) refusal(r *http.Request, t target) *problem {
	allowed := false
	switch t.resource {
	case resStudies, resSeries, resInstances, resCount, resMetadata, resFrames, resPixels, resBulk, resRendered, resThumbnail:
		allowed = true
	case resStudy, resOneSeries, resInstance:
		allowed = v.Files
	case resOriginal:
		allowed = v.Originals
	}
	act := actionOf(r, t)
	reads := (r.Method == http.MethodGet || r.Method == http.MethodHead) && (act == access.Query || act == access.Retrieve)
	if allowed && reads && (t.study == "" || slices.Contains(v.Studies, t.study)) {
		return nil
	}
	return newProblem(http.StatusForbidden, "this link does not allow that request", "ask the sender for a link that does")
}

// viewed reads from the Source of the request's Viewer.
type viewed struct{ opened }

func (viewed) Search(ctx context.Context, p dicomsvc.Principal, q *dicomsvc.Query) iter.Seq2[*dicomsvc.Match, error] {
	return viewerOf(ctx).Source.Search(ctx, p, q)
}

func (viewed) Instances(ctx context.Context, p dicomsvc.Principal, sel query.Selection) iter.Seq2[*retrieve.Instance, error] {
	return viewerOf(ctx).Source.Instances(ctx, p, sel)
}

func (viewed) Headers(ctx context.Context, p dicomsvc.Principal, sel query.Selection) iter.Seq2[*retrieve.Described, error] {
	return viewerOf(ctx).Source.Headers(ctx, p, sel)
}

func (viewed) Frames(ctx context.Context, p dicomsvc.Principal, in *retrieve.Instance) (*dicom.FrameTable, error) {
	return viewerOf(ctx).Source.Frames(ctx, p, in)
}

func (viewed) Open(ctx context.Context, p dicomsvc.Principal, in *retrieve.Instance) (object, error) {
	return viewerOf(ctx).Source.Open(ctx, p, in)
}
