package admin

import (
	"context"
	"net/url"

	"osteon/dicomsvc/curate"
)

// acceptBytesMax fits curate.AcceptMax UIDs.
const acceptBytesMax = 128 << 10

// An Acceptance names the studies to accept as complete.
type Acceptance struct {
	Studies []string `json:"studies"`
}

// An Excuse says whether a device announces images that it never sends.
type Excuse struct {
	// Device is an AE title.
	Device  string `json:"device"`
	Excused bool   `json:"excused"`
}

func (h *removalAPI) incomplete() curate.Incomplete { return curate.Incomplete{Service: h.curate} }

func (h *removalAPI) incompleteStudies(c call, p page) (list []curate.IncompleteStudy, next string, err error) {
	return h.incomplete().List(c.ctx, c.by, c.query.Get("device"), p.token, p.size)
}

func (h *removalAPI) acceptStudies(c call, a Acceptance) (curate.Accepted, error) {
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return curate.Accepted{}, err
	}
	return h.incomplete().Accept(c.ctx, c.by, typedUIDs(a.Studies))
}

func (h *removalAPI) excusedDevices(c call) ([]string, error) {
	return h.incomplete().Excused(c.ctx, c.by)
}

func (h *removalAPI) excuseDevice(c call, e Excuse) (curate.Accepted, error) {
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return curate.Accepted{}, err
	}
	return h.incomplete().Excuse(c.ctx, c.by, e.Device, e.Excused)
}

// IncompleteStudies returns the studies that lack announced images. device may name the AE that
// announced them.
func (a curationClient) IncompleteStudies(ctx context.Context, device string) ([]curate.IncompleteStudy, error) {
	list := []curate.IncompleteStudy{}
	err := eachItem(ctx, a.conn, "/v1/incomplete", url.Values{"device": {device}}, func(s curate.IncompleteStudy) error {
		list = append(list, s)
		return nil
	})
	return list, err
}

// AcceptStudies accepts up to curate.AcceptMax studies as complete without their missing images.
func (a curationClient) AcceptStudies(ctx context.Context, studies []string) (done curate.Accepted, err error) {
	return done, a.call(ctx, "POST", "/v1/incomplete/accept", Acceptance{studies}, &done)
}

// ExcusedDevices returns the AE titles of the devices whose announcements do not count.
func (a curationClient) ExcusedDevices(ctx context.Context) (titles []string, err error) {
	return titles, a.call(ctx, "GET", "/v1/incomplete/excused", nil, &titles)
}

// ExcuseDevice begins or ends an excuse. Its beginning accepts the device's incomplete studies.
func (a curationClient) ExcuseDevice(ctx context.Context, e Excuse) (done curate.Accepted, err error) {
	return done, a.call(ctx, "POST", "/v1/incomplete/excused", e, &done)
}
