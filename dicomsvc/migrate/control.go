package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/migrate/idmap"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// A Request starts a migration or changes a running one. Omitted fields keep their values.
type Request struct {
	// Source is the title of a registered archive.
	Source string `json:"source"`
	// Issuer issued the source's Patient IDs. It defaults to the issuer in the AE's record, and is
	// written there if the record has none.
	Issuer string `json:"issuer,omitempty"`
	// Rate is the limit in bytes per second. Zero lifts it.
	Rate *int64 `json:"rate,omitempty"`
	// Hours is when the job may copy, such as "19:00-06:00". Empty or "always" lifts the limit.
	Hours *string `json:"hours,omitempty"`
	// Parallel is how many studies are copied at once.
	Parallel int `json:"parallel,omitempty"`
	// Mapping is a table of ID mappings in CSV; see package idmap.
	Mapping []byte `json:"mapping,omitempty"`
}

// Start starts the migration from a source, or changes it. The source need not be up. The principal
// needs access.Curate without limits, as for Pause, Resume, Stop and Failures.
//
// Errors: status.ErrDenied; status.ErrNotFound if the source is not registered; status.ErrMalformed;
// status.ErrConflict; and those of the ring.
func (s *Service) Start(ctx context.Context, by catalog.Principal, r Request) (_ Status, err error) {
	r.Source, r.Issuer = parse.Trim(r.Source), parse.Trim(r.Issuer)
	c, err := s.begin(ctx, by, "start migration from", r.Source)
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return Status{}, err
	}
	source, err := s.cfg.Open(ctx, r.Source)
	if err != nil {
		return Status{}, err
	}
	source.Close(ctx)
	job, err := s.ledger.Job(ctx, r.Source)
	switch {
	case errors.Is(err, catalog.ErrNotFound) || err == nil && job.Stopped:
		// A new round makes the job list again what a stopped one has already removed.
		job = ledger.Job{
			Source: r.Source, Parallel: ParallelDefault, StartedBy: cmp.Or(by.User, by.Name), Started: s.cfg.Now(),
			Round: job.Round + 1, Number: job.Number,
		}
	case err != nil:
		return Status{}, err
	}
	if err := s.setLimits(&job, r); err != nil {
		return Status{}, err
	}
	issuer := job.Issuer
	if err := s.setIdentity(ctx, by, &job, r); err != nil {
		return Status{}, err
	}
	if r.Mapping != nil || job.Issuer != issuer { // the listed studies need their new identities
		job.Round++
	}
	if err := s.put(ctx, job); err != nil {
		return Status{}, err
	}
	return s.status(ctx, job)
}

func (s *Service) setLimits(job *ledger.Job, r Request) error {
	if r.Rate != nil {
		if job.Rate = *r.Rate; job.Rate != 0 && job.Rate < RateMin {
			return fmt.Errorf("%w: the rate is %d bytes per second; give at least %d, or 0 for no limit", status.ErrMalformed, job.Rate, RateMin)
		}
	}
	if r.Parallel < 0 || r.Parallel > ParallelMax {
		return fmt.Errorf("%w: a job copies 1 to %d studies at once, not %d", status.ErrMalformed, ParallelMax, r.Parallel)
	}
	job.Parallel = cmp.Or(r.Parallel, job.Parallel)
	if r.Hours != nil {
		h, err := parseHours(*r.Hours)
		if err != nil {
			return err
		}
		job.Hours, job.Zone = h.String(), ""
		if zone := s.cfg.Zone(); zone != nil && job.Hours != "" {
			job.Zone = zone.String()
		}
	}
	return nil
}

// setIdentity settles the issuer and records the ID mappings. It checks both before it writes.
func (s *Service) setIdentity(ctx context.Context, by catalog.Principal, job *ledger.Job, r Request) (err error) {
	ae, _ := s.cfg.Guard.Directory().Lookup(r.Source)
	issuer := cmp.Or(r.Issuer, ae.Issuer, job.Issuer)
	if want := transform.WrongValue(dicom.LO, issuer); want != "" || strings.Contains(issuer, `\`) {
		return fmt.Errorf("%w: issuer: want %s", status.ErrMalformed, cmp.Or(want, "one value, without a backslash"))
	}
	switch {
	case ae.Issuer != "" && issuer != ae.Issuer:
		return fmt.Errorf("%w: the record of %s has the issuer %q; omit the issuer, or change the record first", status.ErrConflict, r.Source, ae.Issuer)
	case job.Issuer != "" && issuer != job.Issuer:
		return fmt.Errorf("%w: the migration runs with the issuer %q, and another would split its patients; stop the migration first", status.ErrConflict, job.Issuer)
	}
	var table idmap.Table
	if r.Mapping != nil {
		if table, err = idmap.Parse(r.Mapping, issuer, s.cfg.Issuer); err != nil {
			return err
		}
	}
	if job.Issuer = issuer; issuer != ae.Issuer {
		if err := s.cfg.SetIssuer(ctx, by, r.Source, issuer); err != nil {
			return err
		}
	}
	if r.Mapping != nil {
		job.Mappings, err = idmap.Apply(ctx, idmap.Config{Catalog: s.cfg.Catalog, Curate: s.cfg.Curate}, by, r.Source, table)
	}
	return err
}

// Pause stops the copying within seconds. Readers still get the studies that they open.
func (s *Service) Pause(ctx context.Context, by catalog.Principal, source string) error {
	return s.change(ctx, by, "pause migration from", source, func(job *ledger.Job) { job.Paused = true })
}

// Resume ends a pause. It also makes the job list the source and retry the failed studies at once.
func (s *Service) Resume(ctx context.Context, by catalog.Principal, source string) error {
	return s.change(ctx, by, "resume migration from", source, func(job *ledger.Job) { job.Paused, job.Round = false, job.Round+1 })
}

// Stop ends a migration. The copied studies stay, and queries no longer list the others.
func (s *Service) Stop(ctx context.Context, by catalog.Principal, source string) error {
	return s.change(ctx, by, "stop migration from", source, func(job *ledger.Job) { job.Stopped = true })
}

func (s *Service) change(ctx context.Context, by catalog.Principal, what, source string, edit func(*ledger.Job)) (err error) {
	c, err := s.begin(ctx, by, what, source)
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return err
	}
	job, err := s.job(ctx, source)
	if err != nil {
		return err
	}
	edit(&job)
	return s.put(ctx, job)
}

// begin asks the guard, and catches up with the ring. The caller must end the call.
func (s *Service) begin(ctx context.Context, by catalog.Principal, what, source string) (access.Call, error) {
	c, err := s.cfg.Guard.BeginForAll(by, access.Curate)
	c.Object, c.Outcome = source, what+" "+source
	if err == nil {
		err = s.cfg.Ring.PrepareDecision(ctx, c.Who, "")
	}
	return c, err
}

// job returns a job that is not stopped.
func (s *Service) job(ctx context.Context, source string) (ledger.Job, error) {
	job, err := s.ledger.Job(ctx, source)
	if errors.Is(err, catalog.ErrNotFound) || err == nil && job.Stopped {
		return job, fmt.Errorf("%w: there is no migration from %.20q; osteon migrate start begins one", status.ErrNotFound, source)
	}
	return job, err
}

func (s *Service) put(ctx context.Context, job ledger.Job) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.DecideTimeout)
	defer cancel()
	defer wake(s.changed)
	err := s.ledger.PutJob(ctx, job)
	if errors.Is(err, catalog.ErrRaced) {
		return fmt.Errorf("%w: the migration was changed at the same time; try again", status.ErrConflict)
	}
	return err
}
