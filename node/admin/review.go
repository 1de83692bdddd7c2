package admin

import "osteon/dicomsvc/curate"

// summariesBytesMax has room for the 200 UIDs of one request.
const summariesBytesMax = 32 << 10

// SummariesRequest names the studies to describe, at most 200.
type SummariesRequest struct {
	Studies []string `json:"studies"`
}

func (h *removalAPI) summaries(c call, req SummariesRequest) ([]curate.StudySummary, error) {
	return h.curate.Summaries(c.ctx, c.by, typedUIDs(req.Studies))
}

func (h *removalAPI) heldStudies(c call, p page) (list []curate.HeldStudy, next string, err error) {
	if list, err = h.curate.HeldStudies(c.ctx, c.by, p.token, p.size); len(list) == p.size {
		next = list[p.size-1].Summary.Study
	}
	return list, next, err
}

func (h *removalAPI) rejectedStudies(c call, p page) (list []curate.RejectedStudy, next string, err error) {
	if list, err = h.curate.RejectedStudies(c.ctx, c.by, p.token, p.size); len(list) == p.size {
		next = list[p.size-1].Summary.Study
	}
	return list, next, err
}

func (h *removalAPI) rejected(c call) (curate.RejectedStudy, error) {
	return h.curate.Rejected(c.ctx, c.by, c.uid())
}
