package identity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Kind tells what a doubt is about. It is one lower-case word, or several joined by hyphens.
type Kind string

// The kinds of doubts. A caller of Raise may add its own.
const (
	Duplicate     Kind = "duplicate"      // two patients are likely one person
	TwoPatients   Kind = "two-patients"   // the identifiers of a message name two patients
	ReversedMerge Kind = "reversed-merge" // a message merges in the opposite direction of a merge
	IDTaken       Kind = "id-taken"       // a message changes an ID to that of another patient
	OtherPatient  Kind = "other-patient"  // a message names a study or an order of another patient
	OtherPerson   Kind = "other-person"   // a message would rename or merge a patient into another person
)

// An Answer is a person's response to a doubt.
type Answer string

// The answers to a doubt.
const (
	AnswerKeep   Answer = "keep"   // change nothing, and close the question
	AnswerLink   Answer = "link"   // the patients are one person
	AnswerApply  Answer = "apply"  // the message is right
	AnswerReject Answer = "reject" // the rejection notes are right
	AnswerDrop   Answer = "drop"   // nobody needs what was not filed
)

// A Doubt is a question about identities. Raise needs Kind, Patients and Why.
type Doubt struct {
	ID       string               `json:"id"`
	Kind     Kind                 `json:"kind"`
	Patients []catalog.PatientKey `json:"patients"`
	// Why tells a person, in whole sentences, what is doubtful and what was left undone.
	Why string `json:"why"`
	// Message is the ID under which the HL7 log shows the message that raised the doubt.
	Message string    `json:"message,omitempty"`
	At      time.Time `json:"at"`
	// Study is set if the doubt is about one study. An erasure of that study then removes the doubt.
	// It needs edition 7.
	Study string `json:"study,omitempty"`
	// Notes has the SOP Instance UIDs of the notes of a ForeignNote. It needs edition 8.
	Notes []string `json:"notes,omitempty"`

	// Identities describes the patients. Doubts fills it in.
	Identities []Identity `json:"-"`
	// Sure is set for a Duplicate that needs no review. Place is its position in Register.Duplicates.
	Sure  bool   `json:"-"`
	Place string `json:"-"`
}

// Answers returns the answers that fit the doubt.
func (d Doubt) Answers() []Answer {
	switch d.Kind {
	case OtherPerson:
		return []Answer{AnswerApply, AnswerKeep}
	case ForeignNote:
		return []Answer{AnswerReject, AnswerKeep}
	case FailedMessage:
		return []Answer{AnswerApply, AnswerDrop}
	case WaitingReport:
		return []Answer{AnswerKeep, AnswerDrop}
	case WaitingUpload:
		return []Answer{AnswerKeep}
	}
	if len(d.Patients) < 2 || d.Kind == ReversedMerge {
		return []Answer{AnswerKeep}
	}
	return []Answer{AnswerLink, AnswerKeep}
}

// doubtRecord is the body of a WorkDoubt record.
type doubtRecord struct {
	Version int `json:"version"`
	Doubt
	Answer     Answer    `json:"answer,omitempty"`
	AnsweredBy string    `json:"answered_by,omitempty"`
	AnsweredAt time.Time `json:"answered_at,omitzero"`
	AnswerWhy  string    `json:"answer_why,omitempty"`
	// Mark is the index of a record that is no question; see marks.go. It needs edition 6.
	Mark string `json:"mark,omitempty"`

	number uint64 // of the record; 0 if there is none
}

var doubts = record.Register(record.Kind[doubtRecord]{
	Number: catalog.WorkDoubt, Name: "identity questions",
	Rules: record.Rules{
		Identity: record.KeepsFirstName, Erasure: record.GoesWithStudies, OwnerLoss: record.NoOwner,
		Expiry: record.UntilRemoved, Backup: record.Carried,
	},
	Decode: decodeDoubt,
	Encode: func(r doubtRecord) (record.Row, error) {
		if r.Mark != "" {
			return record.JSON(r.ID, r.number, r.Mark, r)
		}
		if r.Answer != "" {
			return record.JSON(r.ID, r.number, "settled", r)
		}
		return record.JSON(r.ID, r.number, indexOpen+r.At.Format(time.RFC3339), r)
	},
	Envelope: func(_ record.Source, r doubtRecord) (record.Envelope, error) {
		return record.Envelope{Patients: r.Patients, Studies: []string{r.Study}}, nil
	},
})

func decodeDoubt(w catalog.WorkRecord) (doubtRecord, error) {
	r := doubtRecord{number: w.Number}
	err := record.DecodeJSON(w, &r, &r.Version, recordVersion)
	return r, err
}

// indexOpen begins the index of an open doubt, and its time follows.
const indexOpen = "open "

// idOf names a doubt by its kind and its patients, and by its message if it reports one event.
// Every message about a patient can repeat the same two identifiers, so those are asked about once.
func (s *Service) idOf(d Doubt) string {
	parts := []string{string(d.Kind), d.Message}
	if d.Kind == TwoPatients {
		parts[1] = ""
	}
	for _, k := range slices.SortedFunc(slices.Values(d.Patients), compare) {
		parts = append(parts, k.ID, k.Issuer)
	}
	if d.Study != "" {
		parts = append(parts, d.Study)
	}
	return string(d.Kind) + "-" + s.digest(parts...)[:16]
}

// Raise puts a doubt before quality control. Raising it again changes nothing, even after it was
// answered. Raise checks no permission.
func (s *Service) Raise(ctx context.Context, d Doubt) error {
	if d.Kind == "" || d.Why == "" {
		return fmt.Errorf("%w: a doubt needs a kind and a reason", status.ErrMalformed)
	}
	d.Patients = d.Patients[:min(len(d.Patients), groupMax)]
	d.Why = strings.ToValidUTF8(d.Why[:min(len(d.Why), whyBytesMax)], "")
	if !s.cfg.Catalog.Reached(catalog.EditionVerdicts) {
		d.Study = ""
	}
	d.ID, d.At = s.idOf(d), s.cfg.Now().UTC()
	if _, err := s.recordOf(ctx, d); !status.IsNotFound(err) {
		return err
	}
	err := s.put(ctx, s.cfg.Ring.AsSystem(), doubts.Put(doubtRecord{Version: recordVersion, Doubt: d}))
	if errors.Is(err, catalog.ErrRaced) {
		return nil
	}
	return err
}

// recordOf returns the record of a doubt. One that was raised before edition 7 names no study.
func (s *Service) recordOf(ctx context.Context, d Doubt) (doubtRecord, error) {
	r, err := doubts.Get(ctx, s.cfg.Catalog.Reader, s.idOf(d))
	if status.IsNotFound(err) && d.Study != "" {
		d.Study = ""
		return s.recordOf(ctx, d)
	}
	return r, err
}

// Answered returns the answer to a doubt, or "" if it has none. It checks no permission.
func (s *Service) Answered(ctx context.Context, d Doubt) (Answer, error) {
	r, err := s.recordOf(ctx, d)
	if status.IsNotFound(err) {
		return "", nil
	}
	return r.Answer, err
}

// Doubts returns the open doubts within the limits of p, who needs access.Curate: the raised ones,
// oldest first, and then the likely duplicates.
func (s *Service) Doubts(ctx context.Context, p catalog.Principal) (list []Doubt, err error) {
	c, err := s.cfg.Guard.Begin(p, access.Curate)
	c.Operation = "list identity questions"
	if err == nil {
		_ = s.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout) // without a quorum, the local catalog has to do
		list, err = s.open(ctx, c.Who)
	}
	if err == nil && len(list) == 0 {
		return nil, nil // nothing was shown
	}
	for _, d := range list {
		for _, key := range d.Patients {
			c.Show(ctx, "", key)
		}
	}
	c.End(ctx, err)
	return list, err
}

func (s *Service) open(ctx context.Context, p catalog.Principal) (list []Doubt, _ error) {
	r := Register{s}
	for i, part := range []iter.Seq2[Doubt, error]{r.Raised(ctx), r.Duplicates(ctx, "", nil)} {
		most := len(list) + []int{doubtsListedMax, proposalsListedMax}[i]
		for d, err := range part {
			isWithin := false
			if err == nil {
				isWithin, err = r.Describe(ctx, p, &d)
			}
			if err != nil {
				return nil, err
			}
			if isWithin {
				list = append(list, d)
			}
			if len(list) == most {
				break
			}
		}
	}
	return list, nil
}

// Doubt returns one of Doubts by its ID. The error wraps status.ErrNotFound if it is not open.
func (s *Service) Doubt(ctx context.Context, p catalog.Principal, id string) (d Doubt, err error) {
	c, err := s.cfg.Guard.Begin(p, access.Curate)
	c.Operation = "show identity question"
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return d, err
	}
	_ = s.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout) // without a quorum, the local catalog has to do
	return s.find(ctx, &c, id)
}

// find returns an open doubt, and notes its patients in the audit record.
func (s *Service) find(ctx context.Context, c *access.Call, id string) (Doubt, error) {
	d, err := Register{s}.RaisedAs(ctx, id)
	if d.Kind == "" && err == nil && strings.HasPrefix(id, string(Duplicate)) {
		d, err = s.finder().duplicate(ctx, id)
	}
	isWithin := false
	if d.Kind != "" && err == nil {
		isWithin, err = Register{s}.Describe(ctx, c.Who, &d)
	}
	if !isWithin {
		return Doubt{}, cmp.Or(err, fmt.Errorf("%w: quality control has no such open question; see osteon qc list", status.ErrNotFound))
	}
	for _, key := range d.Patients {
		c.Show(ctx, "", key)
	}
	return d, nil
}

// Settle answers the open doubt with an ID, and returns it. Errors are those of Link, and
// status.ErrNotFound.
func (s *Service) Settle(ctx context.Context, p catalog.Principal, id string, answer Answer, why string) (d Doubt, err error) {
	c, err := s.cfg.Guard.BeginChange(p, access.Curate)
	c.Operation = "answer identity question"
	defer func() { c.End(ctx, err) }()
	if err == nil {
		err = checkWhy(why)
	}
	if err != nil {
		return d, err
	}
	err = s.decide(ctx, func() (err error) {
		if d, err = s.find(ctx, &c, id); err != nil {
			return err
		}
		return s.settle(ctx, c.Who, d, answer, why)
	})
	if err == nil {
		s.reviewSoon(ctx, d.Patients...)
	}
	return d, err
}

func (s *Service) settle(ctx context.Context, by catalog.Principal, d Doubt, answer Answer, why string) error {
	if !slices.Contains(d.Answers(), answer) {
		return fmt.Errorf("%w: the answer %.20q does not fit this question; want one of %v", status.ErrMalformed, answer, d.Answers())
	}
	if answer == AnswerLink {
		for _, other := range d.Patients[1:] {
			if other == d.Patients[0] {
				continue
			}
			if _, err := s.Link(ctx, by, Change{Patient: d.Patients[0], Other: other, Why: why}); err != nil {
				return err
			}
		}
	}
	was, err := s.cfg.Catalog.Work(ctx, catalog.WorkDoubt, d.ID)
	if err != nil && !status.IsNotFound(err) { // a proposal has no record until it is answered
		return err
	}
	r := doubtRecord{Version: recordVersion, Doubt: d, Answer: answer, AnsweredBy: by.Name, AnsweredAt: s.cfg.Now().UTC(), AnswerWhy: why}
	r.number = was.Number
	return s.put(ctx, by, doubts.Put(r))
}
