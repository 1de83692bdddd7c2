package workflow

import (
	"bytes"
	"context"

	"osteon/dicomsvc/dicom"
	rec "osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// AmendWorklistItem changes a stored entry in place, and does nothing if there is none. amend may
// be called several times. It must leave the Study Instance UID and the step alone. Only a real
// change needs a quorum and is audited.
func (svc *Service) AmendWorklistItem(ctx context.Context, p catalog.Principal, item WorklistItem, amend func(*dicom.Dataset) error) error {
	// amended returns a nil set if there is nothing to store.
	amended := func(known *rec.Row) (set *dicom.Dataset, body []byte, err error) {
		if known == nil {
			return nil, nil, nil
		}
		if set, err = decodeSet(known.Body); err != nil {
			return nil, nil, err
		}
		if err := amend(set); err != nil {
			return nil, nil, err
		}
		if body, err = encodeSet(set); err != nil || bytes.Equal(body, known.Body) {
			return nil, nil, err
		}
		return set, body, nil
	}
	known, err := svc.work(ctx, worklistTable, item.key())
	if err != nil {
		return err
	}
	set, _, err := amended(known)
	if set == nil {
		return err
	}
	return svc.schedule(ctx, p, about{set: set}, func(p catalog.Principal) error {
		return svc.changeWork(ctx, p, worklistTable, item.key(), func(known *rec.Row) (rec.Row, error) {
			set, body, err := amended(known)
			switch {
			case err != nil:
				return rec.Row{}, err
			case set == nil:
				return rec.Row{}, rec.ErrUnchanged
			}
			return rec.Row{Index: known.Index, Body: body}, nil
		})
	})
}
