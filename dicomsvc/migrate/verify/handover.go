package verify

import (
	"context"
	"fmt"
	"slices"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/internal/handover"
	"osteon/dicomsvc/peer"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/status"
)

// This file compares what the source knows about a study apart from its objects.

// A describer is an Archive that can be another ring.
type describer interface {
	Describe(ctx context.Context, study string) (remote.Contents, handover.Copy, error)
}

func describe(ctx context.Context, source peer.Archive, study string) (remote.Contents, handover.Copy, error) {
	if d, ok := source.(describer); ok {
		return d.Describe(ctx, study)
	}
	contents, err := source.Contents(ctx, study)
	return contents, handover.Copy{Study: study, Listed: contents.Listed}, err
}

func (r *report) compareKnowledge(ctx context.Context, c *comparison) error {
	c.copied.DefaultIssuer = r.issuer
	gaps, err := handover.Gaps(ctx, c.reader, r.cfg.Identities, c.copied)
	for _, gap := range gaps {
		switch {
		case !gap.Matters:
			c.note(Left, "", "", gap.Why)
		case gap.IsPatient:
			c.note(Misfiled, "", "", gap.Why)
		default:
			c.note(Lacking, "", "", gap.Why)
		}
	}
	if status.IsNotFound(err) { // all of it was moved into other studies
		return nil
	}
	return err
}

// noteHidden asks a ring about the studies that it does not list.
func (r *report) noteHidden(ctx context.Context, source peer.Archive, f *finding) error {
	d, ok := source.(describer)
	if !ok {
		return nil
	}
	_, whole, err := d.Describe(ctx, handover.WholeRing)
	if err != nil || whole.Dossier == nil || whole.Dossier.Hidden == 0 {
		return err
	}
	for _, uid := range whole.Dossier.HiddenStudies {
		if study, isShown, err := r.shownHere(ctx, uid); err != nil {
			return err
		} else if isShown {
			shown := &finding{study: study}
			shown.note(Lacking, "", "", "the source has rejected the whole study, and the ring shows it; run osteon study reject here, or restore it there")
			r.add(ctx, shown)
		}
	}
	switch {
	case slices.Contains(whole.Dossier.Lacks, "quality"):
		f.note(Lacking, "", "", "the source keeps back studies that were rejected for quality; allow this ring the service quality there")
	case whole.Dossier.HiddenHeld > 0:
		f.note(Lacking, "", "", fmt.Sprintf("%d wholly rejected studies have a legal hold, and stay at the source; restore them there, and copy them", whole.Dossier.HiddenHeld))
	default:
		f.note(Left, "", "", fmt.Sprintf("%d wholly rejected studies stay at the source; its console lists them under Quality control", whole.Dossier.Hidden))
	}
	return nil
}

// shownHere returns a study if this ring shows some of it.
func (r *report) shownHere(ctx context.Context, uid string) (_ listed, isShown bool, _ error) {
	reader, done, err := r.cfg.Backlog.ReaderOf(ctx, backlog.AboutStudy(uid))
	if err != nil {
		return listed{}, false, err
	}
	defer done()
	study, err := reader.Study(ctx, uid)
	if status.IsNotFound(err) {
		return listed{}, false, nil
	} else if err != nil {
		return listed{}, false, err
	}
	return listed{uid: uid, patient: study.PatientKey}, study.Instances > 0, nil
}
