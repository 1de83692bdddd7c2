package ledger

import (
	"bytes"
	"context"
	"iter"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/record"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// State tells whether a study is copied.
type State string

// The states of a study.
const (
	Waiting State = "waiting"
	// Copied means that every instance of the source is here, or was deleted here.
	Copied State = "copied"
	// Failed means that the last try left instances missing. The job tries again later.
	Failed State = "failed"
)

// A Study is a study that a source has.
type Study struct {
	Source string `json:"source"`
	UID    string `json:"uid"`
	State  State  `json:"state"`
	// Instances is the source's count, or 0 if it is unknown.
	Instances int `json:"instances,omitempty"`
	// When is the Study Date and Time as 14 digits, or empty if the study has no date.
	When string `json:"when,omitempty"`

	// The fields from here to Name are empty once the study is copied.

	// Attributes is the source's study-level answer in Explicit VR Little Endian and UTF-8, as
	// catalog.Filter matches it. It has the source's issuer, and no correction.
	Attributes []byte `json:"attributes,omitempty"`
	// Patient is the patient as the source named them. Ledger.Identify gives the present one.
	Patient   catalog.PatientKey `json:"patient,omitzero"`
	Accession string             `json:"accession,omitempty"`
	Name      string             `json:"name,omitempty"`

	// Since keeps ListedAt when a record is rewritten with the same description. PutStudies sets it
	// from edition 6 on.
	Since time.Time `json:"since,omitzero"`

	// Why says what went wrong in the last try. Tries counts the failed tries in a row.
	Why   string `json:"why,omitempty"`
	Tries int    `json:"tries,omitempty"`
	// Gone means that the source did not find the study in the last try.
	Gone bool `json:"gone,omitempty"`
	// Fetcher is the node that is fetching the study, if any. It rewrites the record with a higher
	// Beat while it works. Urgent tells it that a reader waits.
	Fetcher place.NodeID `json:"fetcher,omitzero"`
	Beat    int          `json:"beat,omitempty"`
	Urgent  bool         `json:"urgent,omitempty"`

	// Number and Changed describe the record as it was read. Number is 0 for a new study.
	Number  uint64    `json:"-"`
	Changed time.Time `json:"-"`
}

// Describe sets the attributes of a study, and the fields that are derived from them. answer must
// already have the source's issuer. Describe converts it to UTF-8.
func (s *Study) Describe(answer *dicom.Dataset) (err error) {
	answer.ToUTF8()
	s.Patient = catalog.PatientKey{Issuer: answer.String(dicom.IssuerOfPatientID), ID: answer.String(dicom.PatientID)}
	s.Accession, s.Name = answer.String(dicom.AccessionNumber), answer.String(dicom.PatientName)
	s.When = ""
	if date := digits(answer.String(dicom.StudyDate)); len(date) == 8 {
		s.When = (date + digits(answer.String(dicom.StudyTime)) + "000000")[:14]
	}
	s.Attributes, err = answer.Encode(nil, dicom.ExplicitVRLittleEndian)
	return err
}

// ListedAt returns when an uncopied study got its present attributes and count.
func (s Study) ListedAt() time.Time {
	if s.Since.IsZero() {
		return s.Changed
	}
	return s.Since
}

// unchangedSince returns the Since with which a study is stored.
func (l *Ledger) unchangedSince(ctx context.Context, s Study) (none time.Time, _ error) {
	if s.Number == 0 || s.State == Copied {
		return none, nil
	}
	if edition, _ := setting.Edition.Get(l.ring.Records().Reader()); edition < catalog.EditionCounters {
		return none, nil // also if no edition is set
	}
	was, ok, err := l.Study(ctx, s.Source, s.UID)
	if !ok || was.Instances != s.Instances || !bytes.Equal(was.Attributes, s.Attributes) {
		return none, err
	}
	return was.ListedAt().UTC(), nil
}

func digits(text string) string {
	return strings.Map(func(r rune) rune {
		if r < '0' || r > '9' {
			return -1
		}
		return r
	}, text)
}

// inverted turns digits into those that sort in the opposite order.
func inverted(digits string) string {
	return strings.Map(func(r rune) rune { return '9' - r + '0' }, digits)
}

func studyKey(source, uid string) string      { return source + `\` + uid }
func shelf(state State, source string) string { return string(state[:1]) + " " + source + `\` }

func (s Study) row() (record.Row, error) {
	if s.State == Copied {
		s.Attributes, s.Accession, s.Name = nil, "", ""
		s.Patient = catalog.PatientKey{}
	}
	order := inverted(s.When)
	if order == "" {
		order = "none" // after all digits
	}
	return encode(studyKey(s.Source, s.UID), shelf(s.State, s.Source)+order, s.Number, s), nil
}

func decodeStudy(w catalog.WorkRecord) (Study, error) {
	s, err := decode[Study](w)
	s.Number, s.Changed = w.Number, w.At
	return s, err
}

// Study returns a study of a source. ok is false if the ledger does not have it.
func (l *Ledger) Study(ctx context.Context, source, uid string) (s Study, ok bool, err error) {
	return l.studyAt(ctx, studyKey(source, uid))
}

func (l *Ledger) studyAt(ctx context.Context, key string) (s Study, ok bool, err error) {
	w, err := l.reader.Record(ctx, catalog.WorkRemoteStudy, key)
	if err != nil || w.Number == 0 {
		return Study{}, false, err
	}
	s, err = decodeStudy(w)
	return s, err == nil, err
}

// Pending returns a study once for each running job that has not copied it.
func (l *Ledger) Pending(ctx context.Context, uid string) (list []Study, err error) {
	jobs, err := l.Jobs(ctx)
	for _, job := range jobs {
		s, ok, err := l.Study(ctx, job.Source, uid)
		if err != nil {
			return nil, err
		}
		if ok && s.State != Copied {
			list = append(list, s)
		}
	}
	return list, err
}

// Studies yields the studies of a source, state by state. Within a state, the newest comes first,
// and studies without a date come last.
func (l *Ledger) Studies(ctx context.Context, source string, states ...State) iter.Seq2[Study, error] {
	return func(yield func(Study, error) bool) {
		for _, state := range states {
			for s, err := range l.Dated(ctx, source, state, "", "") {
				if !yield(s, err) || err != nil {
					return
				}
			}
		}
	}
}

// Any reports whether a source has a study in a state.
func (l *Ledger) Any(ctx context.Context, source string, state State) (bool, error) {
	for _, err := range l.Studies(ctx, source, state) {
		return err == nil, err
	}
	return false, nil
}

// Dated yields the studies of a source in one state whose date is in a range, newest first. The
// bounds are inclusive, and are YYYYMMDD or a longer prefix of Study.When. An empty bound is open.
// Studies without a date come last, and only if from is empty.
func (l *Ledger) Dated(ctx context.Context, source string, state State, from, to string) iter.Seq2[Study, error] {
	prefix := shelf(state, source)
	return studyTable.Scan(ctx, l.reader, prefix+inverted(digits(to)), prefix+inverted(digits(from)))
}

// PutStudies stores up to BatchMax different studies with their index rows. made tells for each
// whether it was stored. It was not if its record has changed since it was read.
func (l *Ledger) PutStudies(ctx context.Context, studies ...Study) (made []bool, err error) {
	// Rows are added before their study and removed after it, so no pending study lacks one.
	var changes []record.Change
	for _, s := range studies {
		if s.State == Copied {
			continue
		}
		rows, err := l.missingRows(ctx, s)
		if err != nil {
			return nil, err
		}
		changes = append(changes, rows...)
	}
	first := len(changes)
	for _, s := range studies {
		if s.Since, err = l.unchangedSince(ctx, s); err != nil {
			return nil, err
		}
		changes = append(changes, studyTable.Put(s))
	}
	if made, err = l.ring.Records().Try(ctx, l.ring.AsNode(), changes...); err != nil {
		return nil, err
	}
	made, changes = made[first:], nil
	for i, s := range studies {
		useless := made[i] && s.State == Copied
		if !made[i] { // the study may have been copied or erased meanwhile
			now, ok, err := l.Study(ctx, s.Source, s.UID)
			useless = err == nil && (!ok || now.State == Copied)
		}
		if useless {
			rows, err := l.rowRemovals(ctx, studyKey(s.Source, s.UID))
			if err != nil {
				return made, err
			}
			changes = append(changes, rows...)
		}
	}
	_, err = l.ring.Records().Try(ctx, l.ring.AsNode(), changes...)
	return made, err
}
