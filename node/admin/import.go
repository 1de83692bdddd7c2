package admin

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"osteon/dicomsvc/importer"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// importAPI serves the import of files.
type importAPI struct {
	importer *importer.Service
}

// addressQuery are the parameters that name a patient, a study or an order.
var addressQuery = []string{"patient", "study", "order"}

func importAddress(c call) (a importer.Address, err error) {
	for _, name := range addressQuery {
		if c.query.Has(name) && strings.TrimSpace(c.query.Get(name)) == "" {
			return a, fmt.Errorf("%w: %s is empty; give it a value, or leave it out", config.ErrUsage, name)
		}
	}
	a = importer.Address{Study: typedUID(c.query.Get("study")), Order: strings.TrimSpace(c.query.Get("order"))}
	if c.query.Has("patient") {
		a.Patient, err = typedPatient(c.query.Get("patient"))
		a.NoIssuer = a.Patient.Issuer == "" && strings.Contains(c.query.Get("patient"), issuerMark)
	}
	return a, err
}

func (h *importAPI) target(c call) (importer.Subject, error) {
	address, err := importAddress(c)
	if err != nil {
		return importer.Subject{}, err
	}
	target, err := h.importer.Resolve(c.ctx, c.by, address)
	if err != nil {
		return importer.Subject{}, err
	}
	return target.Subject, nil
}

// comparedBytesMax bounds a request to compare, which then has room for thousands of people.
const comparedBytesMax = 1 << 20

func (h *importAPI) compare(c call, subjects []importer.Subject) ([]importer.Likeness, error) {
	address, err := importAddress(c)
	if err != nil {
		return nil, err
	}
	return h.importer.Compare(c.ctx, c.by, address, subjects)
}

func (h *importAPI) store() Handler {
	return h.receiving((*importer.Service).Import)
}

func (h *importAPI) preview() Handler {
	return h.receiving((*importer.Service).Preview).withQuery("size")
}

// receiving makes a handler that gives the request's body to do, and answers with a line for each file.
func (h *importAPI) receiving(do func(*importer.Service, context.Context, catalog.Principal, importer.Request, func(importer.Result)) error) Handler {
	return Handler{
		Request: Body{Format: FormatBytes}, Answer: Body{Format: FormatLines, Type: reflect.TypeFor[importer.Result]()},
		serve: func(w *response, c call) error {
			req, err := importRequest(c)
			if err != nil {
				return err
			}
			return do(h.importer, c.ctx, c.by, req, reportTo(w))
		},
	}.withQuery(addressQuery...).withQuery("name", "documents", "same_person").withinLimits()
}

// reportTo returns a function that sends each result at once.
func reportTo(w *response) func(importer.Result) {
	out := lines[importer.Result]{w}
	return func(r importer.Result) {
		out.send(r)
		out.flush()
	}
}

func importRequest(c call) (req importer.Request, err error) {
	req = importer.Request{Name: cmp.Or(c.query.Get("name"), "file"), Body: c.body, Size: max(c.request.ContentLength, 0)}
	if c.query.Has("size") {
		if req.Size, err = strconv.ParseInt(c.query.Get("size"), 10, 64); err != nil || req.Size < 0 {
			return req, fmt.Errorf("%w: size must be the file's length in bytes", config.ErrUsage)
		}
	}
	if req.SkipDocuments = c.query.Has("documents"); req.SkipDocuments && c.query.Get("documents") != "skip" {
		return req, fmt.Errorf("%w: documents must be skip, or be left out", config.ErrUsage)
	}
	if req.SamePerson = c.query.Has("same_person"); req.SamePerson && c.query.Get("same_person") != "true" {
		return req, fmt.Errorf("%w: same_person must be true, or be left out", config.ErrUsage)
	}
	req.To, err = importAddress(c)
	return req, err
}
