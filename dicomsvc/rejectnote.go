package dicomsvc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// keyObjectSelection is the SOP class of rejection notes (PS3.4 Annex B; IHE RAD, Imaging Object Change Management).
const keyObjectSelection = "1.2.840.10008.5.1.4.1.1.88.59"

var errNoteUnreadable = errors.New("rejection note unreadable")

// rejectionsTable says in the conformance statement what each title of a rejection note does.
func rejectionsTable() Table {
	t := Table{Name: "rejections", Head: []string{"title (DCM)", "quality view", "Storage Commitment", "sent again"}}
	for _, r := range catalog.RejectionRules() {
		view, commitment := "-", "fails"
		if r.QualityView {
			view = "goes on showing it"
		}
		if r.Commits {
			commitment = "succeeds"
		}
		again := [...]string{
			catalog.ResendHidden:  fmt.Sprintf("kept out of sight, %04X", StatusCoerced),
			catalog.ResendRefused: fmt.Sprintf("refused, %04X", DIMSEStatus(ErrRejected)), catalog.ResendRestores: "shown again",
		}[r.Resend]
		t.Rows = append(t.Rows, []string{r.Code + " " + r.Meaning, view, commitment, again})
	}
	return t
}

// noteReason returns why an instance, when it is a rejection note, rejects what it names; 0 when it is none.
func noteReason(in *catalog.Instance) catalog.Reason {
	if in.SOPClassUID != keyObjectSelection {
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

// ConcernsOthers reports whether an object of a SOP class may change what becomes of others, so that it counts which is stored first.
func ConcernsOthers(class string) bool { return class == keyObjectSelection }

// enforceNote has the ring apply what a rejection note says, before the note itself is offered: whoever sees the note
// sees its effect. It may be repeated. Other instances cost nothing.
func (a *Archive) enforceNote(ctx context.Context, item *catalog.AddItem) error {
	reason := noteReason(&item.Instance)
	if reason == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	named, err := a.readNote(ctx, item)
	if errors.Is(err, ErrMalformed) || errors.Is(err, ErrLimit) {
		a.cfg.Log.Error("rejection note cannot be read and rejects nothing", "version", item.Instance.Version, "err", err)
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
	_, _, err = a.catalog.Do(ctx, Principal{Kind: PrincipalAE, Name: item.Instance.CallingAE, Node: a.cfg.Self}, commands...)
	return err
}

// readNote returns what a journalled Key Object Selection document refers to: its Current Requested Procedure Evidence
// Sequence (PS3.3 §C.17.6.2), study by study.
func (a *Archive) readNote(ctx context.Context, item *catalog.AddItem) ([]Removal, error) {
	in := newInstance(catalog.Located{Instance: item.Instance, Holders: item.Holders})
	o, err := a.open(ctx, in)
	if err != nil {
		return nil, err
	}
	defer o.Close()
	from := &ranged{o: o, n: o.Size()}
	header, err := dicom.NewScanner(from, in.TransferSyntaxUID, dicom.Limits{}).Header()
	lost := errors.Is(from.failed, journal.ErrCorrupt) && len(item.Holders) == 1 // no later read gives more; a partner offers its own
	if from.failed != nil && !lost {
		return nil, from.failed
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return noted(header), nil
}

// noted returns what a rejection note names, study by study.
func noted(header *dicom.Dataset) (named []Removal) {
	for _, study := range itemsOf(header, dicom.CurrentRequestedProcedureEvidenceSequence) {
		uid := study.String(dicom.StudyInstanceUID)
		var instances []string
		for _, series := range itemsOf(study, dicom.ReferencedSeriesSequence) {
			for _, ref := range itemsOf(series, dicom.ReferencedSOPSequence) {
				if sop := ref.String(dicom.ReferencedSOPInstanceUID); dicom.UsableUID(sop) {
					instances = append(instances, sop)
				}
			}
		}
		if !dicom.UsableUID(uid) {
			continue
		}
		for part := range slices.Chunk(instances, catalog.MaxRemovalUIDs) {
			named = append(named, Removal{Study: uid, Instances: part})
		}
	}
	return named
}

// awaitNote gives the ring a moment to apply a rejection note, so that who sent it finds its effect. Without a quorum it
// takes effect later.
func (a *Archive) awaitNote(ctx context.Context, in *catalog.Instance) {
	if noteReason(in) == 0 {
		return
	}
	late := time.NewTimer(noteWait)
	defer late.Stop()
	select {
	case <-a.pending.applied(in.Version):
	case <-late.C:
		a.cfg.Log.Warn("rejection note stored, but the ring has not applied it yet", "version", in.Version)
	case <-ctx.Done():
	}
}

// refusedByNote returns ErrRejected for an instance that was rejected so that it may not come back.
func refusedByNote(known []catalog.Located, in *catalog.Instance) error {
	for i := range known {
		l := &known[i]
		if l.Rejected != 0 && l.Instance.StudyInstanceUID == in.StudyInstanceUID && l.Resend() == catalog.ResendRefused {
			return fmt.Errorf("%w: %s", ErrRejected, l.Rejected)
		}
	}
	return nil
}

// hidden reports whether an arrival is of an instance that is rejected and stays so.
func hidden(known []catalog.Located, in *catalog.Instance) bool {
	return slices.ContainsFunc(known, func(l catalog.Located) bool {
		return l.Rejected != 0 && l.Instance.StudyInstanceUID == in.StudyInstanceUID && !l.EndsRejection(in.ReceivedAt)
	})
}
