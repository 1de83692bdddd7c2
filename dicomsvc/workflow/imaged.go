package workflow

import (
	"context"
	"strings"

	"osteon/dicomsvc/dicom"
	rec "osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

const (
	imagedVersion = 1
	imagedPrefix  = "imaged "
)

// An imaged says that the images of a worklist entry have arrived. It is no part of the entry,
// because each message about the order writes that anew.
type imaged struct {
	Version int    `json:"version"`
	Study   string `json:"study"`
	Images  int    `json:"images"`
	// Until is a date. An entry that is moved to a later day is open again, until more images come.
	Until string `json:"until"`

	entry  string // its key
	number uint64
}

func (m imaged) covers(entry *dicom.Dataset) bool { return m.number != 0 && startOf(entry) <= m.Until }

var imagedTable = rec.Register(rec.Kind[imaged]{
	Number: catalog.WorkArrival, Name: "marks of orders with images",
	Holds: func(key string) bool { return strings.HasPrefix(key, imagedPrefix) },
	Rules: rec.Rules{
		Identity: rec.FollowsStudy, Erasure: rec.GoesWithItsStudy, OwnerLoss: rec.NoOwner,
		Expiry: rec.Expires, Backup: rec.Carried,
	},
	Decode: func(w catalog.WorkRecord) (imaged, error) {
		m := imaged{entry: w.Key[len(imagedPrefix):], number: w.Number}
		err := rec.DecodeJSON(w, &m, &m.Version, imagedVersion)
		return m, err
	},
	Encode: func(m imaged) (rec.Row, error) { return rec.JSON(imagedPrefix+m.entry, m.number, "", m) },
	Blank:  func(key string) imaged { return imaged{Version: imagedVersion, entry: key[len(imagedPrefix):]} },
	Envelope: func(s rec.Source, m imaged) (rec.Envelope, error) {
		return rec.Envelope{Studies: []string{m.Study}, Expires: s.Changed.Add(worklistKept)}, nil
	},
	Needed: func(s rec.Source, m imaged) (bool, error) {
		entry, err := s.Catalog.Record(s.Context, catalog.WorkScheduled, m.entry)
		return entry.Number != 0, err
	},
})

// stateOf returns what has become of an entry. A performed step counts before its images do.
func stateOf(ctx context.Context, c *catalog.Reader, entry *dicom.Dataset) (catalog.PerformedState, error) {
	item := itemOf(entry)
	state, _, err := c.StepStatus(ctx, catalog.StepID{StudyInstanceUID: item.StudyInstanceUID, ID: item.ScheduledProcedureStepID})
	if state != catalog.PerformedUnchanged || err != nil || isFinished(stepOf(entry).String(dicom.ScheduledProcedureStepStatus)) {
		return state, err
	}
	m, err := imagedTable.Load(ctx, c, imagedPrefix+item.key())
	if m.covers(entry) {
		state = catalog.PerformedCompleted
	}
	return state, err
}
