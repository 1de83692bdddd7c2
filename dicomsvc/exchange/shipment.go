package exchange

import (
	"context"
	"io"

	"osteon/dicomsvc/retrieve"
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

// HoldingsOf describes a list of instances.
func HoldingsOf(list []*retrieve.Instance) Holdings { return joined(studyParts(list)) }

// Missing returns the instances of a study that the destination lacks, or has in another revision.
func (h Holdings) Missing(study []*retrieve.Instance) []*retrieve.Instance {
	return (&delivered{Parts: h}).missing(study)
}
