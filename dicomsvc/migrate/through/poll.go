package through

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/migrate/ledger"
	"osteon/raft/catalog"
)

// This file walks the studies that changed in a period, by the catalog's index of listing times.
// Its places sort as texts.

const (
	// placeByTime precedes a source, a time in nanoseconds and a UID, with a zero byte between them.
	placeByTime = "t"
	// dayOfCorrected is the day in the places of the studies that only a correction has changed.
	dayOfCorrected = "u"
)

func timedPlace(s ledger.Study) string {
	return fmt.Sprintf("%s%s\x00%020d\x00%s", placeByTime, s.Source, s.ListedAt().UnixNano(), s.UID)
}

func (w *walk) resumesByTime() bool { return w.from.Place >= placeByTime }

func (w *walk) byTime(ctx context.Context) error {
	for _, source := range slices.Sorted(maps.Keys(w.starts)) {
		if err := w.visitListings(ctx, source); err != nil {
			return err
		}
	}
	if err := w.addCorrected(ctx); err != nil {
		return err
	}
	return w.visitBatch(ctx, dayOfCorrected, w.rest)
}

func (w *walk) isTooLate(at time.Time) bool { return !w.from.Until.IsZero() && at.After(w.from.Until) }

func (w *walk) isInTime(s ledger.Study) bool {
	at := w.starts.timeOf(s)
	return !at.Before(w.from.Since) && !w.isTooLate(at)
}

func (w *walk) visitListings(ctx context.Context, source string) error {
	var start catalog.StudyUpdate
	prefix := placeByTime + source + "\x00"
	switch rest, isHere := strings.CutPrefix(w.from.Place, prefix); {
	case isHere:
		digits, uid, _ := strings.Cut(rest, "\x00")
		at, _ := strconv.ParseInt(digits, 10, 64) // timedPlace wrote it
		start = catalog.StudyUpdate{At: time.Unix(0, at), UID: uid}
	case prefix < w.from.Place || w.isTooLate(w.starts[source]):
		return nil
	case w.starts[source].Before(w.from.Since):
		start.At = w.from.Since
	}
	return catalog.EachListing(ctx, w.reader, source, start, func(u catalog.StudyUpdate) (bool, error) {
		if w.isTooLate(u.At) {
			return false, nil
		}
		pending, err := w.ledger.Pending(ctx, u.UID) // of several sources, the first stands for all
		if i := slices.IndexFunc(pending, w.isInTime); i >= 0 && pending[i].Source == source {
			err = w.visit(pending[i], timedPlace(pending[i]))
		}
		return err == nil, err
	})
}

// addCorrected adds the studies that were listed before Since, and whose patient was corrected later.
func (w *walk) addCorrected(ctx context.Context) error {
	since := w.from.Since
	if !w.starts.anyBefore(since) {
		return nil
	}
	isOlder := func(s ledger.Study) bool { return w.starts.timeOf(s).Before(since) }
	for c, err := range catalog.CorrectionsIn(ctx, w.reader, catalog.CorrectionRange{Since: since}) {
		if err != nil {
			return err
		}
		if c.At.Before(since) || c.Kind != catalog.CorrectPatient && c.Kind != catalog.MergePatient {
			continue
		}
		patient, err := w.reader.Survivor(ctx, c.Patient)
		if err != nil {
			return err
		}
		if err := w.addToRest(w.ledger.OfPerson(ctx, patient), isOlder); err != nil {
			return err
		}
	}
	return nil
}
