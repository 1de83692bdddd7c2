package catalog

import (
	"bytes"
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"osteon/raft/studyindex"
)

// An AbsentIndex searches the uncopied studies of some sources. It serves Osteon's own searches, and
// belongs to one goroutine. Its methods fail with ErrStudiesNotIndexed until the index is built.
type AbsentIndex struct {
	Reader  *Reader
	Sources []string

	open []*studyindex.Index // of the running search
}

// An AbsentCard is the card of a study that the ledger has as uncopied. The study may have arrived or
// been erased since.
type AbsentCard struct {
	*studyindex.Card
	Source string
	// Unsure is set if the study matches only with its patient's corrections, or only without them.
	// Then it matters whether the study is doubted.
	Unsure bool
}

// Count returns the number of uncopied records.
func (x *AbsentIndex) Count(ctx context.Context) (n int, err error) {
	for _, source := range x.Sources {
		counts, err := CountAbsent(ctx, x.Reader, source)
		if err != nil {
			return 0, err
		}
		delete(counts, stateCopied)
		for _, amount := range counts {
			n += int(amount.Studies)
		}
	}
	return n, nil
}

// Allow is studyindex.Index.Allow.
func (x *AbsentIndex) Allow(seeks int) {
	for _, index := range x.open {
		index.Allow(seeks)
	}
}

// Find yields the cards that q selects, once for each source. It sorts in the cards of the other
// sequences, which get no Source.
func (x *AbsentIndex) Find(ctx context.Context, q studyindex.Query, others ...iter.Seq2[*studyindex.Card, error]) iter.Seq2[AbsentCard, error] {
	return func(yield func(AbsentCard, error) bool) {
		q.From, q.To, q.Extra, x.open = indexDate(q.From), indexDate(q.To), nil, nil
		err := x.Reader.read(ctx, func(v *view) error {
			list, err := x.shelvesFor(v, q)
			if err != nil {
				return err
			}
			sequences := slices.Clone(others)
			for _, s := range list {
				sequences, x.open = append(sequences, s.find(v, q)), append(x.open, &s.index)
			}
			for found, err := range studyindex.Merge(q, sequences...) {
				c := AbsentCard{Card: found.Card}
				if err == nil && found.From >= len(others) {
					c, err = list[found.From-len(others)].judge(v, q, found.Card)
				}
				if err != nil || c.Card != nil && !yield(c, nil) {
					return err
				}
			}
			return nil
		})
		if err != nil {
			yield(AbsentCard{}, err)
		}
	}
}

// An openShelf is one index of a source during a search.
type openShelf struct {
	source string
	number int
	index  studyindex.Index
	twin   *openShelf // the source's other index; nil if the search does not look at the patient
}

func (x *AbsentIndex) shelvesFor(v *view, q studyindex.Query) (list []*openShelf, _ error) {
	ofPatient := []studyindex.Field{studyindex.Name, studyindex.ID, studyindex.Issuer, studyindex.Birth, studyindex.Node}
	for _, source := range x.Sources {
		now, err := v.absentNow(source)
		if err != nil {
			return nil, err
		}
		open := func(number int) *openShelf {
			s := &openShelf{source: source, number: number}
			s.index.Examine, s.index.Changed = v.examine, now.changed[number]
			list = append(list, s)
			return s
		}
		if first := open(shelfCorrected); slices.ContainsFunc(ofPatient, usedBy(q.Need)) {
			first.twin = open(shelfListed)
			first.twin.twin = first
		}
	}
	return list, nil
}

func (s *openShelf) find(v *view, q studyindex.Query) iter.Seq2[*studyindex.Card, error] {
	return func(yield func(*studyindex.Card, error) bool) {
		prefix := keyShelf(s.source, s.number)
		for _, into := range []*studyindex.Iterator{&s.index.Lists, &s.index.Cards} {
			it, err := v.shared.snapshot.NewIterWithContext(v.ctx, &pebble.IterOptions{LowerBound: prefix, UpperBound: after(prefix)})
			if err != nil {
				yield(nil, err)
				return
			}
			defer it.Close()
			*into = studyindex.Under(prefix, it)
		}
		s.index.Find(q)(yield)
	}
}

// judge compares a match with the study's other card. It returns no card if that one stands for both.
func (s *openShelf) judge(v *view, q studyindex.Query, c *studyindex.Card) (_ AbsentCard, err error) {
	if s.twin == nil {
		return AbsentCard{Card: c, Source: s.source}, nil
	}
	other, changed := s.twin.index.Changed[c[studyindex.UID]]
	if !changed {
		other, err = studyindex.Store{Get: v.get}.Under(keyShelf(s.source, s.twin.number)).Card(c[studyindex.UID])
	}
	sure := other == nil || studyindex.Meets(other, q.Need) && (q.Match == nil || q.Match(other))
	if sure && s.number == shelfListed {
		return AbsentCard{}, err
	}
	return AbsentCard{c, s.source, !sure}, err
}

// CountAbsent returns the studies and instances in the ledger of a source, by their state. Errors:
// ErrStudiesNotIndexed.
func CountAbsent(ctx context.Context, r *Reader, source string) (counts map[string]Amount, err error) {
	err = r.read(ctx, func(v *view) error {
		now, err := v.absentNow(source)
		counts = now.counts
		return err
	})
	return counts, err
}

// absentState is the counters of a source, and the cards that its indexes lack.
type absentState struct {
	counts   map[string]Amount
	changed  [shelves]map[string]*studyindex.Card
	listings []StudyUpdate // of the changed studies that are uncopied
}

// absentNow accounts for the notes that wait. Errors: ErrStudiesNotIndexed.
func (v *view) absentNow(source string) (absentState, error) {
	now := absentState{map[string]Amount{}, [shelves]map[string]*studyindex.Card{{}, {}}, nil}
	records, err1 := v.unindexedAbsent()
	prefix := keyCountOf(absentCounter, source)
	err2 := v.walk(prefix, after(prefix), func(key, row []byte) (_ bool, err error) {
		now.counts[string(key[len(prefix):])], err = decodeAmount(row)
		return true, err
	})
	if err := firstError(err1, err2); err != nil {
		return now, err
	}
	for key := range records {
		uid, ok := strings.CutPrefix(key, source+`\`)
		if !ok {
			continue
		}
		share, cards, err1 := v.readAbsent(key)
		was, err2 := readRecordShare(v.get, key)
		if err := firstError(err1, err2); err != nil {
			return now, err
		}
		now.counts[was.state] = now.counts[was.state].plus(was.amount(), -1)
		now.counts[share.state] = now.counts[share.state].plus(share.amount(), 1)
		if share.listed != 0 {
			now.listings = append(now.listings, share.listing(uid))
		}
		for shelf, card := range cards {
			now.changed[shelf][uid] = card
		}
	}
	if delete(now.counts, ""); now.counts[stateUnreadable].Studies > 0 {
		return now, ErrStudiesNotIndexed
	}
	return now, nil
}

// unindexedAbsent returns the keys of the records whose derived rows may be out of date.
func (v *view) unindexedAbsent() (map[string]bool, error) {
	built, err1 := v.get(keyCount(absentProgress))
	progress, err2 := readCountProgress(v)
	if err := firstError(err1, err2); err != nil || !bytes.Equal(built, absentDone) {
		return nil, firstError(err, ErrStudiesNotIndexed)
	}
	records := map[string]bool{}
	err := v.walk(keyAbsentNote(progress.note+1), keyCount(absentNote+1), func(_, note []byte) (bool, error) {
		if len(records) > unindexedMax {
			return false, ErrStudiesNotIndexed
		}
		return true, v.addNoted(records, note)
	})
	return records, err
}
