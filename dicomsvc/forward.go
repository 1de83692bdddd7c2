package dicomsvc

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
func (a *Archive) forwardLoop(ctx context.Context) {
	a.tasks.Follow(ctx, &notify.Feed{
		Notices: NoticeMPPS, Task: "performed steps", Page: a.stepsFeed,
		Contexts: []dul.ProposedContext{{
			ID: 1, AbstractSyntax: dimse.ModalityPerformedStep, TransferSyntaxes: []string{dimse.ExplicitLittleEndian, dimse.ImplicitLittleEndian},
		}},
	})
}

func (a *Archive) stepsFeed(ctx context.Context, since uint64) (entries []notify.Entry, last uint64, err error) {
	events, last, err := a.catalog.WorkEvents(ctx, since, eventsPage)
	for _, e := range events {
		entry := notify.Entry{Number: e.Number}
		if e.Performed != "" {
			entry.Send = func(ctx context.Context, client *dimse.Client, ae string) error { return a.forward(ctx, client, ae, e) }
		}
		entries = append(entries, entry)
	}
	return entries, last, err
}

// forward sends the message of an event; with an N-CREATE also what was applied before it, which was held back until then.
func (a *Archive) forward(ctx context.Context, client *dimse.Client, ae string, e catalog.WorkEvent) error {
	list, err := a.catalog.Performed(ctx, e.Performed)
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
		if err := a.sendPerformed(ctx, client, ae, m, e.At); err != nil {
			return err
		}
	}
	return nil
}

// sendPerformed sends one message as it came.
func (a *Archive) sendPerformed(ctx context.Context, client *dimse.Client, ae string, m catalog.PerformedMessage, at time.Time) error {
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
	return a.tasks.CheckResponse(ae, "a performed procedure step", at, rsp)
}
