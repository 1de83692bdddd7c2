package reports

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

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
	recordVersion = 1
	indexPart     = "part"
)

// head is the body of a waiting report's main record.
type head struct {
	Version int `json:"version"`
	address
	Parts int `json:"parts"`
}

// lookupIndex returns the index under which a Study Instance UID or an accession number finds reports.
func lookupIndex(value string) string {
	return fmt.Sprintf("for %.16x", sha256.Sum256([]byte(value)))
}

func (a address) lookups() []string {
	if a.StudyUID == "" {
		return a.Accessions
	}
	return append([]string{a.StudyUID}, a.Accessions...)
}

func (a address) lookupKey(i int) string { return a.ID + "/f" + strconv.Itoa(i+1) }
func (a address) partKey(i int) string   { return a.ID + "/p" + strconv.Itoa(i+1) }

// records returns the records of a waiting report, in the order in which they are written.
func (r *report) records() ([]catalog.WorkRecord, error) {
	body, err := json.Marshal(r.content)
	if err != nil {
		return nil, err
	}
	var records []catalog.WorkRecord
	for part := range slices.Chunk(body, partBytes) {
		records = append(records, catalog.WorkRecord{Key: r.partKey(len(records)), Index: indexPart, Body: part})
	}
	if body, err = json.Marshal(head{Version: recordVersion, address: r.address, Parts: len(records)}); err != nil {
		return nil, err
	}
	for i, value := range r.lookups() {
		records = append(records, catalog.WorkRecord{Key: r.lookupKey(i), Index: lookupIndex(value), Body: []byte(r.ID)})
	}
	return append(records, catalog.WorkRecord{Key: r.ID, Index: stateNew, Body: body}), nil
}

func decodeHead(body []byte) (h head, err error) {
	if err := json.Unmarshal(body, &h); err != nil || h.Version != recordVersion || len(h.Patients) == 0 {
		return h, fmt.Errorf("%w: a waiting report is damaged or has version %d", status.ErrCorrupt, h.Version)
	}
	return h, nil
}

// keep makes a report wait. A replay replaces it, because the sender's mapping may have changed.
func (s *Service) keep(ctx context.Context, r *report) error {
	records, err := r.records()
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
func (s *Service) put(ctx context.Context, record catalog.WorkRecord) error {
	was, err := s.cfg.Catalog.Work(ctx, catalog.WorkReport, record.Key)
	if err != nil && !status.IsNotFound(err) {
		return err
	}
	if was.Index == record.Index && slices.Equal(was.Body, record.Body) {
		return nil
	}
	return s.replace(ctx, was.Number, record)
}

// replace sets a record if its number is still base.
func (s *Service) replace(ctx context.Context, base uint64, record catalog.WorkRecord) error {
	change := catalog.PutWork{Kind: catalog.WorkReport, Key: record.Key, Base: base, Index: record.Index, Body: record.Body}
	name := sha256.Sum256(append(fmt.Appendf(nil, "%d %s ", base, record.Index), record.Body...))
	copy(change.Change[:], name[:])
	if err := s.cfg.Ring.ProposeAs(ctx, s.cfg.Ring.AsSystem(), change); err != nil {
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
	var keys []string
	for i := range h.Parts {
		keys = append(keys, h.partKey(i))
	}
	for i := range h.lookups() {
		keys = append(keys, h.lookupKey(i))
	}
	for _, key := range append(keys, h.ID) {
		if err := s.put(ctx, catalog.WorkRecord{Key: key}); err != nil {
			return err
		}
	}
	return nil
}
