package reports

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/raft/catalog"
)

// A site without a quorum files a report by the same rules as the ring, but from its own view. The
// objects have the patient of the images as they were stored. A correction that the ring made
// meanwhile therefore acts on them as on any report that was filed before that correction.

// reader returns the catalog in which the service finds studies.
func (s *Service) reader() *catalog.Reader { return cmp.Or(s.island, s.cfg.Catalog.Reader) }

// onIsland calls use with a Service that sees the waiting instances, and never waits for the ring.
func (s *Service) onIsland(ctx context.Context, use func(*Service) error) error {
	view, done, err := s.cfg.Backlog.ReaderFor(ctx, backlog.Subject{})
	if err != nil {
		return err
	}
	defer done()
	early := &Service{cfg: s.cfg, island: view, sender: backlog.EarlySender}
	early.cfg.AwaitStudy = func(context.Context, string) error { return nil }
	return use(early)
}

// ApplyEarly implements inbox.EarlyHandler. It files the reports whose studies this node knows
// beyond doubt.
func (s *Service) ApplyEarly(ctx context.Context, r inbox.Received) (effect inbox.Effect, done bool, err error) {
	list, err := read(r)
	if err != nil || len(list) == 0 || s.cfg.Backlog == nil {
		return effect, true, err
	}
	// A notice acts on the latest version of a report, and this node may lack that version.
	if slices.ContainsFunc(list, func(rep report) bool { return rep.Notice != "" }) {
		effect.Summary = "The message waits for a quorum, because it changes a report without sending its text."
		return effect, true, nil
	}
	var sentences []string
	var found location
	done = true
	for i := range list {
		rep, kept := &list[i], true
		err := s.onIsland(ctx, func(s *Service) (err error) {
			if found, err = s.locate(ctx, rep.address); err == nil && !rep.repeats(found, effect) {
				kept, err = s.file(ctx, r.Who, rep, found.studies)
			}
			return err
		})
		if err != nil {
			return effect, false, err
		}
		done, effect.Doubt = done && kept, effect.Doubt || found.doubtful()
		effect.Studies = appendNew(effect.Studies, found.studies...)
		sentences = appendNew(sentences, rep.title()+earlyOutcome(found, kept))
	}
	effect.Summary = strings.Join(sentences, " ")
	err = s.onIsland(ctx, func(s *Service) error {
		return s.withdrawElsewhere(ctx, r.Who, &list[0], slices.Concat(found.own, found.linked), &effect)
	})
	return effect, done, err
}

func earlyOutcome(found location, kept bool) string {
	switch {
	case kept:
		return " stored with its study at this site. The other sites get it when the quorum is back."
	case found.doubtful():
		return " waits for a quorum, because its patient does not match its study."
	}
	return " waits for its images, or for a quorum."
}

// made reports whether a version is this receipt of the report.
func (r *report) made(v Version) bool { return v.message == r.Message && v.Received.Equal(r.Received) }

// followFiled finds a report that an island has filed in a study which the ring has corrected since,
// so that the report's address no longer leads there. It asks quality control where that is due, and
// adds the studies to the effect. It returns the sentence for the log, or "" if there is no such study.
func (s *Service) followFiled(ctx context.Context, r *report, found location, effect *inbox.Effect) (sentence string, err error) {
	patients := found.strangers
	if len(found.studies) == 0 {
		patients = slices.Concat(patients, found.own, found.linked)
	}
	patients = slices.DeleteFunc(slices.Clone(patients), func(p catalog.PatientKey) bool { return p.ID == "" })
	studies, err := s.studiesWhere(ctx, patients, r.made)
	if len(studies) == 0 || err != nil {
		return "", err
	}
	sentence = r.title() + " stored with its study, which was corrected meanwhile."
	effect.Studies, effect.Ignored = appendNew(effect.Studies, studies...), false
	for _, uid := range studies {
		questioned, err := s.questionedSeries(ctx, s.reader(), uid)
		if err = cmp.Or(err, s.questionMoved(ctx, uid)); err != nil {
			return "", err
		}
		effect.Doubt = effect.Doubt || len(questioned) > 0
	}
	if effect.Doubt {
		sentence += " Quality control is asked."
	}
	return sentence, nil
}

// questionLate calls questionMoved if a new series is a report from an island. After some
// corrections, nothing in the report's message leads to the study that shows it.
func (s *Service) questionLate(ctx context.Context, c catalog.ChangeEntry) error {
	if c.Kind != catalog.ChangeStored || !MayHold(c.SeriesInstanceUID, basicTextSR) {
		return nil
	}
	for first, err := range s.reader().Versions(ctx, c.StudyInstanceUID, c.SeriesInstanceUID) {
		if err != nil || first.Instance.CallingAE != backlog.EarlySender {
			return err
		}
		shown, err := s.reader().Shown(ctx, first.Instance.Version)
		if err != nil {
			return err
		}
		return s.questionMoved(ctx, shown.StudyInstanceUID)
	}
	return nil
}
