package route

import (
	"context"
	"slices"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// again is a curate.Deriver. The rule sees the values that the rules before it leave, as in correct.
func (d *Devices) again(ctx context.Context, made *catalog.CorrectionRecord, shown catalog.Shown, header *dicom.Dataset) (*catalog.Correction, bool, error) {
	rules, err := d.rules(ctx)
	at := slices.IndexFunc(rules, func(r *deviceRule) bool {
		return curate.Ruled{Correction: made.Correction, Rule: r.Name, Stamp: r.stored}.FirstID() == made.ID
	})
	if at < 0 || err != nil {
		return nil, false, err
	}
	in := d.asSent(shown)
	fields := d.fieldsOf(header, &shown.Instance, patientOf(header, in))
	for i, r := range rules[:at+1] {
		if !isInbound(r) || r.From != shown.Instance.CallingAE || r.Refuse || i < at && r.Added.After(made.At) {
			continue
		}
		if holds, fault := r.holds(fields); !holds || fault != nil {
			continue
		}
		now, list, fault := r.corrections(in, header)
		if fault != nil {
			continue
		}
		if j := slices.IndexFunc(list, func(c catalog.Correction) bool { return c.Kind == made.Kind }); i == at && j >= 0 {
			return &list[j], true, nil
		}
		header = now
	}
	return nil, true, nil
}
