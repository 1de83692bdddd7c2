package admin

import (
	"cmp"
	"fmt"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/parse"
	"osteon/node/config"
)

// sendBytesMax leaves room for dispatch.ItemsMax UIDs.
const sendBytesMax = 256 << 10

// sendAPI queues studies for destinations, and shows and changes the queue.
type sendAPI struct{ queue *dispatch.Queue }

// A SendRequest queues studies for a registered AE or DICOMweb server.
type SendRequest struct {
	Studies []string `json:"studies"`
	// To is the AE title of the destination.
	To string `json:"to"`
	// Profile names a de-identification profile, such as basic. Without it, the studies leave as they are.
	Profile string `json:"profile,omitempty"`
	// Series narrows the send of one study to this Series Instance UID.
	Series string `json:"series,omitempty"`
	// Content is images, final, current or all. The default is current: everything but replaced reports.
	Content access.Content `json:"content,omitempty"`
}

// A SendChange selects the entries to retry or cancel. It needs a filter, or All.
type SendChange struct {
	dispatch.Filter
	All bool `json:"all,omitempty"`
}

// SendsChanged counts the entries that were retried or cancelled.
type SendsChanged struct {
	Entries int `json:"entries"`
	// After a restore, Released counts the destinations whose hold a retry has ended. OnHold counts
	// those that it has left on hold, so that their entries are not sent yet.
	Released int `json:"released,omitempty"`
	OnHold   int `json:"on_hold,omitempty"`
	// Notice says what the queue lacks before edition 6.
	Notice string `json:"notice,omitempty"`
}

func (s *sendAPI) add(c call, r SendRequest) ([]dispatch.Entry, error) {
	var items []dispatch.Item
	series := cmp.Or(typedUID(r.Series), r.Series) // a blank one must not select the whole study
	seen := map[string]bool{}
	for _, typed := range r.Studies {
		if uid := typedUID(typed); !seen[uid] {
			seen[uid] = true
			items = append(items, dispatch.Item{Study: uid, Series: series, To: parse.Trim(r.To), Profile: r.Profile, Content: r.Content})
		}
	}
	return s.queue.Judging(c.verdict).Add(c.ctx, c.by, items...)
}

func (s *sendAPI) list(c call, f dispatch.Filter) (dispatch.Listing, error) {
	f.Study = typedUID(f.Study)
	return s.queue.List(c.ctx, c.by, f)
}

func (s *sendAPI) choices(c call) (dispatch.Choices, error) { return s.queue.Choices(c.ctx, c.by) }

func (s *sendAPI) backlogs(c call) ([]dispatch.Backlog, error) { return s.queue.Backlogs(c.ctx) }

func (s *sendAPI) retry(c call, r SendChange) (changed SendsChanged, err error) {
	if err = r.clean(); err != nil {
		return changed, err
	}
	done, err := s.queue.RetryAndRelease(c.ctx, c.by, r.Filter)
	return SendsChanged{Entries: done.Entries, Released: done.Released, OnHold: done.OnHold}, err
}

func (s *sendAPI) cancel(c call, r SendChange) (changed SendsChanged, err error) {
	if err = r.clean(); err == nil {
		changed.Entries, err = s.queue.Cancel(c.ctx, c.by, r.Filter)
	}
	return changed, err
}

// clean keeps a request with a misspelled field from changing the whole queue.
func (r *SendChange) clean() error {
	r.Study = typedUID(r.Study)
	if !r.All && len(r.IDs) == 0 && r.Kind+r.To+r.Route+r.Study+string(r.State) == "" {
		return fmt.Errorf("%w: name entries, a destination, a route, a study or a state, or give --all", config.ErrUsage)
	}
	return nil
}
