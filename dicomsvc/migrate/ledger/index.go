package ledger

import (
	"context"
	"iter"
	"slices"
	"strings"

	"osteon/raft/catalog"
)

// A Field is an attribute by which Find looks studies up.
type Field string

// The fields that have an index.
const (
	ByPatientID Field = "p"
	ByAccession Field = "a"
	ByName      Field = "n"
)

var fields = []Field{ByPatientID, ByAccession, ByName}

func (f Field) of(s Study) string {
	switch f {
	case ByPatientID:
		return s.Patient.ID
	case ByAccession:
		return s.Accession
	}
	return s.Name
}

func (f Field) key(study string) string { return string(f) + " " + study }

// index returns the start of the index of a value. It ignores case.
func (f Field) index(value string) string {
	value = strings.ToUpper(value)
	return string(f) + " " + strings.ToValidUTF8(value[:min(len(value), valueMax)], "")
}

// Find yields the studies of running jobs that are not copied, and whose field has a value, or
// starts with it if prefix is true. It ignores case and the end of a very long value, so the caller
// must still match each study.
func (l *Ledger) Find(ctx context.Context, f Field, value string, prefix bool) iter.Seq2[Study, error] {
	return func(yield func(Study, error) bool) {
		jobs, err := l.Jobs(ctx)
		if err != nil {
			yield(Study{}, err)
		}
		if len(jobs) == 0 {
			return
		}
		index := f.index(value)
		if !prefix {
			index += `\`
		}
		for w, err := range l.catalog.WorkBetween(ctx, catalog.WorkRemoteIndex, index, index) {
			var s Study
			var ok bool
			if err == nil {
				s, ok, err = l.studyAt(ctx, strings.TrimPrefix(w.Key, f.key("")))
			}
			if err != nil {
				yield(Study{}, err)
				return
			}
			running := slices.ContainsFunc(jobs, func(j Job) bool { return j.Source == s.Source })
			if ok && running && s.State != Copied && !yield(s, nil) {
				return
			}
		}
	}
}

// missingRows returns the changes that make the index rows fit a study.
func (l *Ledger) missingRows(ctx context.Context, s Study) (changes []catalog.PutWork, err error) {
	for _, f := range fields {
		w, err := l.get(ctx, catalog.WorkRemoteIndex, f.key(studyKey(s.Source, s.UID)))
		if err != nil {
			return nil, err
		}
		switch value, index := f.of(s), f.index(f.of(s))+`\`; {
		case value == "" && w.Number != 0:
			changes = append(changes, w.Removal())
		case value != "" && w.Index != index:
			changes = append(changes, put(w.Kind, w.Key, index, w.Number, nil))
		}
	}
	return changes, nil
}

func (l *Ledger) rowRemovals(ctx context.Context, study string) (changes []catalog.PutWork, err error) {
	for _, f := range fields {
		w, err := l.get(ctx, catalog.WorkRemoteIndex, f.key(study))
		if err != nil {
			return nil, err
		}
		if w.Number != 0 {
			changes = append(changes, w.Removal())
		}
	}
	return changes, nil
}
