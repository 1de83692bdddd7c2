package curate

import (
	"context"
	"crypto/sha256"
	"errors"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/internal/job"
	"osteon/raft/catalog"
)

// SentAgain ends the rejection of an instance whose content has arrived again in another encoding,
// if the rejection is of a kind that a resend ends. The catalog does that by itself only for
// identical bytes. SentAgain is safe for concurrent use.
func (w *Worker) SentAgain(ctx context.Context, l *catalog.Located, arrival time.Time) error {
	s := w.cfg.Service
	if !l.EndsRejection(arrival) {
		return nil
	}
	what := Removal{Study: l.Instance.StudyInstanceUID, Instances: []string{l.Instance.SOPInstanceUID}}
	return s.decideRemoval(ctx, s.cfg.Ring.AsSystem(), access.Restore, what.Study, catalog.Restore{Removal: what})
}

// contentLoop answers, at the ring's leader, the questions of quality control about versions that say what the served one says: they came at the same
// moment as that one, on an island, or while it could not be read. An answer that was undone is not given again.
func (w *Worker) contentLoop(ctx context.Context) {
	s := w.cfg.Service
	leader := func(r job.Ring) bool {
		leads := r.Leads()
		if !leads {
			clear(w.next)
		}
		return leads
	}
	s.cfg.Ring.Run(ctx, job.Job{Name: "compare duplicate instances", Owner: leader, Every: contentTick, Step: w.SettleDuplicates})
}

// SettleDuplicates compares up to contentAtOnce versions in quality control with the served
// version, and keeps the served one where the content is the same. Run calls it at the leader, so
// do not call it on a Worker that is running.
func (w *Worker) SettleDuplicates(ctx context.Context) error {
	s := w.cfg.Service
	var items []catalog.QCItem
	for item, err := range s.catalog.QC(ctx) {
		if err != nil {
			return err
		}
		if item.Kind.OfStudy() { // these come last
			break
		}
		if item.Kind == catalog.QCDigest && !s.cfg.Now().Before(w.next[item.Version]) {
			if items = append(items, item); len(items) == contentAtOnce {
				break
			}
		}
	}
	if len(w.next) > contentKnownMax {
		clear(w.next)
	}
	undone, err := w.answersUndone(ctx, items)
	if err != nil {
		return err
	}
	for _, item := range items {
		if undone[item.Version] {
			w.next[item.Version] = endOfTime
			continue
		}
		same, err := w.sameContent(ctx, item.Served, item.Version)
		if err == nil && same {
			err = w.sentAgainAs(ctx, item.Version)
		}
		if err == nil && same {
			_, err = s.Settle(ctx, s.cfg.Ring.AsSystem(), item, AnswerKeep, "the same content in another encoding")
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		w.next[item.Version] = endOfTime
		var odd *dicom.ParseError // it will not be easier to read
		if err != nil && !errors.As(err, &odd) {
			s.cfg.Log.Debug("a question of quality control stays open", "version", item.Version, "err", err)
			w.next[item.Version] = s.cfg.Now().Add(contentAgain)
		}
	}
	return nil
}

// sentAgainAs is SentAgain for an instance that was sent again as another version.
func (w *Worker) sentAgainAs(ctx context.Context, v catalog.VersionID) error {
	s := w.cfg.Service
	l, err := s.catalog.Find(ctx, v)
	if err != nil {
		return err
	}
	return w.SentAgain(ctx, &l, l.Instance.ReceivedAt)
}

// answersUndone returns the versions about which somebody has taken an answer back, this node's or a person's: people decide about them.
func (w *Worker) answersUndone(ctx context.Context, items []catalog.QCItem) (map[catalog.VersionID]bool, error) {
	s := w.cfg.Service
	if len(items) == 0 {
		return nil, nil
	}
	undone := map[catalog.VersionID]bool{}
	all, err := catalog.UndoneAnswers(ctx, s.catalog.Reader, items)
	for _, c := range all {
		if c.QC == catalog.QCDigest && c.Undone() {
			undone[c.Version] = true
		}
	}
	return undone, err
}

// sameContent reads two versions.
func (w *Worker) sameContent(ctx context.Context, one, other catalog.VersionID) (bool, error) {
	s := w.cfg.Service
	var digests [2][sha256.Size]byte
	for i, v := range []catalog.VersionID{one, other} {
		l, err := s.catalog.Find(ctx, v)
		if err != nil {
			return false, err
		}
		if digests[i], err = ingest.ContentDigest(ctx, s.cfg.Source, &l); err != nil {
			return false, err
		}
	}
	return digests[0] == digests[1], nil
}
