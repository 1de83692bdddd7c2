package remote

import (
	"context"
	"fmt"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/internal/distinct"
)

const (
	// A listing may send queriesBase queries, and queriesPerMatch more for each record that it finds.
	queriesBase     = 20_000
	queriesPerMatch = 200
	// sampleMax is how many records of an answer are kept to choose a split.
	sampleMax = 64
	// probeMin is how many records of a wider query are read at least, so that few need a cancel.
	probeMin = 200
	// crossCheckAllMax is the longest list that is checked by every split. A longer one is checked
	// by Patient ID only.
	crossCheckAllMax = 10_000
	// absent is a UID and an ID that no record has.
	absent = "2.25.0.0.0.0.0.0"
)

// A search is one listing, with what it has learned about the archive's limit.
type search struct {
	level
	finder Finder
	each   func(*dicom.Dataset) error

	keys    *dicom.Dataset // the caller's query
	texts   distinct.Texts // numbers the records of all answers
	found   distinct.Set   // the records that the caller has got
	queries int
	longest int  // the most records in any answer; no limit is lower
	signals bool // the archive ends a limited answer with a status
	limited bool // the archive is known to have left records out of an answer
	damaged int  // the most unreadable records in any answer
}

// An answer is the result of one query.
type answer struct {
	keys    *dicom.Dataset
	count   int
	ids     distinct.Set // grows by what the parts of the query find
	sample  []*dicom.Dataset
	status  *dimse.StatusError
	failure error // the Finder's error, which may say more than status

	isBroken   bool // the Finder failed without a status
	unreadable int  // how many of count the archive could not describe
}

func newSearch(f Finder, l level, each func(*dicom.Dataset) error) *search {
	return &search{level: l, finder: f, each: each}
}

// run lists what matches keys. expected is the archive's own count of the matches, or 0.
func (s *search) run(ctx context.Context, keys *dicom.Dataset, expected int) (Report, error) {
	report, err := s.list(ctx, keys, expected)
	if s.damaged > 0 {
		why := fmt.Sprintf("the other system cannot read %d of the matches, and may have lost their files: "+
			"see its log, or register it for DIMSE", s.damaged)
		report.Gaps = append([]Gap{{describe(keys), why}}, report.Gaps...)
	}
	return report, err
}

func (s *search) list(ctx context.Context, keys *dicom.Dataset, expected int) (Report, error) {
	s.keys = keys.Clone()
	for _, sp := range s.splits {
		if holder := sp.holder(s.keys); holder.Get(sp.tag) == nil {
			holder.SetStrings(sp.tag)
		}
	}
	a, err := s.collect(ctx, s.keys)
	if err != nil {
		return Report{}, err
	}
	s.limited = a.status != nil || a.ids.Len()+a.unreadable < expected
	if !s.limited && s.wider == nil {
		return Report{}, nil // Contents judges these answers by the counts of the study
	}
	if !s.limited {
		if s.probe(ctx, a); !s.mayBeCut(a) {
			return Report{}, ctx.Err()
		}
	}
	gaps, err := s.resolve(ctx, a, s.splits, s.crossCheck)
	if !s.suspicious() {
		gaps = nil
	}
	return Report{Limited: s.limited, Gaps: gaps}, err
}

// mayBeCut reports whether an answer ended with a status, or is as long as a silent limit could be.
func (s *search) mayBeCut(a *answer) bool {
	return a.status != nil || !s.signals && a.count > 1 && a.count >= s.longest
}

// suspicious reports whether there is more reason to assume a limit than that one answer is the longest.
func (s *search) suspicious() bool { return s.limited || isRound(s.longest) }

// isRound reports whether n is a number that people or programs choose as a limit. Orthanc
// answers a QIDO-RS search with one match more than its limit.
func isRound(n int) bool {
	return n > 0 && n%5 == 0 || n > 10 && n%10 == 1 || n%100 == 99 || n >= 16 && n&(n-1) == 0 || n >= 127 && n&(n+1) == 0
}

// send sends a query. It stops reading after most records, unless most is 0. After an error, the
// answer holds the records so far.
func (s *search) send(ctx context.Context, keys *dicom.Dataset, most int, each receiver) (*answer, error) {
	a := &answer{keys: keys}
	s.queries++
	for match, err := range s.finder.Find(ctx, keys) {
		if a.unreadable = unreadableIn(err); a.unreadable > 0 {
			a.count += a.unreadable
			s.longest = max(s.longest, a.count)
			break
		}
		if a.status, a.failure = statusOf(err), err; a.status != nil {
			s.signals = s.signals || a.count > 0 && a.count >= s.longest
			break
		}
		if a.isBroken = err != nil; a.isBroken {
			return a, err
		}
		if match == nil {
			match = new(dicom.Dataset)
		}
		if a.count++; a.count > s.max {
			return a, fmt.Errorf("%w: more than %d", ErrTooMany, s.max)
		}
		s.signals = s.signals || isUnlimited(match)
		id := s.idOf(match)
		a.ids.Add(s.number(id))
		s.longest = max(s.longest, a.count)
		if len(a.sample) < sampleMax {
			a.sample = append(a.sample, match)
		}
		if each != nil {
			if err := each(id, match); err != nil {
				return a, err
			}
		}
		if a.count == most {
			break
		}
	}
	return a, ctx.Err()
}

func (s *search) number(id string) int {
	n, _ := s.texts.Number(id)
	return n
}

func (s *search) idOf(match *dicom.Dataset) string {
	values := make([]string, len(s.identity))
	for i, f := range s.identity {
		values[i] = f.of(match)
	}
	return strings.Join(values, "\x00")
}

// collect sends a query and passes its new records to the caller. An archive that refuses the query
// may find it too wide. If it also refuses a query that matches nothing, the refusal is an error.
func (s *search) collect(ctx context.Context, keys *dicom.Dataset) (*answer, error) {
	pass := func(id string, match *dicom.Dataset) error {
		n := s.number(id)
		if s.found.Has(n) {
			return nil
		}
		if s.found.Add(n); s.found.Len() > s.max {
			return fmt.Errorf("%w: more than %d", ErrTooMany, s.max)
		}
		return s.each(match)
	}
	signalled := s.signals
	a, err := s.ask(ctx, keys, 0, pass)
	if a.hasFailed() && ctx.Err() == nil {
		switch saved, fault := s.salvage(ctx, keys, pass); {
		case fault != nil:
			return nil, fault
		case saved != nil && saved.ids.Covers(&a.ids):
			a, err = saved, nil
			s.signals = signalled || s.signals && a.status != nil // the failure was no limit
		}
	}
	if err != nil {
		return nil, err
	}
	s.damaged = max(s.damaged, a.unreadable)
	s.limited = s.limited || s.found.Len() > s.longest
	if a.isRefusal() {
		none, err := s.ask(ctx, with(s.keys, s.identity[0], absent), probeMin, nil)
		if err != nil || none.status != nil {
			return nil, a.failure
		}
	}
	return a, nil
}

// probe sends wider queries until one has a longer answer than a, which proves that a was not cut.
// An archive may refuse them.
func (s *search) probe(ctx context.Context, a *answer) {
	if a.count > probeMin && describe(a.keys) == "" {
		return // no query is wider, so each would only read the archive again
	}
	queries := s.wider(a.keys, a.sample)
	for i, keys := range queries {
		if !s.mayBeCut(a) {
			return
		}
		wide, err := s.ask(ctx, keys, max(a.count+1, probeMin), nil)
		if err == nil && i == len(queries)-1 && wide.count == a.count && !wide.ids.Covers(&a.ids) {
			s.limited = true // the widest query lacks a record that a narrower one has
		}
	}
}

// resolve completes an answer that may be cut. A split proves the answer complete if all its parts
// fit and together hold every record that is known to match.
func (s *search) resolve(ctx context.Context, a *answer, splits []split, crossCheck bool) ([]Gap, error) {
	proven := 0 // how many records the last complete split found
	done := map[field]bool{}
	for i, sp := range splits {
		if done[sp.field] || proven > crossCheckAllMax && proven == a.ids.Len() && sp.field != patientID {
			continue
		}
		parts := sp.start(sp.of(a.keys), a.sample)
		if len(parts) == 0 || !s.narrows(ctx, a, sp) {
			continue
		}
		got := new(distinct.Set)
		gaps, err := s.divide(ctx, a.keys, parts, splits[i:], got)
		if err != nil {
			return nil, err
		}
		covered := got.Len() > 0 && got.Covers(&a.ids)
		a.ids.AddAll(got)
		switch {
		case !covered:
		case len(gaps) == 0 && (sp.isUID() || !crossCheck || !s.suspicious()):
			return nil, nil
		case len(gaps) == 0:
			proven, done[sp.field] = got.Len(), true
		case proven == 0:
			return gaps, nil // the later splits have been tried on the parts that did not fit
		default:
			done[sp.field] = true
		}
	}
	if proven > 0 && proven == a.ids.Len() {
		return nil, ctx.Err()
	}
	return []Gap{gapOf(a, "no narrower query gives the rest")}, ctx.Err()
}

// narrows reports whether a split can help: a value that no record has must give an answer that fits.
// It does not if the archive ignores or refuses the key, or if too many records lack a value.
func (s *search) narrows(ctx context.Context, a *answer, sp split) bool {
	none, err := s.ask(ctx, with(a.keys, sp.field, sp.nothing), max(s.longest+1, probeMin), nil)
	return err == nil && !s.mayBeCut(none)
}

// divide sends the parts of splits[0] and adds their records to got. It divides a part that does not
// fit again, and uses the later splits on a part that cannot be divided.
func (s *search) divide(ctx context.Context, keys *dicom.Dataset, parts []part, splits []split, got *distinct.Set) (gaps []Gap, err error) {
	sp := splits[0]
	cut := make([]*answer, len(parts))
	for i, p := range parts {
		a, err := s.collect(ctx, with(keys, sp.field, p.value))
		if err != nil {
			return nil, err
		}
		got.AddAll(&a.ids)
		if p.blank && s.signals && a.count == 0 {
			continue // the limit met the candidates of the whole query, and so would that of each part
		}
		if s.mayBeCut(a) && (p.repeats == nil || !p.repeats(a.sample)) {
			cut[i] = a
		}
	}
	for i, a := range cut {
		if a == nil || !s.mayBeCut(a) {
			continue
		}
		var more []Gap
		switch smaller := parts[i].divide(a.sample); {
		case s.queries > queriesBase+queriesPerMatch*s.found.Len():
			more = []Gap{gapOf(a, "splitting it takes too many queries")}
		case len(smaller) > 0 && (len(smaller) <= 2 || sp.isUID() || s.suspicious()):
			more, err = s.divide(ctx, keys, smaller, splits, got)
		default:
			more, err = s.resolve(ctx, a, otherThan(sp.field, splits), false)
			got.AddAll(&a.ids)
		}
		if err != nil {
			return nil, err
		}
		gaps = append(gaps, more...)
	}
	return gaps, nil
}

// otherThan drops the leading splits that use f.
func otherThan(f field, splits []split) []split {
	for len(splits) > 0 && splits[0].field == f {
		splits = splits[1:]
	}
	return splits
}

func gapOf(a *answer, why string) Gap {
	if a.status != nil && a.failure != error(a.status) {
		return Gap{describe(a.keys), fmt.Sprintf("the answer ended after %d matches (%v), and %s", a.count, a.failure, why)}
	}
	if a.status != nil {
		return Gap{describe(a.keys), fmt.Sprintf("the answer ended with status %04XH after %d matches, and %s", a.status.Status, a.count, why)}
	}
	return Gap{describe(a.keys), fmt.Sprintf("the answer has %d matches, which may be the other system's limit, and %s", a.count, why)}
}
