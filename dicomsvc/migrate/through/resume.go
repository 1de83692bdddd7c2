package through

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"

	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/query"
	"osteon/raft/catalog"
)

// StudiesFrom is Studies from a place on, and narrowed by the time of the last change. It calls at
// with the place of each study before it yields the study. Places serve only the searches whose
// clues name no study, accession number, Patient ID or name.
func (s *Service) StudiesFrom(ctx context.Context, r *catalog.Reader, clues query.Clues, from catalog.Resumption,
	at func(place string)) iter.Seq2[*catalog.AbsentStudy, error] {
	return identified(ctx, r, func(yield func(ledger.Study, error) bool) {
		w := &walk{service: s, reader: r, ledger: ledger.At(r), from: from, rest: batch{}}
		w.firstDay, w.firstUID, _ = strings.Cut(from.Place, " ")
		w.visit = func(study ledger.Study, place string) bool {
			at(place)
			return yield(study, nil)
		}
		if err := w.run(ctx, clues); err != nil && !errors.Is(err, errEnough) {
			yield(ledger.Study{}, err)
		}
	})
}

var errEnough = errors.New("the caller wants no more studies")

// A walk visits the days from the newest on, and the studies of a day by UID. A place is a day, a
// space and a UID, so it stays valid while other studies are copied.
type walk struct {
	service *Service
	reader  *catalog.Reader
	ledger  *ledger.Ledger
	spans   listingSpans
	visit   func(s ledger.Study, place string) bool

	from               catalog.Resumption
	firstDay, firstUID string // of from.Place
	// rest comes last, under the empty day. It has the studies without a date, and those that only
	// a correction has changed.
	rest batch
}

// A batch has the source of each of its studies, by UID.
type batch map[string]string

func (w *walk) run(ctx context.Context, clues query.Clues) (err error) {
	if w.spans, err = readSpans(ctx, w.ledger); err != nil {
		return err
	}
	if !w.from.Until.IsZero() && w.spans.startAfter(w.from.Until) {
		return nil
	}
	isResumed := w.from.Place != ""
	clues.From, clues.To = max(clues.From, w.spans.firstDay(w.from.Since)), cmp.Or(w.firstDay, clues.To)
	if (!isResumed || w.firstDay != "") && (clues.To == "" || clues.From <= clues.To) {
		if err := w.visitDays(ctx, clues); err != nil {
			return err
		}
	}
	if isResumed && clues.From == "" { // the index sorts a malformed date among the days
		undated := w.service.fromLedger(ctx, w.reader, query.Clues{Clues: catalog.Clues{To: "00000000"}})
		err = w.addToRest(undated, func(s ledger.Study) bool { return s.When == "" && w.isInTime(s) })
	}
	if err := cmp.Or(err, w.addCorrected(ctx)); err != nil {
		return err
	}
	return w.visitBatch(ctx, "", w.rest)
}

func (w *walk) isInTime(s ledger.Study) bool {
	at := w.spans.timeOf(s)
	return !at.Before(w.from.Since) && (w.from.Until.IsZero() || !at.After(w.from.Until))
}

func (w *walk) visitDays(ctx context.Context, clues query.Clues) error {
	day, studies := "", batch{}
	for s, err := range w.service.candidates(ctx, w.reader, clues) {
		switch {
		case err != nil:
			return err
		case !w.isInTime(s):
		case s.When == "":
			w.rest.add(s)
		case dayOf(s) == day:
			studies.add(s)
		default:
			if err := w.visitBatch(ctx, day, studies); err != nil {
				return err
			}
			day, studies = dayOf(s), batch{s.UID: s.Source}
		}
	}
	return w.visitBatch(ctx, day, studies)
}

// add keeps the first source of a study, as Service.Studies does.
func (b batch) add(s ledger.Study) { b[s.UID] = cmp.Or(b[s.UID], s.Source) }

func (w *walk) visitBatch(ctx context.Context, day string, studies batch) error {
	for _, uid := range slices.Sorted(maps.Keys(studies)) {
		if day == w.firstDay && uid < w.firstUID {
			continue
		}
		s, ok, err := w.ledger.Study(ctx, studies[uid], uid)
		if err != nil {
			return err
		}
		if ok && !w.visit(s, day+" "+uid) {
			return errEnough
		}
	}
	return nil
}

// addCorrected adds the studies that were listed before Since, and whose patient was corrected later.
func (w *walk) addCorrected(ctx context.Context) error {
	since := w.from.Since
	if since.IsZero() || w.spans.startAfter(since) {
		return nil
	}
	isOlder := func(s ledger.Study) bool { return w.spans.timeOf(s).Before(since) }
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

func (w *walk) addToRest(studies records, keep func(ledger.Study) bool) error {
	for s, err := range studies {
		if err != nil {
			return err
		}
		if keep(s) {
			w.rest.add(s)
		}
	}
	return nil
}
