package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/node/config"
	"osteon/raft/catalog"
)

func (h *correctionAPI) list(c call, p page) ([]Correction, string, error) {
	return h.page(c, p, curate.Selection{})
}

func (h *correctionAPI) search(c call, p page) (_ []Correction, next string, err error) {
	f := curate.Selection{Sender: c.query.Get("sender"), User: c.query.Get("user"), Table: c.query.Get("table"), Batch: c.query.Get("batch"), Rule: c.query.Get("rule")}
	for name, at := range map[string]*time.Time{"since": &f.Since, "until": &f.Until} {
		if text := c.query.Get(name); text != "" {
			if *at, err = time.Parse(time.RFC3339, text); err != nil {
				return nil, "", fmt.Errorf("%w: %s: want a time such as 2026-03-31T14:00:00Z", config.ErrUsage, name)
			}
		}
	}
	return h.page(c, p, f)
}

// page returns a page of the selected corrections. Its token is the number at which it starts. In
// the order from the oldest it is one less, which equals the position that older nodes expect.
func (h *correctionAPI) page(c call, p page, f curate.Selection) (list []Correction, next string, _ error) {
	from, err := strconv.ParseUint(cmp.Or(p.token, "0"), 10, 63)
	if err != nil {
		return nil, "", errPageToken
	}
	in, before := catalog.CorrectionRange{First: from + 1}, uint64(1)
	switch c.query.Get("order") {
	case "newest":
		in, before = catalog.CorrectionRange{Last: from, NewestFirst: true}, 0
	case "", "oldest":
	default:
		return nil, "", fmt.Errorf("%w: order must be oldest or newest", config.ErrUsage)
	}
	words, by := strings.Fields(strings.ToLower(c.query.Get("text"))), byTexts(h.cat)
	history := curate.Chronicle{Service: h.curate, Who: c.by, PatientID: c.query.Get("patient-id")}
	for r, err := range history.Each(c.ctx, f, in) {
		if err != nil {
			return nil, "", err
		}
		switch made := correctionOf(r, by); {
		case !made.mentions(words), curate.IsRepeat(c.ctx, h.cat.Reader, r):
		case len(list) == p.size:
			return list, strconv.FormatUint(r.Number-before, 10), nil
		default:
			list = append(list, made)
		}
	}
	return list, "", nil
}

// mentions reports whether a correction contains all of some words in lower case.
func (c *Correction) mentions(words []string) bool {
	if len(words) == 0 {
		return true
	}
	shown := strings.TrimSuffix(c.Kind, "e") + "ed" // the console writes "Study moved"
	texts := []string{shown, c.Patient, c.To, c.Study, c.Why, c.By, c.UndoneBy, c.UndoneWhy}
	all := strings.ToLower(strings.Join(slices.AppendSeq(texts, maps.Values(c.Values)), " "))
	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(all, word) })
}

// EachCorrection calls visit with the selected corrections, undone ones included. It gets them page
// by page. Errors: ErrUsage, and ErrOlderNode unless the selection is empty.
func (a curationClient) EachCorrection(ctx context.Context, f curate.Selection, visit func(Correction) error) error {
	path, query := "/v1/corrections", url.Values{}
	if f != (curate.Selection{}) {
		path, query = path+"/search", url.Values{
			"sender": {f.Sender}, "user": {f.User}, "table": {f.Table}, "rule": {f.Rule},
			"since": {f.Since.Format(time.RFC3339Nano)}, "until": {f.Until.Format(time.RFC3339Nano)},
		}
	}
	if f.Batch != "" {
		query.Set("batch", f.Batch)
	}
	query.Set(pageSizeParameter, strconv.Itoa(pageSizeMax))
	return eachItem(ctx, a.conn, path, query, visit)
}

// SearchCorrections returns the corrections of EachCorrection.
func (a curationClient) SearchCorrections(ctx context.Context, f curate.Selection) ([]Correction, error) {
	list := []Correction{}
	err := a.EachCorrection(ctx, f, func(c Correction) error {
		list = append(list, c)
		return nil
	})
	return list, err
}

// CorrectionsOfID returns the corrections that name a Patient ID. An older node returns all.
func (a curationClient) CorrectionsOfID(ctx context.Context, id string) (list []Correction, err error) {
	err = a.call(ctx, "GET", "/v1/corrections/search?patient-id="+url.QueryEscape(id), nil, &list)
	if errors.Is(err, ErrOlderNode) {
		return a.Corrections(ctx)
	}
	return list, err
}
