package exchange

import (
	"cmp"
	"context"
	"io"
	"time"

	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/raft/catalog"
)

// A Shipment is a list of instances for a registered AE. Its caller checks the policy and writes
// the audit record.
type Shipment struct {
	To        string
	Instances []*retrieve.Instance
	// Prepare returns what leaves for an open object, if possible in the given transfer syntax.
	// Calls may overlap.
	Prepare func(ctx context.Context, in *retrieve.Instance, o *retrieve.Object, syntax string) (Outgoing, error)
	// Done reports the result of an instance, by its stored UID. Calls do not overlap.
	Done func(instance string, err error)
	// Duplicate, if not nil, is called before Done for an instance that counts as sent because the
	// destination has it already.
	Duplicate func()
	// Kept, if not nil, is called if the destination has answered some instance with 0111 or B000.
	Kept func()
	// IsDeidentified is set if Prepare removes the patient. The instances then keep their IDs until then.
	IsDeidentified bool
}

// Outgoing is an instance as it leaves.
type Outgoing struct {
	SOPInstanceUID, Syntax string
	DataSet                io.WriterTo
}

// Holdings is a compact description of the instances that a destination has of a study. In a large
// study it describes whole series only.
type Holdings []byte

// HoldingsOf describes a list of instances. If isPart is set, more will follow, so it names more of
// them one by one.
func HoldingsOf(list []*retrieve.Instance, isPart bool) Holdings {
	return joined(studyParts(list, isPart))
}

// Missing returns the instances of a study that the destination lacks, or has in another revision.
func (h Holdings) Missing(study []*retrieve.Instance) []*retrieve.Instance {
	return (&delivered{Parts: h}).missing(study)
}

// ChangedStudies implements queue.Sender.Changed. A study that is still a part must be stable first,
// so that its images do not leave one by one.
func ChangedStudies(queries *query.Service, cat *catalog.Catalog, now func() time.Time) func(context.Context, []queue.Entry) ([]string, error) {
	return func(ctx context.Context, entries []queue.Entry) (ids []string, _ error) {
		panel := query.NewPanel(queries)
		for _, e := range entries {
			v, err1 := panel.Judge(ctx, e.Study)
			updated, err2 := catalog.UpdatedAt(ctx, cat.Reader, e.Study)
			isArriving, err3 := catalog.IsRestless(ctx, cat.Reader, e.Study)
			if err := cmp.Or(err1, err2, err3); err != nil {
				return ids, err
			}
			if !v.IsPart() || !isArriving && !e.IsAsJudged(v, updated, now()) {
				ids = append(ids, e.ID)
			}
		}
		return ids, nil
	}
}
