package curate

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"maps"
	"slices"

	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A trustee serves the resends by which devices correct their own recent studies.
type trustee struct {
	service *Service
	seen    map[string]sighting // by study
}

// A sighting is the state of a study's questions at the last tick.
type sighting struct {
	last    catalog.QCItem
	count   int
	isTried bool
}

func (t *trustee) run(ctx context.Context) {
	t.service.cfg.Ring.Run(ctx, job.Job{Name: "serve the corrections of devices", Owner: job.Leader, Every: resendTick, Step: t.step})
}

// step judges each resend once, as soon as a tick has passed without a further version.
func (t *trustee) step(ctx context.Context) error {
	s := t.service
	if !s.catalog.Reached(catalog.EditionVerdicts) {
		return nil
	}
	studies, err := catalog.ResentStudies(ctx, s.catalog)
	maps.DeleteFunc(t.seen, func(uid string, _ sighting) bool {
		_, isOpen := slices.BinarySearch(studies, uid)
		return !isOpen
	})
	for _, uid := range studies {
		if was := t.seen[uid]; was.isTried && s.cfg.Now().Sub(was.last.At) > trustedFor {
			continue // any further version comes too late
		}
		items, failed := catalog.Resends(ctx, s.catalog, uid)
		items = slices.DeleteFunc(items, func(item catalog.QCItem) bool { return item.Kind != catalog.QCDigest })
		if err = cmp.Or(err, failed); len(items) == 0 || len(items) > resentMax {
			continue
		}
		was, now := t.seen[uid], sighting{last: items[len(items)-1], count: len(items)}
		if was.last == now.last && was.count == now.count {
			if !was.isTried {
				failed = t.try(ctx, Resend{s, s.cfg.Ring.AsSystem(), items})
			}
			// A curator gets the question that the catalog refuses to settle.
			now.isTried = failed == nil || refusesOne(failed) || status.IsNotFound(failed) || errors.Is(failed, status.ErrMalformed)
			if !now.isTried {
				err = cmp.Or(err, failed)
			}
		}
		t.seen[uid] = now
	}
	return err
}

// try serves a resend that changes only attributes of a recent study of its sender, and keeps the person.
func (t *trustee) try(ctx context.Context, r Resend) error {
	s := t.service
	pairs, err := r.pairs(ctx)
	if err != nil {
		return err
	}
	sender := pairs[0].now.Instance.Sender() // an import and STOW-RS name no device
	study, err := s.catalog.Study(ctx, pairs[0].item.StudyInstanceUID)
	if sender == "" || err != nil || slices.ContainsFunc(pairs, func(p pair) bool {
		return p.was == nil || p.isRenamed || p.item.IsTakenBack && !p.isOutdated ||
			p.was.Instance.CallingAE != sender || p.now.Instance.CallingAE != sender ||
			!p.now.Instance.ReceivedAt.After(p.was.Instance.ReceivedAt) || p.item.At.Sub(study.First) > trustedFor ||
			p.now.Instance.ReceivedAt.Sub(p.was.Instance.ReceivedAt) > trustedFor // a restore makes every study new
	}) {
		return decisionError(err)
	}
	undone, err1 := catalog.UndoneAnswers(ctx, s.catalog.Reader, r.items)
	verdict, err2 := s.verdict(ctx, study.StudyInstanceUID)
	if err := cmp.Or(err1, err2); len(undone) > 0 || verdict.Kind != 0 || err != nil {
		return err
	}
	for _, p := range pairs {
		if isSame, err := haveSamePixels(ctx, s, *p.was, p.now.Located); !isSame {
			return err
		}
	}
	d, err := r.decision(ctx, AnswerServe, catalog.ResendReason+sender+", which has corrected its own study")
	if err == nil && (d.move != nil || slices.ContainsFunc(d.with, func(c catalog.Correction) bool { return c.Kind == catalog.CorrectStudy })) {
		var first catalog.Instance // a device that only added to a study does not speak for it
		first, err = catalog.FirstArrival(ctx, s.catalog.Reader, study.StudyInstanceUID)
		d.isPlain = d.isPlain && first.CallingAE == sender
	}
	if d.isPlain && err == nil && d.move != nil {
		d.isPlain, err = keepsPerson(ctx, s, study, d.move)
	}
	if d.isPlain && err == nil {
		_, err = s.Correct(ctx, r.who, d)
	}
	return err
}

// keepsPerson reports whether a study's new description fits both the patient whom it belongs to now and
// the person whom it came with. A comparison of the two versions does not show that: a curator may have
// given the study to somebody else, and several small changes can lead to another person.
func keepsPerson(ctx context.Context, s *Service, study *catalog.Study, move *Decision) (bool, error) {
	now := catalog.TraitsOf(move.PatientAttributes)
	if now == catalog.TraitsOf(study.PatientAttributes) {
		return true, nil
	}
	stored, _, err := s.catalog.StudyAsStored(ctx, study.StudyInstanceUID)
	if err != nil || !catalog.RuleOf(s.catalog).Same(now, catalog.TraitsOf(stored.PatientAttributes)) {
		return false, decisionError(err)
	}
	return true, mover{s}.requireSamePerson(ctx, move)
}

func hasPixels(in catalog.Instance) bool { return in.PixelOffset > 0 && in.PixelOffset < in.Size }

// haveSamePixels compares the bytes from the pixel data on. Without pixel data it reports false,
// because a device that repeats UIDs may have sent another document.
func haveSamePixels(ctx context.Context, s *Service, versions ...catalog.Located) (bool, error) {
	var sums [][]byte
	for _, l := range versions {
		in := l.Instance
		if !hasPixels(in) {
			return false, nil
		}
		o, err := s.cfg.Source.Open(retrieve.Uncached(ctx), retrieve.NewInstance(l))
		if err != nil {
			return false, err
		}
		sum := sha256.New()
		_, err = io.Copy(sum, o.Section(in.PixelOffset, in.Size-in.PixelOffset))
		if err := cmp.Or(err, o.Close()); err != nil {
			return false, err
		}
		sums = append(sums, sum.Sum(nil))
	}
	return bytes.Equal(sums[0], sums[1]), nil
}
