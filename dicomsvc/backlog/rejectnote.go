package backlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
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
		note := &item.Instance
		return identity.AskAboutNote(ctx, q.cfg.Catalog, q.cfg.Ring, identity.Doubt{
			Study: note.StudyInstanceUID, Patients: []catalog.PatientKey{note.PatientKey}, At: q.cfg.Now().UTC(),
			Why: cmp.Or(note.Sender(), "A program") + " has sent a rejection note that cannot be read. Ask the sender what it named, reject that, and answer keep.",
		}, note.SOPInstanceUID)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errNoteUnreadable, err)
	}
	return ApplyNote(ctx, q.cfg, &item.Instance, named)
}

// ApplyNote has the ring hide what a rejection note names. If the note may not do that, it hides only the
// note, and asks a curator. cfg needs no Stats and no Log.
func ApplyNote(ctx context.Context, cfg Config, note *catalog.Instance, named []catalog.Removal) error {
	reason, by := NoteReason(note), catalog.Principal{Kind: catalog.PrincipalAE, Name: note.CallingAE, Node: cfg.Ring.Self()}
	var commands []catalog.Command
	for _, removal := range named {
		commands = append(commands, catalog.Reject{Removal: removal, Reason: reason, Note: note.SOPInstanceUID, NoteStudy: note.StudyInstanceUID})
	}
	if len(commands) == 0 {
		return nil
	}
	why, err := objection(ctx, cfg, note, named)
	if err != nil {
		return err
	}
	// A note that is in force stays so. This comes second, because a curator may bring it into force meanwhile.
	for i := 0; i < len(named) && why != ""; i++ {
		inForce, err := cfg.Catalog.RejectionNotes(ctx, named[i].Study)
		if err != nil {
			return err
		} else if slices.ContainsFunc(inForce, func(n catalog.Note) bool { return n.SOPInstanceUID == note.SOPInstanceUID }) {
			why = ""
		}
	}
	if why != "" {
		counts := map[string]int{}
		for _, removal := range named {
			counts[removal.Study] += len(removal.Instances)
		}
		for uid, count := range counts {
			d := identity.Doubt{Study: uid, Patients: []catalog.PatientKey{note.PatientKey}, At: cfg.Now().UTC(), Why: fmt.Sprintf(
				"%s asks to hide %d objects of the study %s (%s). They are still shown, because %s. Ask the sender, and reject them if it is right.",
				cmp.Or(note.Sender(), "A program"), count, uid, reason, why)}
			if study, err := cfg.Catalog.Study(ctx, uid); err == nil {
				d.Patients[0] = study.PatientKey
			}
			if err := identity.AskAboutNote(ctx, cfg.Catalog, cfg.Ring, d, note.SOPInstanceUID); err != nil {
				return err
			}
		}
		// A note that is shown would act in each archive that gets its study. The first rejection tells a
		// rescue that the note does not count. The second, by the note itself, outlasts a restoration.
		own := catalog.Removal{Study: note.StudyInstanceUID, Instances: []string{note.SOPInstanceUID}}
		commands, by = []catalog.Command{
			catalog.Reject{Removal: own, Reason: catalog.RejectedForSafety},
			catalog.Reject{Removal: own, Reason: catalog.RejectedForSafety, Note: note.SOPInstanceUID, NoteStudy: note.StudyInstanceUID},
		}, cfg.Ring.AsSystem()
	}
	_, _, err = cfg.Catalog.Do(ctx, by, commands...)
	return err
}

// objection says why a note does not act by itself, or returns "". It acts within its own study, if its
// sender is of the study's hospital or has sent the objects.
func objection(ctx context.Context, cfg Config, note *catalog.Instance, named []catalog.Removal) (string, error) {
	if !cfg.Catalog.Reached(catalog.EditionClosed) { // a node of an earlier release would apply the note anyway
		return "", nil
	}
	for _, removal := range named {
		if removal.Study == note.StudyInstanceUID {
			continue
		}
		isMoved := len(removal.Instances) > 0 // into the note's study
		for _, uid := range removal.Instances {
			shown, err := cfg.Catalog.Quality().ServedAs(ctx, uid)
			if err != nil && !status.IsNotFound(err) {
				return "", err
			}
			isMoved = isMoved && shown.StudyInstanceUID == note.StudyInstanceUID
		}
		if !isMoved {
			return "the note belongs to another study", nil
		}
	}
	ae, isDevice := cfg.Directory.Lookup(note.CallingAE)
	study, err := cfg.Catalog.Study(ctx, note.StudyInstanceUID)
	if status.IsNotFound(err) || !isDevice {
		return "", nil
	} else if err != nil {
		return "", err
	}
	isOnlyHospital := ae.Issuer == "" && len(cfg.Directory.Hospitals()) < 2
	if issuer := study.PatientKey.Issuer; issuer == "" || issuer == ae.Issuer || isOnlyHospital {
		return "", nil
	}
	for _, removal := range named {
		for _, uid := range removal.Instances {
			versions, err := cfg.Catalog.Locate(ctx, uid)
			if err != nil && !status.IsNotFound(err) {
				return "", err
			} else if slices.ContainsFunc(versions, func(l catalog.Located) bool { return l.Instance.CallingAE != note.CallingAE }) {
				return "the sender is no device of the study's hospital", nil
			}
		}
	}
	return "", nil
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
