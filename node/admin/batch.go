package admin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strconv"

	"osteon/dicomsvc/export"
	"osteon/dicomsvc/route"
	"osteon/node/config"
)

// batchBytesMax has room for the studies of the largest batch, and for their patients.
const batchBytesMax = 16 << 20

// batchAPI starts and follows batches. The service asks for the permission of each batch's action.
type batchAPI struct {
	batches *route.Batches
	shares  *shareAPI
}

// decodeStrictly refuses unknown fields. A misspelt filter would select every study, and a misspelt
// profile would leave the identities in.
func decodeStrictly(body json.RawMessage, into any) error {
	strict := json.NewDecoder(bytes.NewReader(body))
	strict.DisallowUnknownFields()
	if err := strict.Decode(into); err != nil {
		return fmt.Errorf("%w: %.200s", config.ErrUsage, err)
	}
	return nil
}

func (h *batchAPI) start(c call, q route.BatchRequest) (route.BatchProgress, error) {
	return h.batches.Start(c.ctx, c.by, q)
}

func (h *batchAPI) preview(c call, q route.BatchRequest) (route.BatchPreview, error) {
	return h.batches.Preview(c.ctx, c.by, q)
}

// answerToBatch is answerTo with decodeStrictly.
func answerToBatch[A any](f func(call, route.BatchRequest) (A, error)) Handler {
	handler := answerTo(batchBytesMax, func(c call, body json.RawMessage) (a A, err error) {
		var q route.BatchRequest
		err = decodeStrictly(body, &q)
		if c.visit.noteRequest(q.Matches); err != nil {
			return a, err
		}
		return f(c, q)
	})
	handler.Request.Type = reflect.TypeFor[route.BatchRequest]()
	return handler
}

func (h *batchAPI) list(c call) ([]route.BatchProgress, error) { return h.batches.List(c.ctx, c.by) }

func (h *batchAPI) show(c call) (route.BatchProgress, error) {
	return h.batches.Get(c.ctx, c.by, c.path("id"))
}

func (h *batchAPI) cancel(c call) (route.BatchProgress, error) {
	return h.batches.Cancel(c.ctx, c.by, c.path("id"))
}

func (h *batchAPI) retry(c call) (route.BatchProgress, error) {
	return h.batches.Retry(c.ctx, c.by, c.path("id"))
}

func (h *batchAPI) problems(c call) (route.BatchProblems, error) {
	offset, err := wholeNumber(c, "offset")
	if err != nil {
		return route.BatchProblems{}, err
	}
	return h.batches.Problems(c.ctx, c.by, c.path("id"), offset)
}

func (h *batchAPI) links(c call, q route.BatchLinkRequest) ([]route.BatchLink, error) {
	base, err := h.shares.baseOf(c)
	if err != nil {
		return nil, err
	}
	links, err := h.batches.Links(c.ctx, c.by, c.path("id"), base, q)
	for i := range links {
		links[i].Link.Obstacle = h.shares.obstacle(base)
	}
	return links, err
}

func (h *batchAPI) zip(w *response, c call) error {
	if c.request != nil && c.request.Method == http.MethodHead { // it would count as a download
		_, err := h.show(c)
		return err
	}
	part, err := wholeNumber(c, "part")
	if err != nil {
		return err
	}
	err = h.batches.WriteZIP(c.ctx, c.by, c.path("id"), part, archiveWriter{w, c}, func(name string) {
		w.Header().Set("Content-Type", "application/zip")
		w.Header().Set("Content-Disposition", export.Attachment(name))
	}, c.verdict)
	if err != nil {
		w.Header().Del("Content-Disposition")
	}
	return err
}

// wholeNumber returns a query parameter, or 0 if it is absent.
func wholeNumber(c call, name string) (int, error) {
	n, err := strconv.Atoi(cmp.Or(c.query.Get(name), "0"))
	if err != nil || n < 0 {
		return 0, fmt.Errorf("%w: %s must be a whole number", config.ErrUsage, name)
	}
	return n, nil
}
