package curate

import (
	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// The key of setting.Hidden is a Study Instance UID.
var _ = record.Register(record.Plain(record.Kind[record.Row]{
	Number: catalog.WorkHidden, Name: "marks of expired studies",
	Rules: record.Rules{
		Identity: record.FollowsStudy, Erasure: record.GoesWithItsStudy, OwnerLoss: record.NoOwner,
		Expiry: record.UntilRemoved, Backup: record.Carried,
	},
	Envelope: func(_ record.Source, r record.Row) (record.Envelope, error) {
		return record.Envelope{Studies: []string{r.Key}}, nil
	},
}))
