package workflow

import (
	"context"
	"errors"
	"time"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/notify"
	"osteon/raft/catalog"
)

// forwardLoop passes Modality Performed Procedure Steps on to the AEs whose records ask for them (`--notify mpps`), message by message as the ring applied
// them.
func (svc *Service) forwardLoop(ctx context.Context) {
	svc.cfg.Tasks.Follow(ctx, &notify.Feed{
		Notices: catalog.NoticeMPPS, Task: "performed steps", Page: svc.stepsFeed,
		Contexts: []dul.ProposedContext{{
			ID: 1, AbstractSyntax: dimse.ModalityPerformedStep, TransferSyntaxes: []string{dimse.ExplicitLittleEndian, dimse.ImplicitLittleEndian},
		}},
	})
}

func (svc *Service) stepsFeed(ctx context.Context, since uint64) (entries []notify.Entry, last uint64, err error) {
	events, last, err := svc.cfg.Catalog.WorkEvents(ctx, since, eventsPage)
	for _, e := range events {
		entry := notify.Entry{Number: e.Number}
		if e.Performed != "" {
			entry.Send = func(ctx context.Context, client *dimse.Client, ae string) error {
				return svc.forward(ctx, client, ae, e)
			}
		}
		entries = append(entries, entry)
	}
	return entries, last, err
}

// forward sends the message of an event; with an N-CREATE also what was applied before it, which was held back until then.
func (svc *Service) forward(ctx context.Context, client *dimse.Client, ae string, e catalog.WorkEvent) error {
	list, err := svc.cfg.Catalog.Performed(ctx, e.Performed)
	if errors.Is(err, catalog.ErrNotFound) || err == nil && !list[0].Create {
		return nil // forgotten since, or its N-CREATE is still to come
	}
	if err != nil {
		return err
	}
	created := list[0].Number
	for _, m := range list {
		late := m.Number < created && e.Message == list[0].ID
		if m.ID != e.Message && !late || m.ID == e.Message && m.Number < created {
			continue
		}
		if err := svc.sendPerformed(ctx, client, ae, m, e.At); err != nil {
			return err
		}
	}
	return nil
}

// sendPerformed sends one message as it came.
func (svc *Service) sendPerformed(ctx context.Context, client *dimse.Client, ae string, m catalog.PerformedMessage, at time.Time) error {
	set, err := decodeSet(m.Body)
	if err != nil {
		return err
	}
	field := dimse.NSetRQ
	if m.Create {
		field = dimse.NCreateRQ
	}
	rsp, err := client.Notify(ctx, dimse.NRequest{Field: field, SOPClass: dimse.ModalityPerformedStep, SOPInstance: m.SOPInstanceUID, Dataset: set})
	if err != nil {
		return err
	}
	return svc.cfg.Tasks.CheckResponse(ae, "a performed procedure step", at, rsp)
}
