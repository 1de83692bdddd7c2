package exchange

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"time"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// When a delivered study grows, only the new instances are sent. setting.Delivered records what the
// AE has, for deliveredKept. Without that record the study is sent whole.

// delivered is what an AE has of a study.
type delivered struct {
	At time.Time `json:"at"`
	// Committed tells that the AE has taken charge of it.
	Committed bool `json:"committed,omitempty"`
	// Parts are those of studyParts, one after the other.
	Parts []byte `json:"parts"`
	// Hidden stands for the instances that were rejected at the last attempt, one after the other. A
	// note that has some does not expire, and may have nothing else. It needs edition 8.
	Hidden []byte `json:"hidden,omitempty"`
}

// part stands for an instance as it leaves, with its corrections, or for all that there are of a series.
type part [8]byte

func partOf(in *retrieve.Instance) part {
	revision := in.Revision()
	return part(revision[:])
}

func partOfSeries(list []*retrieve.Instance) part {
	var parts []part
	for _, in := range list {
		parts = append(parts, partOf(in))
	}
	slices.SortFunc(parts, func(a, b part) int { return bytes.Compare(a[:], b[:]) })
	h := sha256.New()
	for _, p := range parts {
		h.Write(p[:])
	}
	return part(h.Sum(nil))
}

func bySeries(list []*retrieve.Instance) map[string][]*retrieve.Instance {
	series := map[string][]*retrieve.Instance{}
	for _, in := range list {
		series[in.SeriesInstanceUID] = append(series[in.SeriesInstanceUID], in)
	}
	return series
}

// studyParts returns the parts of a study: its series, and its instances unless they are many; none for what has more series than are noted.
func studyParts(list []*retrieve.Instance, isPart bool) (parts []part) {
	for _, series := range bySeries(list) {
		parts = append(parts, partOfSeries(series))
	}
	if len(parts) > deliveredPartsMax {
		return nil
	}
	if n := len(parts) + len(list); n <= deliveredPartsMax || isPart && n <= unfinishedPartsMax {
		for _, in := range list {
			parts = append(parts, partOf(in))
		}
	}
	return parts
}

func joined(parts []part) (b []byte) {
	for _, p := range parts {
		b = append(b, p[:]...)
	}
	return b
}

func separated(b []byte) map[part]bool {
	parts := map[part]bool{}
	for p := range slices.Chunk(b, len(part{})) {
		if len(p) == len(part{}) {
			parts[part(p)] = true
		}
	}
	return parts
}

// missing returns what the AE does not have of a study.
func (d *delivered) missing(list []*retrieve.Instance) []*retrieve.Instance {
	has, whole := separated(d.Parts), map[string]bool{}
	for uid, series := range bySeries(list) {
		whole[uid] = has[partOfSeries(series)]
	}
	return slices.DeleteFunc(slices.Clone(list), func(in *retrieve.Instance) bool { return whole[in.SeriesInstanceUID] || has[partOf(in)] })
}

func deliveredSetting(d *Delivery) setting.Key[json.RawMessage] {
	return setting.Delivered.Key(d.AE + "/" + d.Study)
}

// delivered returns what the AE has of a study that it is owed. What it was only sent does not count where it is to take charge.
func (s *Deliverer) delivered(d *Delivery, committed bool) (has delivered, err error) {
	value, err := deliveredSetting(d).Get(s.cfg.Catalog)
	if err != nil && !status.IsNotFound(err) {
		return has, err
	}
	return decodeDelivered(value, committed)
}

func decodeDelivered(value []byte, committed bool) (has delivered, err error) {
	if len(value) == 0 {
		return has, nil
	}
	if err := json.Unmarshal(value, &has); err != nil {
		return has, fmt.Errorf("%w: record of the instances delivered to an AE: %w", status.ErrCorrupt, err)
	}
	if committed && !has.Committed {
		return delivered{Hidden: has.Hidden}, nil
	}
	return has, nil
}

// noteDelivered notes parts that the AE has besides those known.
func (s *Deliverer) noteDelivered(ctx context.Context, d *Delivery, committed bool, parts []part) error {
	if len(parts) == 0 {
		return nil
	}
	return s.updateSetting(ctx, deliveredSetting(d).Name(), func(was []byte) ([]byte, error) {
		has, err := decodeDelivered(was, committed)
		if err != nil {
			return nil, err
		}
		known := separated(has.Parts)
		more := slices.DeleteFunc(slices.Clone(parts), func(p part) bool { return known[p] })
		has.At, has.Committed, has.Parts = s.cfg.Now(), committed, append(has.Parts, joined(more)...)
		return json.Marshal(has)
	})
}

// forgetOutdated drops the parts that the study no longer has from the note. The AE is about to get
// their successors, so it must get them again if their correction is undone.
func (s *Deliverer) forgetOutdated(ctx context.Context, d *Delivery, all []*retrieve.Instance) (isNoted bool, err error) {
	has, err := s.delivered(d, false)
	if has.At.IsZero() || err != nil {
		return false, err
	}
	current := map[part]bool{}
	for _, series := range bySeries(all) {
		current[partOfSeries(series)] = true
		for _, in := range series {
			current[partOf(in)] = true
		}
	}
	keep := func(parts []byte) (kept []byte) {
		for p := range separated(parts) {
			if current[p] {
				kept = append(kept, p[:]...)
			}
		}
		return kept
	}
	if len(keep(has.Parts)) == len(has.Parts) {
		return true, nil
	}
	return true, s.updateSetting(ctx, deliveredSetting(d).Name(), func(was []byte) ([]byte, error) {
		has, err := decodeDelivered(was, false)
		if len(was) == 0 || err != nil {
			return nil, cmp.Or(err, catalog.ErrUnchanged)
		}
		has.Parts = keep(has.Parts)
		return json.Marshal(has)
	})
}

func partOfUID(uid string) part {
	sum := sha256.Sum256([]byte(uid))
	return part(sum[:])
}

// noteHidden notes the rejected instances of a study, so that the AE gets them if they are restored.
func (s *Deliverer) noteHidden(ctx context.Context, d *Delivery) error {
	if !s.queue.FollowsChanges() {
		return nil
	}
	var parts []part
	for l, err := range s.cfg.Catalog.Versions(ctx, d.Study, "") {
		if err != nil && !status.IsNotFound(err) {
			return err
		} else if l.Rejected != 0 && len(parts) < deliveredHiddenMax {
			parts = append(parts, partOfUID(l.Instance.SOPInstanceUID))
		}
	}
	return s.updateSetting(ctx, deliveredSetting(d).Name(), func(was []byte) ([]byte, error) {
		has, err := decodeDelivered(was, false)
		if err != nil || bytes.Equal(has.Hidden, joined(parts)) {
			return nil, catalog.ErrUnchanged // deliver reports a damaged note
		}
		has.Hidden = joined(parts)
		return json.Marshal(has)
	})
}

// isRestored reports whether a study shows an instance that a note calls hidden.
func (s *Deliverer) isRestored(ctx context.Context, d *Delivery, has delivered) (bool, error) {
	if len(has.Hidden) == 0 {
		return false, nil
	}
	hidden := separated(has.Hidden)
	shown, err := s.shown(ctx, d.Study)
	return slices.ContainsFunc(shown, func(in *retrieve.Instance) bool { return hidden[partOfUID(in.Located().Instance.SOPInstanceUID)] }), err
}

// noteCommitted notes what an AE says that it took charge of, as far as it was sent that.
func (s *Deliverer) noteCommitted(ctx context.Context, d *Delivery, said []dimse.Reference) error {
	_, list, err := s.deliverable(ctx, d)
	if err != nil {
		return err
	}
	has, err := s.delivered(d, true)
	if err != nil {
		return err
	}
	named, refused := map[string]bool{}, map[*retrieve.Instance]bool{}
	for _, r := range said {
		named[r.SOPInstance] = true
	}
	for _, in := range has.missing(list) {
		refused[in] = !named[in.SOPInstanceUID]
	}
	list = slices.DeleteFunc(list, func(in *retrieve.Instance) bool { return refused[in] })
	sent := separated(d.Sent)
	return s.noteDelivered(ctx, d, true, slices.DeleteFunc(studyParts(list, true), func(p part) bool { return !sent[p] }))
}

var _ = record.Register(record.Plain(record.Kind[record.Row]{
	Number: catalog.WorkDelivered, Name: "notes of forwarded studies",
	Rules: record.Rules{
		Identity: record.FollowsStudy, Erasure: record.GoesWithItsStudy, OwnerLoss: record.NoOwner,
		Expiry: record.Expires, Backup: record.Carried,
	},
	Envelope: func(_ record.Source, r record.Row) (record.Envelope, error) {
		has, _ := decodeDelivered(r.Body, false) // a damaged note expires at once
		e := record.Envelope{Studies: []string{path.Base(r.Key)}}
		if len(has.Hidden) == 0 {
			e.Expires = has.At.Add(deliveredKept)
		}
		return e, nil
	},
}))
