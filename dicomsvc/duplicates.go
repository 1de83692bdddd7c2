package dicomsvc

import (
	"context"
	"crypto/sha256"
	"errors"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/raft/catalog"
)

// sentAgain ends the rejection of an instance that is shown again when it is sent again: the ring takes only the same bytes for that.
func (a *Archive) sentAgain(ctx context.Context, l *catalog.Located, arrival time.Time) error {
	if !l.EndsRejection(arrival) {
		return nil
	}
	what := Removal{Study: l.Instance.StudyInstanceUID, Instances: []string{l.Instance.SOPInstanceUID}}
	return a.decideRemoval(ctx, a.itself(), ActionRestore, what.Study, catalog.Restore{Removal: what})
}

// contentLoop answers, at the ring's leader, the questions of quality control about versions that say what the served one says: they came at the same
// moment as that one, on an island, or while it could not be read. An answer that was undone is not given again.
func (a *Archive) contentLoop(ctx context.Context) {
	next := map[catalog.VersionID]time.Time{} // when a version is compared again
	for range ticks(ctx, contentTick) {
		if a.cfg.Leads == nil || !a.cfg.Leads() {
			clear(next)
			continue
		}
		if err := a.answerRepeated(ctx, next); err != nil && ctx.Err() == nil {
			a.cfg.Log.Warn("versions in quality control not compared, will be tried again", "err", err)
		}
	}
}

// answerRepeated compares up to contentAtOnce versions.
func (a *Archive) answerRepeated(ctx context.Context, next map[catalog.VersionID]time.Time) error {
	var items []catalog.QCItem
	for item, err := range a.catalog.QC(ctx) {
		if err != nil {
			return err
		}
		if item.Kind == catalog.QCDigest && !a.cfg.Now().Before(next[item.Version]) {
			if items = append(items, item); len(items) == contentAtOnce {
				break
			}
		}
	}
	if len(next) > contentKnownMax {
		clear(next)
	}
	undone, err := a.answersUndone(ctx, items)
	if err != nil {
		return err
	}
	for _, item := range items {
		if undone[item.Version] {
			next[item.Version] = endOfTime
			continue
		}
		same, err := a.sameContent(ctx, item.Served, item.Version)
		if err == nil && same {
			err = a.sentAgainAs(ctx, item.Version)
		}
		if err == nil && same {
			_, err = a.Settle(ctx, a.itself(), item, AnswerKeep, "the same content in another encoding")
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		next[item.Version] = endOfTime
		var odd *dicom.ParseError // it will not be easier to read
		if err != nil && !errors.As(err, &odd) {
			a.cfg.Log.Debug("a question of quality control stays open", "version", item.Version, "err", err)
			next[item.Version] = a.cfg.Now().Add(contentAgain)
		}
	}
	return nil
}

// sentAgainAs is sentAgain for an instance that was sent again as another version.
func (a *Archive) sentAgainAs(ctx context.Context, v catalog.VersionID) error {
	l, err := a.catalog.Find(ctx, v)
	if err != nil {
		return err
	}
	return a.sentAgain(ctx, &l, l.Instance.ReceivedAt)
}

// answersUndone returns the versions about which somebody has taken an answer back, this node's or a person's: people decide about them.
func (a *Archive) answersUndone(ctx context.Context, items []catalog.QCItem) (map[catalog.VersionID]bool, error) {
	if len(items) == 0 {
		return nil, nil
	}
	undone := map[catalog.VersionID]bool{}
	all, err := a.catalog.Corrections(ctx)
	for _, c := range all {
		if c.QC == catalog.QCDigest && c.Undone() {
			undone[c.Version] = true
		}
	}
	return undone, err
}

// sameContent reads two versions.
func (a *Archive) sameContent(ctx context.Context, one, other catalog.VersionID) (bool, error) {
	var digests [2][sha256.Size]byte
	for i, v := range []catalog.VersionID{one, other} {
		l, err := a.catalog.Find(ctx, v)
		if err != nil {
			return false, err
		}
		if digests[i], err = ingest.ContentDigest(ctx, a.source, &l); err != nil {
			return false, err
		}
	}
	return digests[0] == digests[1], nil
}
