package route

import (
	"context"
	"iter"
	"time"

	"osteon/dicomsvc/identity"
	rec "osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

const (
	shelfCursor = "c "
	shelfMark   = "m "
	shelfFault  = "f "
)

// A record is a cursor, a mark or a fault.
type record struct {
	Version int    `json:"version"`
	Rule    string `json:"rule"`
	// At is when the rule was turned on, or when the study became stable.
	At time.Time `json:"at"`

	// Change is the last entry of the feed that a cursor has passed.
	Change  uint64    `json:"change,omitempty"`
	Matched int64     `json:"matched,omitempty"`
	Last    time.Time `json:"last,omitzero"`

	Study   string `json:"study,omitempty"`
	Content string `json:"content,omitempty"` // of a mark: the hash of the instances' UIDs
	Why     string `json:"why,omitempty"`     // of a fault
	// To lists the destinations for which the study was queued with its patient. It does not prove a
	// delivery. Such a mark stays as long as its study, so that each change finds them. It needs edition 8.
	To []string `json:"to,omitempty"`
	// Instances counts what the study showed at the time of a mark. It needs edition 8.
	Instances int64 `json:"instances,omitempty"`

	shelf string
	base  uint64 // the record's number in the catalog; 0 if it is not stored
}

func (r record) key() string { return r.shelf + r.Rule + " " + r.Study }

func indexTime(t time.Time) string { return t.UTC().Format("20060102150405") }

var table = rec.Register(rec.Kind[record]{
	Number: catalog.WorkRouted, Name: "marks and faults of routes",
	Rules: rec.Rules{
		Identity: rec.FollowsStudy, Erasure: rec.GoesWithStudies, OwnerLoss: rec.NoOwner,
		Expiry: rec.Expires, Backup: rec.CarriedInPart,
	},
	Decode: decodeRecord,
	Encode: func(r record) (rec.Row, error) {
		r.Version = formatVersion
		index := r.shelf + r.Rule + " " + indexTime(r.At)
		if r.shelf == shelfMark {
			index = r.shelf + indexTime(r.At)
		}
		return rec.JSON(r.key(), r.base, index, r)
	},
	Blank: func(string) record { return record{} },
	Envelope: func(_ rec.Source, r record) (e rec.Envelope, _ error) {
		if r.shelf != shelfCursor {
			e.Studies, e.Expires = []string{r.Study}, r.At.Add(marksKept)
		}
		if len(r.To) > 0 {
			e.Expires = time.Time{}
		}
		return e, nil
	},
})

// A rule is the hospital's, so it goes on when the admin who wrote it leaves.
var _ = rec.Register(rec.Kind[storedRule]{
	Number: catalog.WorkRoute, Name: "routes",
	Rules: rec.Rules{
		Identity: rec.NamesNobody, Erasure: rec.NothingToErase, OwnerLoss: rec.OutlivesOwner,
		Expiry: rec.UntilRemoved, Backup: rec.Carried,
	},
	Decode: func(w catalog.WorkRecord) (r storedRule, err error) {
		err = rec.DecodeJSON(w, &r, &r.Version, formatVersion)
		return r, err
	},
	Envelope: func(s rec.Source, r storedRule) (e rec.Envelope, err error) {
		if e.Owner = r.Owner; e.Owner == "" {
			e.Owner, err = s.OwnerAt(catalog.Principal{Kind: catalog.PrincipalPerson, Name: r.ChangedBy}, r.Changed)
		}
		return e, err
	},
})

func (r record) remove() rec.Change { return table.Remove(r.key(), r.base) }

func decodeRecord(w catalog.WorkRecord) (r record, err error) {
	r.shelf, r.base = w.Key[:min(len(w.Key), len(shelfCursor))], w.Number
	err = rec.DecodeJSON(w, &r, &r.Version, formatVersion)
	return r, err
}

// get returns a record. Its base is 0 if none is stored.
func (s *Service) get(ctx context.Context, shelf, rule, study string) (record, error) {
	r, err := table.Load(ctx, s.cfg.Catalog.Reader, record{shelf: shelf, Rule: rule, Study: study}.key())
	r.shelf, r.Rule, r.Study = shelf, rule, study
	return r, err
}

// records yields the records whose index starts with prefix, in the order of the index.
func (s *Service) records(ctx context.Context, prefix string) iter.Seq2[record, error] {
	return table.Scan(ctx, s.cfg.Catalog.Reader, prefix, prefix)
}

// Erasable implements identity.Holder. It returns the marks and faults of erased studies.
func (s *Service) Erasable(ctx context.Context, erased identity.Erased) (removals []catalog.PutWork, err error) {
	return table.Erasable(ctx, s.cfg.Ring.Records(), rec.Erased(erased))
}
