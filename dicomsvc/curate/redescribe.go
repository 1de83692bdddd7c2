package curate

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A describer gives studies the values of the objects that they show. See catalog.Redescribe.
type describer struct {
	service *Service
	failed  map[string]failure // by study; only the job uses it
}

// A failure keeps a study with an unreadable header from holding up the others.
type failure struct {
	err   error
	retry time.Time
}

func (d describer) run(ctx context.Context) {
	d.service.cfg.Ring.Run(ctx, job.Job{Name: "update the values of changed studies", Owner: job.Leader, Every: describeTick, Step: d.step})
}

func (d describer) step(ctx context.Context) (failed error) {
	now := d.service.cfg.Now()
	maps.DeleteFunc(d.failed, func(_ string, f failure) bool { return now.Sub(f.retry).Abs() > describeRetry || now.After(f.retry) })
	var due []string
	for uid, err := range catalog.OutdatedStudies(ctx, d.service.catalog.Reader) {
		if err != nil {
			return err
		}
		if f, waits := d.failed[uid]; waits {
			failed = f.err
		} else if due = append(due, uid); len(due) == describedAtOnce {
			break
		}
	}
	for _, uid := range due {
		if err := d.update(ctx, uid); err != nil {
			failed, d.failed[uid] = err, failure{err, now.Add(describeRetry)}
		}
	}
	return failed
}

// updateNow lets a person see the result of a decision at once. The job finishes a large study, and
// reports a lasting error.
func (d describer) updateNow(ctx context.Context, study string) {
	ctx, cancel := context.WithTimeout(ctx, describePatience)
	defer cancel()
	if isOutdated, _ := catalog.IsOutdated(ctx, d.service.catalog.Reader, study); isOutdated {
		_ = d.update(ctx, study)
	}
}

// update leaves a study alone that changes meanwhile. A marked study then keeps its mark.
func (d describer) update(ctx context.Context, study string) error {
	if err := d.try(ctx, study); !errors.Is(err, status.ErrConflict) {
		return err
	}
	return nil
}

// try returns status.ErrConflict if the study has changed while its headers were read.
func (d describer) try(ctx context.Context, study string) error {
	s, r := d.service, readingOf(d.service, study)
	commands, err := catalog.Redescribe(ctx, s.catalog.Reader, study, func(l catalog.Located) (catalog.CompleteStudy, error) { return r.values(ctx, l) })
	if len(commands) > 0 && err == nil { // first, because the commands end the study's mark
		err = r.derive(ctx, commands)
	}
	for part := range slices.Chunk(commands, describedAtOnce) {
		if err == nil {
			soon, cancel := context.WithTimeout(ctx, backfillPatience)
			err = s.decide(soon, s.cfg.Ring.AsSystem(), part...)
			cancel()
		}
	}
	return err
}

// movedValues returns the values of the study that a move makes. A series takes along what its own
// first image says, with the corrections in force.
func movedValues(ctx context.Context, s *Service, d *Decision, from *catalog.Study) ([]byte, error) {
	if d.Series == "" {
		return from.StudyAttributes, nil
	}
	images := s.catalog.Served(ctx, d.Study, d.Series)
	if d.Image { // the copy does not exist yet
		images = func(yield func(catalog.Shown, error) bool) { yield(s.catalog.Shown(ctx, d.Version)) }
	}
	for image, err := range images {
		var header *dicom.Dataset
		if err == nil {
			header, err = s.cfg.Source.Header(ctx, s.cfg.Source.Shown(image, false), dicom.LeanLimits)
		}
		if err == nil {
			err = readingOf(s, image.Instance.StudyInstanceUID).nameCharset(ctx, header, image.Instance.CallingAE)
		}
		if err != nil {
			return nil, err
		}
		facts, err := dicom.ExtractFacts(header)
		if err != nil {
			return nil, err
		}
		return facts.Study.Encode(nil, dicom.ExplicitVRLittleEndian)
	}
	return from.StudyAttributes, nil // the catalog refuses a missing series
}
