package backlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// KeyObjectSelection is the SOP class of rejection notes (PS3.4 Annex B; IHE RAD, Imaging Object Change Management).
const KeyObjectSelection = "1.2.840.10008.5.1.4.1.1.88.59"

var errNoteUnreadable = errors.New("rejection note unreadable")

// NoteReason returns the reason that a rejection note gives, or 0 if in is not a rejection note.
func NoteReason(in *catalog.Instance) catalog.Reason {
	if in.SOPClassUID != KeyObjectSelection {
		return 0
	}
	facts, err := dicom.Decode(in.Attributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return 0
	}
	title := facts.Get(dicom.ConceptNameCodeSequence)
	if title == nil || len(title.Items) != 1 || title.Items[0].String(dicom.CodingSchemeDesignator) != "DCM" {
		return 0
	}
	return catalog.ReasonOf(title.Items[0].String(dicom.CodeValue))
}

// ConcernsOthers reports whether an object of a SOP class can affect other objects, so that the
// order of storing matters.
func ConcernsOthers(class string) bool { return class == KeyObjectSelection }

// enforceNote has the ring apply what a rejection note says, before the note itself is offered: whoever sees the note
// sees its effect. It may be repeated. Other instances cost nothing.
func (q *Queue) enforceNote(ctx context.Context, item *catalog.AddItem) error {
	reason := NoteReason(&item.Instance)
	if reason == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	named, err := q.readNote(ctx, item)
	if errors.Is(err, status.ErrMalformed) || errors.Is(err, status.ErrLimit) {
		q.cfg.Log.Error("rejection note cannot be read and rejects nothing", "version", item.Instance.Version, "err", err)
		// No success is ever reported, because a later note does not make up for this one.
		q.cfg.Ring.Jobs().Report(context.WithoutCancel(ctx), "apply rejection notes", fmt.Errorf("a rejection note cannot be read and rejects nothing; "+
			"ask its sender %q what it named, use osteon study reject, and restart this node to end the warning", item.Instance.CallingAE))
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errNoteUnreadable, err)
	}
	var commands []catalog.Command
	for _, removal := range named {
		commands = append(commands, catalog.Reject{
			Removal: removal, Reason: reason, Note: item.Instance.SOPInstanceUID, NoteStudy: item.Instance.StudyInstanceUID,
		})
	}
	if len(commands) == 0 {
		return nil
	}
	_, _, err = q.catalog.Do(ctx, catalog.Principal{Kind: catalog.PrincipalAE, Name: item.Instance.CallingAE, Node: q.cfg.Ring.Self()}, commands...)
	return err
}

// readNote returns what a journalled Key Object Selection document refers to: its Current Requested Procedure Evidence
// Sequence (PS3.3 §C.17.6.2), study by study.
func (q *Queue) readNote(ctx context.Context, item *catalog.AddItem) ([]catalog.Removal, error) {
	header, readErr, err := q.scanNote(ctx, item)
	if readErr != nil && !q.isLost(item, readErr) {
		return nil, readErr
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
	return Noted(header), nil
}

// scanNote returns the header of a note, or err. readErr is set if the store failed to give its bytes.
func (q *Queue) scanNote(ctx context.Context, item *catalog.AddItem) (header *dicom.Dataset, readErr, err error) {
	o, err := q.source.Open(ctx, retrieve.NewInstance(catalog.Located{Instance: item.Instance, Holders: item.Holders}))
	if err != nil {
		return nil, err, err
	}
	defer o.Close()
	from := o.Raw()
	header, err = dicom.NewScanner(from, item.Instance.TransferSyntaxUID, dicom.Limits{}).Header()
	return header, from.Err(), err
}

// isLost reports whether this read or an earlier one found the only copy of an item damaged. No
// later read gives more then; a partner offers its own.
func (q *Queue) isLost(item *catalog.AddItem, readErr error) bool {
	return len(item.Holders) == 1 && (errors.Is(readErr, journal.ErrCorrupt) || errors.Is(readErr, status.ErrCorrupt) ||
		slices.Contains(q.store.Journal().Corrupt(), journal.Key(item.Instance.Version)))
}

// Noted returns the instances that a rejection note names, grouped by study.
func Noted(header *dicom.Dataset) (named []catalog.Removal) {
	for _, study := range dicom.ItemsOf(header, dicom.CurrentRequestedProcedureEvidenceSequence) {
		uid := study.String(dicom.StudyInstanceUID)
		var instances []string
		for _, series := range dicom.ItemsOf(study, dicom.ReferencedSeriesSequence) {
			for _, ref := range dicom.ItemsOf(series, dicom.ReferencedSOPSequence) {
				if sop := ref.String(dicom.ReferencedSOPInstanceUID); dicom.UsableUID(sop) {
					instances = append(instances, sop)
				}
			}
		}
		if !dicom.UsableUID(uid) {
			continue
		}
		for part := range slices.Chunk(instances, catalog.MaxRemovalUIDs) {
			named = append(named, catalog.Removal{Study: uid, Instances: part})
		}
	}
	return named
}

// AwaitNote waits briefly for the ring to apply a rejection note, so that the sender sees its
// effect. Without a quorum the note takes effect later. Other instances do not wait.
func (q *Queue) AwaitNote(ctx context.Context, in *catalog.Instance) {
	if NoteReason(in) == 0 {
		return
	}
	late := time.NewTimer(noteWait)
	defer late.Stop()
	select {
	case <-q.WhenApplied(in.Version):
	case <-late.C:
		q.cfg.Log.Warn("rejection note stored, but the ring has not applied it yet", "version", in.Version)
	case <-ctx.Done():
	}
}
