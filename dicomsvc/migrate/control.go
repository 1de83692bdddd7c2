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
	// Consent applies to Mapping, and is not kept.
	idmap.Consent
}

// A Preview says what Start would do.
type Preview struct {
	Source string `json:"source"`
	Issuer string `json:"issuer,omitempty"`
	// Table is nil if the request has no ID table.
	Table *idmap.Plan `json:"table,omitempty"`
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
	defer s.tables.Delete(r.Source)
	job, plan, err := s.prepare(ctx, c.Who, r)
	if err == nil && plan != nil {
		err = plan.Err()
	}
	if err != nil {
		return Status{}, err
	}
	if r.AcceptUnverified {
		c.Outcome += ", accepting unverified merges"
	}
	if len(r.SamePerson) > 0 {
		c.Outcome += ", vouching for " + idmap.LinesText(r.SamePerson)
	}
	if ae, _ := s.cfg.Guard.Directory().Lookup(r.Source); job.Issuer != ae.Issuer {
		if err := s.cfg.SetIssuer(ctx, by, r.Source, job.Issuer); err != nil {
			return Status{}, err
		}
	}
	if plan != nil {
		if job.Mappings, err = plan.Apply(ctx, s.tableConfig(), by); err != nil {
			return Status{}, err
		}
	}
	job.Site = s.locate(ctx, job)
	if err := s.put(ctx, job); err != nil {
		return Status{}, err
	}
	started, err := s.status(ctx, job)
	if plan != nil {
		started.LeftUndone = plan.LeftUndone
	}
	return started, err
}

// Preview checks a request as Start does, and changes nothing. Doubts about the people of an ID
// table are part of the result. Other errors are those of Start.
func (s *Service) Preview(ctx context.Context, by catalog.Principal, r Request) (_ Preview, err error) {
	r.Source, r.Issuer = parse.Trim(r.Source), parse.Trim(r.Issuer)
	c, err := s.begin(ctx, by, "dry run of migration from", r.Source)
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return Preview{}, err
	}
	defer s.tables.Delete(r.Source)
	job, plan, err := s.prepare(ctx, c.Who, r)
	if plan != nil {
		for _, patient := range plan.Shown() {
			c.Show(ctx, "", patient)
		}
	}
	return Preview{Source: r.Source, Issuer: job.Issuer, Table: plan}, err
}

// prepare returns the job as a request would leave it, and the plan of its ID table if it has one.
// It writes nothing.
func (s *Service) prepare(ctx context.Context, by catalog.Principal, r Request) (job ledger.Job, plan *idmap.Plan, err error) {
	source, err := s.cfg.Open(ctx, r.Source)
	if err != nil {
		return job, nil, err
	}
	defer source.Close(ctx)
	job, err = s.ledger.Job(ctx, r.Source)
	switch {
	case errors.Is(err, catalog.ErrNotFound) || err == nil && job.Stopped:
		// A new round makes the job list again what a stopped one has already removed.
		job = ledger.Job{
			Source: r.Source, Parallel: ParallelDefault, StartedBy: cmp.Or(by.User, by.Name), Started: s.cfg.Now(),
			Round: job.Round + 1, Number: job.Number,
		}
	case err != nil:
		return job, nil, err
	}
	issuer := job.Issuer
	if err := cmp.Or(s.setLimits(&job, r), s.chooseIssuer(&job, r)); err != nil {
		return job, nil, err
	}
	if r.Mapping != nil || job.Issuer != issuer { // the listed studies need their new identities
		job.Round++
	}
	if r.Mapping == nil {
		return job, nil, nil
	}
	plan, err = s.planTable(ctx, by, source, job.Issuer, r)
	return job, plan, err
}

func (s *Service) setLimits(job *ledger.Job, r Request) error {
	if r.Rate != nil {
		if job.Rate = *r.Rate; job.Rate != 0 && job.Rate < RateMin {
			return invalid("the rate is %d bytes per second; give at least %d, or 0 for no limit", job.Rate, RateMin)
		}
	}
	if r.Parallel < 0 || r.Parallel > ParallelMax {
		return invalid("a job copies 1 to %d studies at once, not %d", ParallelMax, r.Parallel)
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

func (s *Service) chooseIssuer(job *ledger.Job, r Request) error {
	ae, _ := s.cfg.Guard.Directory().Lookup(r.Source)
	issuer := cmp.Or(r.Issuer, ae.Issuer, job.Issuer)
	if want := transform.WrongValue(dicom.LO, issuer); want != "" || strings.Contains(issuer, `\`) {
		return invalid("issuer: want %s", cmp.Or(want, "one value, without a backslash"))
	}
	switch {
	case ae.Issuer != "" && issuer != ae.Issuer:
		return fmt.Errorf("%w: the record of %s has the issuer %q; omit the issuer, or change the record first", status.ErrConflict, r.Source, ae.Issuer)
	case job.Issuer != "" && issuer != job.Issuer:
		return fmt.Errorf("%w: the migration runs with the issuer %q, and another would split its patients; stop the migration first", status.ErrConflict, job.Issuer)
	}
	job.Issuer = issuer
	return nil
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

// A requestError is status.ErrMalformed without its text, which speaks of a DICOM object.
type requestError struct{ error }

func (requestError) Is(target error) bool { return target == status.ErrMalformed }

func invalid(format string, args ...any) error { return requestError{fmt.Errorf(format, args...)} }
