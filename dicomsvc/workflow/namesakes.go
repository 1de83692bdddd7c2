package workflow

import (
	"context"
	"strings"
	"sync"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/birthterm"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A record shows its own name, or one from the Registry, or one from a correction. The index has only
// its own. So a search by name also reads the work of the patients whom the other two give that name.
// A birth date is found in the same way: its term from package birthterm counts as a further name.

// A NameRegistry finds the patients of a Registry by name. An Overlay may implement it.
type NameRegistry interface {
	// Namesakes returns the patients who may have a name with this start, as catalog.FoldedNames
	// or birthterm.Starts gives it. ok is false if it cannot tell, or if they are more than most.
	Namesakes(ctx context.Context, start string, most int) (patients []catalog.PatientKey, ok bool, err error)
}

// renamedTo returns the Patient IDs of the records that may show a name with some start in place of
// their own, or rec.ErrNoIndex.
func (svc *Service) renamedTo(ctx context.Context, start string) (ids []string, err error) {
	if strings.HasPrefix(strings.ToLower(unknownName), start) || !svc.cfg.Ring.Records().Indexed(catalog.WorkScheduled) {
		return nil, rec.ErrNoIndex
	}
	registered, err := svc.registeredAs(ctx, start)
	if err != nil {
		return nil, err
	}
	corrected, err := svc.names.patients(ctx, svc.cfg.Catalog.Reader, start)
	if err != nil {
		return nil, err
	}
	for _, patient := range append(registered, corrected...) {
		merged, err := rec.MergedIDs(ctx, svc.cfg.Catalog.Reader, patient.ID)
		if err != nil {
			return nil, err
		}
		ids = append(ids, merged...)
	}
	return ids, nil
}

func (svc *Service) registeredAs(ctx context.Context, start string) ([]catalog.PatientKey, error) {
	o := svc.overlay.Load()
	if o == nil {
		return nil, nil
	}
	if registry, ok := (*o).(NameRegistry); ok {
		if patients, ok, err := registry.Namesakes(ctx, start, namesakesMax); ok || err != nil {
			return patients, err
		}
	}
	return nil, rec.ErrNoIndex
}

// correctedNames finds corrections by the first letters of the name that they give. It holds no
// patient, so an erased correction leads to nobody.
type correctedNames struct {
	mu sync.Mutex // held over the reads, so that concurrent queries share them

	made    uint64 // the number of corrections that byStart covers
	byStart map[string][][16]byte
}

func nameStart(name string) string {
	if strings.HasPrefix(name, birthterm.Mark) {
		return name[:min(len(name), birthStartBytes)]
	}
	return name[:min(len(name), nameStartBytes)]
}

func namesIn(c *catalog.CorrectionRecord) []string {
	if c.Kind != catalog.CorrectPatient && c.Kind != catalog.MergePatient || c.Undone() {
		return nil
	}
	text := textsOf(c.PatientAttributes)
	return append(catalog.FoldedNames(text(dicom.PatientName)), birthterm.Of(text(dicom.PatientBirthDate))...)
}

// patients returns the patients whose correction or merge gives a name with some start.
func (n *correctedNames) patients(ctx context.Context, r *catalog.Reader, start string) (list []catalog.PatientKey, err error) {
	ids, err := n.corrections(ctx, r, nameStart(start))
	if len(ids) > namesakesMax {
		return nil, rec.ErrNoIndex
	}
	for _, id := range ids {
		c, err := r.Correction(ctx, id)
		if status.IsNotFound(err) {
			continue
		} else if err != nil {
			return nil, err
		}
		for _, name := range namesIn(c) {
			if strings.HasPrefix(name, start) {
				list = append(list, c.Patient)
			}
		}
	}
	return list, err
}

func (n *correctedNames) corrections(ctx context.Context, r *catalog.Reader, start string) (ids [][16]byte, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.update(ctx, r); err != nil {
		return nil, err
	}
	for known, some := range n.byStart {
		if strings.HasPrefix(known, start) {
			ids = append(ids, some...)
		}
	}
	return ids, nil
}

// update reads the new corrections. An older one can only lose its name, by an undo or an erasure.
func (n *correctedNames) update(ctx context.Context, r *catalog.Reader) error {
	made, err := r.CorrectionsMade(ctx)
	if err != nil || made == n.made {
		return err
	}
	if n.byStart == nil || made < n.made {
		n.made, n.byStart = 0, map[string][][16]byte{}
	}
	for c, err := range catalog.CorrectionsIn(ctx, r, catalog.CorrectionRange{First: n.made + 1, Last: made}) {
		if err != nil {
			return err
		}
		for _, name := range namesIn(c) {
			start := strings.Clone(nameStart(name))
			n.byStart[start] = append(n.byStart[start], c.ID)
		}
		n.made = c.Number
	}
	n.made = made
	return nil
}
