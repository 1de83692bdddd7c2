package verify

import (
	"context"
	"fmt"
	"slices"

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
func noteHidden(ctx context.Context, source peer.Archive, f *finding) error {
	d, ok := source.(describer)
	if !ok {
		return nil
	}
	_, whole, err := d.Describe(ctx, handover.WholeRing)
	switch {
	case whole.Dossier == nil || whole.Dossier.Hidden == 0:
	case slices.Contains(whole.Dossier.Lacks, "quality"):
		f.note(Lacking, "", "", "the source keeps back studies that were rejected for quality; allow this ring the service quality there")
	case whole.Dossier.HiddenHeld > 0:
		f.note(Lacking, "", "", fmt.Sprintf("%d wholly rejected studies have a legal hold, and stay at the source; restore them there, and copy them", whole.Dossier.HiddenHeld))
	default:
		f.note(Left, "", "", fmt.Sprintf("%d wholly rejected studies stay at the source; its console lists them under Quality control", whole.Dossier.Hidden))
	}
	return err
}
