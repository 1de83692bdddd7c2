package query

import (
	"context"
	"fmt"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/internal/missing"
	"osteon/dicomsvc/retrieve"
	"osteon/raft/catalog"
)

// A Caution says what quality control asks about a study that a caller gets.
type Caution struct {
	// Doubted is set if the study contradicts its patient or its order.
	Doubted bool
	// Mixed is set if the caller gets an instance that names another patient than the study.
	Mixed bool
	// Resent is set if other versions or a rejection of its instances wait for a curator.
	Resent bool
	// Missing is how many announced instances have not arrived, at least.
	Missing int
}

// Texts returns the warnings for the caller. They name nobody.
func (c Caution) Texts() (texts []string) {
	if c.Doubted {
		texts = append(texts, "The patient of this study is in question: the study may be another person's. Ask a curator.")
	}
	if c.Mixed {
		texts = append(texts, "Some instances name another patient than their study. Ask a curator.")
	}
	if c.Resent {
		texts = append(texts, "A device has changed or rejected images of this study. You get the earlier version until a curator decides.")
	}
	if c.Missing > 0 {
		texts = append(texts, fmt.Sprintf("The study is incomplete: %d of its announced images did not arrive.", c.Missing))
	}
	return texts
}

// Cautions finds the cautions for one request. Ask it only about studies that the caller has found.
// It is not safe for concurrent use.
type Cautions struct {
	finder  *Finder
	catalog *catalog.Catalog
	missing *missing.Notes
	view    *scope
	survey  *identity.Survey // nil if the service has no Identities
	outage  *retrieve.Outage // nil while all nodes are up
}

// Cautions returns the Cautions for a request of p.
func (s *Service) Cautions(p catalog.Principal, act access.Action) *Cautions {
	c := &Cautions{finder: s.finder, catalog: s.cfg.Catalog, missing: s.cfg.Missing, view: s.finder.scopeOf(p, act), outage: s.finder.source.Outage()}
	if s.cfg.Identities != nil {
		c.survey = s.cfg.Identities.Survey()
	}
	return c
}

// Doubted reports whether a study contradicts its patient or its order.
func (c *Cautions) Doubted(ctx context.Context, study string) (bool, error) {
	if c.survey == nil {
		return false, nil
	}
	r, done, err := c.finder.backlog.ReaderOf(ctx, backlog.OutlineOf(study))
	if err != nil {
		return false, err
	}
	defer done()
	return c.survey.Questioned(ctx, r, study)
}

// Of returns the caution for a study, or for one of its series if series is not empty.
func (c *Cautions) Of(ctx context.Context, study, series string) (found Caution, err error) {
	if found.Doubted, err = c.Doubted(ctx, study); err != nil {
		return found, err
	}
	if c.catalog != nil {
		if found.Resent, err = awaitsCurator(ctx, c.catalog, study); err != nil {
			return found, err
		}
	}
	r, done, err := c.finder.backlog.ReaderOf(ctx, backlog.AboutStudy(study))
	if err != nil {
		return found, err
	}
	defer done()
	if found.Missing, err = missing.Count(ctx, r, c.missing, study); err != nil {
		return found, err
	}
	if mixed, err := r.Mixed(ctx, study); !mixed || err != nil {
		return found, err
	}
	strays := map[catalog.PatientKey]bool{}
	for in, err := range r.Served(ctx, study, series) {
		if err != nil {
			return found, err
		}
		if in.Whose.Stray {
			strays[in.Whose.Patient] = true
		}
	}
	for patient := range strays {
		if found.Mixed, err = c.SeesStray(ctx, study, patient); found.Mixed || err != nil {
			break
		}
	}
	return found, err
}

// SeesStray reports whether the caller gets the instances in a study that are another patient's.
func (c *Cautions) SeesStray(ctx context.Context, study string, patient catalog.PatientKey) (bool, error) {
	return c.view.instance(ctx, study, piece{}, catalog.Whose{Patient: patient, Stray: true})
}
