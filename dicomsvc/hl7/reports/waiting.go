package reports

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/identity"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A waiting report is several WorkReport records:
//
//	key      index                  body
//	ID       one of the states      head, as JSON
//	ID/f1..  "for " and a lookup    the ID, so that a study finds its reports
//	ID/p1..  "part"                 a piece of the content, as JSON
//
// The head is written last and removed last.

// The states of a waiting report.
const (
	stateNew     = "new"     // Run has not looked at it yet
	stateWaiting = "waiting" // it has no study
	stateDoubt   = "doubt"   // its study belongs to another patient
)

const (
	// Version 2 adds CDA documents and the last fields of address. It needs catalog.EditionRecords.
	recordVersion = 2
	indexPart     = "part"
)

// head is the body of a waiting report's main record.
type head struct {
	Version int `json:"version"`
	address
	Parts int `json:"parts"`
}

func isHead(key string) bool { return !strings.Contains(key, "/") }

var heads = rec.Register(rec.Plain(rec.Kind[rec.Row]{
	Number: catalog.WorkReport, Name: "waiting reports", Holds: isHead,
	Rules: rec.Rules{
		Identity: rec.FollowsMerges, Erasure: rec.GoesWithStudies, OwnerLoss: rec.NoOwner,
		Expiry: rec.UntilRemoved, Backup: rec.Carried,
	},
	Envelope: func(_ rec.Source, r rec.Row) (rec.Envelope, error) {
		h, err := decodeHead(r.Body)
		return rec.Envelope{Patients: h.Patients, Studies: []string{h.StudyUID}, Since: h.Received}, err
	},
	Parts: func(s rec.Source, r rec.Row) ([]rec.Change, error) {
		texts, err1 := pieces.RemoveAll(s, r.Key+"/")
		question, err2 := questionOf(s.Catalog, head{address: address{ID: r.Key}}).End(s.Context)
		return append(texts, question...), cmp.Or(err1, err2)
	},
}))

var pieces = rec.Register(rec.Plain(rec.Kind[rec.Row]{
	Number: catalog.WorkReport, Name: "texts of waiting reports", Holds: func(key string) bool { return !isHead(key) },
	Rules: rec.Rules{
		Identity: rec.KeepsFirstName, Erasure: rec.GoesWithMain, OwnerLoss: rec.NoOwner,
		Expiry: rec.UntilRemoved, Backup: rec.Carried,
	},
}))

// lookupIndex returns the index under which a Study Instance UID or an accession number finds reports.
func lookupIndex(value string) string {
	return fmt.Sprintf("for %.16x", sha256.Sum256([]byte(value)))
}

func (a address) lookups() []string {
	if a.StudyUID == "" {
		return slices.Concat(a.Accessions, a.Document.numbers())
	}
	return slices.Concat([]string{a.StudyUID}, a.Accessions, a.Document.numbers())
}

func (a address) lookupKey(i int) string { return a.ID + "/f" + strconv.Itoa(i+1) }
func (a address) partKey(i int) string   { return a.ID + "/p" + strconv.Itoa(i+1) }

// records returns the records of a waiting report, in the order in which they are written.
func (r report) records(version int) ([]rec.Row, error) {
	if version == 1 {
		if len(r.CDAs) > 0 || r.Document.Number != "" || r.Notice != "" {
			return nil, hl7.Faultf(hl7.CodeInternal, "", "an MDM or CDA report, or a status without text, cannot wait for its study before edition %d; "+
				"replay the message when the images have come, or after osteon upgrade finalize", catalog.EditionRecords)
		}
		r.Person, r.AccessionIssuer, r.Definite = person{}, "", false
		r.Request, r.MayAdd = request{}, false
	}
	body, err := json.Marshal(r.content)
	if err != nil {
		return nil, err
	}
	var records []rec.Row
	for part := range slices.Chunk(body, partBytes) {
		records = append(records, rec.Row{Key: r.partKey(len(records)), Index: indexPart, Body: part})
	}
	if body, err = json.Marshal(head{Version: version, address: r.address, Parts: len(records)}); err != nil {
		return nil, err
	}
	for i, value := range r.lookups() {
		records = append(records, rec.Row{Key: r.lookupKey(i), Index: lookupIndex(value), Body: []byte(r.ID)})
	}
	return append(records, rec.Row{Key: r.ID, Index: stateNew, Body: body}), nil
}

func decodeHead(body []byte) (h head, err error) {
	if err := json.Unmarshal(body, &h); err != nil || h.Version < 1 || h.Version > recordVersion || len(h.Patients) == 0 {
		return h, fmt.Errorf("%w: a waiting report is damaged or has version %d", status.ErrCorrupt, h.Version)
	}
	return h, nil
}

// keep makes a report wait. A replay replaces it, because the sender's mapping may have changed.
func (s *Service) keep(ctx context.Context, r *report, found location) error {
	version := recordVersion
	if !s.cfg.Catalog.Reached(catalog.EditionRecords) {
		if version = 1; found.contradicted { // without the name in its record, Run would file it
			return hl7.Faultf(hl7.CodeUnknownKey, "PID-5", "the name and the birth date are not those of the study's patient; correct the patient and replay the message")
		}
	}
	records, err := r.records(version)
	if err != nil {
		return err
	}
	for _, record := range records {
		if err := s.put(ctx, record); err != nil {
			return fmt.Errorf("keep a report until its images come: %w", err)
		}
	}
	return nil
}

// put sets a record, whatever it was. A record without a body is removed.
func (s *Service) put(ctx context.Context, row rec.Row) error {
	table := pieces
	if isHead(row.Key) {
		table = heads
	}
	_, err := table.Update(ctx, s.cfg.Ring.Records(), s.cfg.Ring.AsSystem(), row.Key, func(was *rec.Row) error {
		if was.Index == row.Index && slices.Equal(was.Body, row.Body) {
			return rec.ErrUnchanged
		}
		was.Index, was.Body = row.Index, row.Body
		return nil
	})
	if err != nil {
		return status.Undecided(err)
	}
	return nil
}

// errRemoved means that the removal of a waiting report had begun.
var errRemoved = errors.New("the waiting report is partly removed")

func (s *Service) load(ctx context.Context, h head) (*report, error) {
	var body []byte
	for i := range h.Parts {
		part, err := s.cfg.Catalog.Work(ctx, catalog.WorkReport, h.partKey(i))
		if status.IsNotFound(err) {
			return nil, errRemoved
		} else if err != nil {
			return nil, err
		}
		body = append(body, part.Body...)
	}
	r := &report{address: h.address}
	if json.Unmarshal(body, &r.content) != nil { // the decoder's error could quote the report
		return nil, fmt.Errorf("%w: the content of a waiting report is damaged", status.ErrCorrupt)
	}
	return r, nil
}

func (s *Service) remove(ctx context.Context, h head) error {
	question, err := questionOf(s.cfg.Catalog.Reader, h).End(ctx)
	if err = cmp.Or(err, s.cfg.Ring.Records().Apply(ctx, question...)); err != nil {
		return err
	}
	var keys []string
	for i := range h.Parts {
		keys = append(keys, h.partKey(i))
	}
	for i := range h.lookups() {
		keys = append(keys, h.lookupKey(i))
	}
	for _, key := range append(keys, h.ID) {
		if err := s.put(ctx, rec.Row{Key: key}); err != nil {
			return err
		}
	}
	return nil
}

func questionOf(r *catalog.Reader, h head) identity.Unfiled {
	return identity.Unfiled{Catalog: r, Kind: identity.WaitingReport, Key: h.ID}
}
