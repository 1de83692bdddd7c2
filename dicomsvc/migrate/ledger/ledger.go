// Package ledger stores the migrations of a ring: each job, and each study that its source has.
//
// Everything is a work record of the catalog, with a JSON body that names its version:
//
//	kind             key                 index
//	WorkMigration    job SOURCE          j
//	WorkMigration    progress SOURCE     p
//	WorkRemoteStudy  SOURCE\UID          STATE SOURCE\DATE, with the digits inverted
//	WorkRemoteIndex  FIELDn SOURCE\UID   FIELD VALUE\
//
// An AE title cannot contain a backslash. n numbers the values of a field from 0.
// The inverted date puts the newest study first. A copied study has no attributes and no index
// rows, so its record holds no patient data but the UID.
//
// The catalog derives counters and a search index from the version, state, instances, attributes
// and listing time of each study; see catalog.AbsentIndex.
package ledger

import (
	"strings"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// recordVersion is the version of every record's body.
const recordVersion = 1

// A Ledger reads and writes the records. It has no state of its own, and is safe for concurrent use.
type Ledger struct {
	reader *catalog.Reader
	ring   *cluster.View
}

// New returns a Ledger. ring may be nil if the caller only reads.
func New(c *catalog.Catalog, ring *cluster.View) *Ledger {
	return &Ledger{reader: c.Reader, ring: ring}
}

// At returns a Ledger that only reads, and sees what r sees.
func At(r *catalog.Reader) *Ledger { return &Ledger{reader: r} }

type envelope[T any] struct {
	Version int `json:"version"`
	Record  T   `json:"record"`
}

func decode[T any](w catalog.WorkRecord) (T, error) {
	var e envelope[T]
	err := record.DecodeJSON(w, &e, &e.Version, recordVersion)
	return e.Record, err
}

// encode returns a row that replaces the record with the number base.
func encode(key, index string, base uint64, value any) record.Row {
	row, _ := record.JSON(key, base, index, envelope[any]{recordVersion, value}) // the records cannot fail
	return row
}

// A migration is the hospital's, so it goes on when the admin who started it leaves.
var jobTable = record.Register(record.Plain(record.Kind[record.Row]{
	Number: catalog.WorkMigration, Name: "migrations",
	Holds: func(key string) bool { return !strings.HasPrefix(key, "fetch") }, // those are the importer's
	Rules: record.Rules{
		Identity: record.NamesNobody, Erasure: record.NothingToErase, OwnerLoss: record.NoOwner,
		Expiry: record.UntilRemoved, Backup: record.Omitted,
	},
}))

// The erasure of a person names their uncopied studies too. The erasure of a patient's last stored
// study leaves the others listed.
var studyTable = record.Register(record.Kind[Study]{
	Number: catalog.WorkRemoteStudy, Name: "studies of migrations",
	Rules: record.Rules{
		Identity: record.FollowsMerges, Erasure: record.GoesWithItsStudy, OwnerLoss: record.NoOwner,
		Expiry: record.UntilRemoved, Backup: record.Omitted,
	},
	Decode: decodeStudy, Encode: Study.row,
	Envelope: func(_ record.Source, s Study) (record.Envelope, error) {
		return record.Envelope{Studies: []string{s.UID}, Patients: []catalog.PatientKey{s.Patient}}, nil
	},
	Parts: func(from record.Source, s Study) ([]record.Change, error) {
		return At(from.Catalog).rowRemovals(from.Context, studyKey(s.Source, s.UID))
	},
})

var indexTable = record.Register(record.Plain(record.Kind[record.Row]{
	Number: catalog.WorkRemoteIndex, Name: "index rows of migrations",
	Rules: record.Rules{
		Identity: record.KeepsFirstName, Erasure: record.GoesWithMain, OwnerLoss: record.NoOwner,
		Expiry: record.UntilRemoved, Backup: record.Omitted,
	},
}))
