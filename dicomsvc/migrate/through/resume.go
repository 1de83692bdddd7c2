package through

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"

	"osteon/dicomsvc/internal/distinct"
	"osteon/dicomsvc/migrate"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// StudiesFrom is Studies from a place on, and narrowed by the time of the last change. It does
// not tell which studies are doubted.
func (s *Service) StudiesFrom(ctx context.Context, r *catalog.Reader, clues query.Clues, from catalog.Resumption,
	began query.Beginning) iter.Seq2[query.Placed, error] {
	return func(yield func(query.Placed, error) bool) {
		w := &walk{service: s, reader: r, ledger: ledger.At(r), from: from, began: began, rest: batch{}}
		w.firstDay, w.firstUID, _ = strings.Cut(from.Place, " ")
		var seen distinct.Texts // two sources can give a study different dates
		w.visit = func(record ledger.Study, place string) error {
			if _, isNew := seen.Number(record.UID); !isNew {
				return nil
			}
			study, err := w.describe(ctx, record)
			if err == nil && !yield(query.Placed{Study: study, Place: place, Earlier: w.passed(ctx, study.Patient)}, nil) {
				return errEnough
			}
			return err
		}
		if err := w.run(ctx, clues); err != nil && !errors.Is(err, errEnough) {
			yield(query.Placed{}, err)
		}
	}
}

// describe judges a study only if a correction or a stored part could change its patient.
func (w *walk) describe(ctx context.Context, record ledger.Study) (*catalog.AbsentStudy, error) {
	corrections, err := w.reader.PatientCorrections(ctx, record.Patient)
	if err != nil {
		return nil, err
	}
	if _, err := w.reader.Study(ctx, record.UID); status.IsNotFound(err) && len(corrections) == 0 {
		return record.Listed()
	}
	return migrate.Identify(ctx, w.reader, record)
}

// passed yields the studies of a patient that earlier pages have come by.
func (w *walk) passed(ctx context.Context, patient catalog.PatientKey) iter.Seq2[*catalog.AbsentStudy, error] {
	return func(yield func(*catalog.AbsentStudy, error) bool) {
		if w.from.Place == "" || patient.ID == "" {
			return
		}
		for record, err := range w.ledger.OfPerson(ctx, patient) {
			if err != nil {
				yield(nil, err)
				return
			}
			if w.hasPassed(record) && !yield(w.describe(ctx, record)) {
				return
			}
		}
	}
}

func (w *walk) hasPassed(s ledger.Study) bool {
	switch {
	case !w.wasListedAtFirst(s): // the walk may have been there before the study
		return false
	case !w.isInTime(s):
		_, isCorrected := w.rest[s.UID]
		return isCorrected && (w.firstDay == "" || w.firstDay == dayOfCorrected) && s.UID < w.firstUID
	case w.resumesByTime():
		return timedPlace(s) < w.from.Place
	}
	return dayOf(s) > w.firstDay || dayOf(s) == w.firstDay && s.UID < w.firstUID
}

// wasListedAtFirst reports whether the first page is sure to have known a study as it is.
func (w *walk) wasListedAtFirst(s ledger.Study) bool {
	at := w.began.At
	return w.starts[s.Source].Before(at) && (s.ListedAt().Before(at) || s.Number <= w.began.WorkNumber)
}

func dayOf(s ledger.Study) string { return s.When[:min(len(s.When), len("YYYYMMDD"))] }

var errEnough = errors.New("the caller wants no more studies")

// A walk visits the days from the newest on, and the studies of a day by UID. A place is a day, a
// space and a UID, so it stays valid while other studies are copied. A poll goes by time.
type walk struct {
	service *Service
	reader  *catalog.Reader
	ledger  *ledger.Ledger
	starts  jobStarts
	visit   func(s ledger.Study, place string) error

	from               catalog.Resumption
	began              query.Beginning
	lacksIndex         bool   // known only for a name, or the first page of a poll
	firstDay, firstUID string // of from.Place
	// rest comes last, under the empty day. It has the studies without a date, and those that only
	// a correction has changed.
	rest batch
}

// A batch has studies by UID.
type batch map[string]batched

// A batched study has its record only if it is among the first recordsKept.
type batched struct {
	source string
	record *ledger.Study
}

const recordsKept = 2000

func (w *walk) run(ctx context.Context, clues query.Clues) (err error) {
	if w.starts, err = readStarts(ctx, w.ledger); err != nil {
		return err
	}
	isPoll := w.from.Place == "" && (w.starts.anyBefore(w.from.Since) || !w.from.Until.IsZero())
	if isPoll || len(clues.Terms) > 0 {
		index := catalog.AbsentIndex{Reader: w.reader, Sources: slices.Collect(maps.Keys(w.starts))}
		_, err = index.Count(ctx)
		if w.lacksIndex = errors.Is(err, catalog.ErrStudiesNotIndexed); err != nil && !w.lacksIndex {
			return err
		}
	}
	if w.resumesByTime() || isPoll && !w.lacksIndex {
		return w.byTime(ctx)
	}
	return w.byDay(ctx, clues)
}

func (w *walk) byDay(ctx context.Context, clues query.Clues) (err error) {
	isResumed, asked := w.from.Place != "", clues
	clues.To = cmp.Or(w.firstDay, clues.To)
	if (!isResumed || w.firstDay != "") && (clues.To == "" || clues.From <= clues.To) {
		if err := w.visitDays(ctx, clues); err != nil {
			return err
		}
	}
	if isResumed && clues.From == "" {
		err = w.addToRest(w.undatedAmong(ctx, asked), func(s ledger.Study) bool { return s.When == "" && w.isInTime(s) })
	}
	if err := cmp.Or(err, w.addCorrected(ctx)); err != nil {
		return err
	}
	return w.visitBatch(ctx, "", w.rest)
}

// undatedAmong yields at least the undated studies that meet the clues. The index sorts a malformed
// date among the days, so only two lists have them all: the ledger's undated studies, and all
// candidates. Either can be huge, so it reads them in turn until one ends.
func (w *walk) undatedAmong(ctx context.Context, clues query.Clues) records {
	return func(yield func(ledger.Study, error) bool) {
		next, stop := iter.Pull2(w.service.candidates(ctx, w.reader, clues))
		defer stop()
		for s, err := range w.service.fromLedger(ctx, w.reader, query.Clues{Clues: catalog.Clues{To: "00000000"}}) {
			if !yield(s, err) {
				return
			}
			if candidate, err, ok := next(); !ok || !yield(candidate, err) {
				return
			}
		}
	}
}

func (w *walk) visitDays(ctx context.Context, clues query.Clues) error {
	days := map[string]batch{}
	flush := func() error {
		for _, day := range slices.Backward(slices.Sorted(maps.Keys(days))) {
			if err := w.visitBatch(ctx, day, days[day]); err != nil {
				return err
			}
		}
		clear(days)
		return nil
	}
	isSorted := len(clues.Terms) == 0 || !w.lacksIndex && len(clues.Clauses()) > 0 // the ledger has names by UID
	for s, err := range w.service.candidates(ctx, w.reader, clues) {
		day := dayOf(s)
		switch {
		case err != nil:
			return err
		case !w.isInTime(s) || w.firstDay != "" && day > w.firstDay:
			continue
		case day == "":
			w.rest.add(s)
			continue
		case days[day] == nil && isSorted:
			if err := flush(); err != nil {
				return err
			}
		}
		if days[day] == nil {
			days[day] = batch{}
		}
		if isSorted {
			days[day].add(s)
		} else {
			days[day][s.UID] = batched{source: s.Source}
		}
	}
	return flush()
}

// add keeps the first source of a study, as Service.Studies does.
func (b batch) add(s ledger.Study) {
	entry := batched{source: s.Source}
	if len(b) < recordsKept {
		entry.record = &s
	}
	b[s.UID] = cmp.Or(b[s.UID], entry)
}

func (w *walk) visitBatch(ctx context.Context, day string, studies batch) (err error) {
	for _, uid := range slices.Sorted(maps.Keys(studies)) {
		if day == w.firstDay && uid < w.firstUID {
			continue
		}
		s, ok := studies[uid].record, true
		if s == nil {
			s = new(ledger.Study)
			*s, ok, err = w.ledger.Study(ctx, studies[uid].source, uid)
		}
		if ok {
			err = w.visit(*s, day+" "+uid)
		}
		if err != nil {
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
