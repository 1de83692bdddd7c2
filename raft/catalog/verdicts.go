package catalog

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
)

// From EditionVerdicts on, Apply does not compare people. The proposer rehearses its entry, and its
// Rule answers each question that comes up. The entry then begins with these answers:
//
//	version u8 | count | (hash of the question [8] | relation u8)...
//
// The state can change between the rehearsal and Apply. A question without an answer then counts as a
// conflict, so the study is doubted. The background check ends that doubt if it is needless.
const (
	// EditionVerdicts is the edition from which the log carries the verdicts on people.
	EditionVerdicts = 7

	verdictsVersion = 1
	// verdictsMax bounds the answers of one entry, which then take 144 KiB.
	verdictsMax = 16384
)

const numberVerdicts commandNumber = 72

// A relation says how a description stands to another one. Numbers are never given out again.
type relation byte

const (
	inConflict relation = iota
	onePerson
	tooLittle  // nothing speaks against one person, and too little for it
	identified // tooLittle, because the first description has no real name yet
	relations
)

type question [8]byte

func questionOf(parts ...string) question {
	var b []byte
	for _, part := range parts {
		b = appendString(b, part)
	}
	sum := sha256.Sum256(b)
	return question(sum[:8])
}

// verdicts holds for the commands that follow it in its entry.
type verdicts map[question]relation

func (verdicts) number() commandNumber { return numberVerdicts }
func (verdicts) edition() int          { return EditionVerdicts }
func (verdicts) check() error          { return nil }

func (c verdicts) append(b []byte, _ *blobWriter) []byte {
	b = appendUint(append(b, verdictsVersion), uint64(len(c)))
	for _, q := range slices.SortedFunc(maps.Keys(c), func(a, b question) int { return bytes.Compare(a[:], b[:]) }) {
		b = append(append(b, q[:]...), byte(c[q]))
	}
	return b
}

func decodeVerdicts(d *decoder) (Command, error) {
	if v := d.byte(); v != verdictsVersion && !d.bad {
		return nil, fmt.Errorf("%w: verdicts of version %d", ErrUnknownCommand, v)
	}
	c := verdicts{}
	for n := d.count(verdictsMax); n > 0 && !d.bad; n-- {
		var q question
		d.fixed(q[:])
		if c[q] = relation(d.byte()); c[q] >= relations {
			d.fail()
		}
	}
	return c, nil
}

func (c verdicts) applyTo(s *state) (Result, error) {
	s.verdicts = c
	return Result{}, nil
}

// ruleIn returns the Rule of the rows that get reads. Their owner notes an error of reading.
func ruleIn(get getter) Rule {
	row, _ := get(keyText(tableSetting, SettingPlaceholders))
	return ruleWith(row[min(1, len(row)):])
}

// ask answers a question from the log in Apply. Any other state asks the Rule, and keeps the answer.
func (s *state) ask(q question, answer func(Rule) relation) relation {
	r, known := s.verdicts[q]
	if known || s.followsLog {
		return r
	}
	if r = answer(ruleIn(s.get)); s.verdicts == nil {
		s.verdicts = verdicts{}
	}
	if r != inConflict && len(s.verdicts) < verdictsMax {
		s.verdicts[q] = r
	}
	return r
}

func (r Rule) relate(a, b Exam) relation {
	switch c := r.CompareExams(a, b); {
	case c.IsSame():
		return onePerson
	case c.Conflicts:
		return inConflict
	case r.IsProvisional(a.Traits):
		return identified
	}
	return tooLittle
}

func (s *state) hasVerdicts() bool {
	able, _ := s.reached(EditionVerdicts) // s.err stops the catalog
	return able
}

// relate is how Apply compares two people.
func (s *state) relate(a, b likeness) relation {
	switch x, y := a.stated, b.stated; {
	case s.hasVerdicts():
		if x == y {
			return onePerson
		}
		return s.ask(questionOf(x.Name, x.BirthDate, x.Sex, x.Date, y.Name, y.BirthDate, y.Sex, y.Date), func(r Rule) relation { return r.relate(x, y) })
	case a.contradicts(b):
		return inConflict
	case a.alike(b):
		return onePerson
	case len(a.names) == 0:
		return identified
	}
	return tooLittle
}

// relate is how a reader compares two people.
func (v *view) relate(a, b likeness) relation {
	if a.stated == b.stated {
		return onePerson
	}
	return ruleIn(v.get).relate(a.stated, b.stated)
}

// namesNobody reports whether a Patient ID is a placeholder.
func (s *state) namesNobody(id string) bool {
	return onePerson == s.ask(questionOf(id), func(Rule) relation {
		if PlaceholderID(id) {
			return onePerson
		}
		return inConflict
	})
}

// isTelling reports whether a description says enough to tell relatives apart, or waits for a name.
func (s *state) isTelling(t Traits) bool {
	return onePerson == s.ask(questionOf(t.Name, t.BirthDate, t.Sex), func(r Rule) relation {
		if r.Compare(t, t).IsScant() && !r.IsProvisional(t) {
			return inConflict
		}
		return onePerson
	})
}

// judge returns the answers that Apply will need for some commands.
func (c *Catalog) judge(commands []Command) (verdicts, error) {
	if !slices.ContainsFunc(commands, comparesPeople) || !c.Reached(EditionVerdicts) {
		return nil, nil
	}
	s, done, err := c.rehearsal()
	if err != nil {
		return nil, err
	}
	defer done()
	if !s.hasVerdicts() {
		return nil, nil
	}
	for i := 0; i < len(commands) && err == nil; i++ {
		switch cmd := commands[i].(type) {
		case Add:
			err = s.judgeItems(cmd.Items)
		case ReportNode:
			err = s.judgeErasures()
		case Restore:
			if err = cmd.check(); err == nil {
				err = s.screenHidden(cmd.Study)
			}
		}
	}
	return s.verdicts, err
}

func comparesPeople(c Command) bool {
	switch c.(type) {
	case Add, ReportNode, Restore:
		return true
	}
	return false
}

// judgeItems adds one new item for each description in a series, because the others raise the same
// questions.
func (s *state) judgeItems(items []AddItem) error {
	type kind struct {
		series  seriesName
		patient PatientKey
		set     string
	}
	done := map[kind]bool{}
	for i := range items {
		it := &items[i]
		k := kind{seriesName{it.StudyInstanceUID, it.SeriesInstanceUID}, it.PatientKey, string(it.PatientAttributes)}
		if done[k] {
			continue
		}
		study, err1 := s.study(it.StudyInstanceUID)
		moves, err2 := s.unconfirmed(it.StudyInstanceUID)
		if err := firstError(err1, err2); err != nil {
			return err
		}
		if done[k] = study != nil && string(study.patientSet) == k.set && len(moves) == 0; done[k] { // it raises no question
			continue
		}
		if err := s.addPending(items[i:i+1], func(VersionID) { done[k] = true }); err != nil {
			return err
		}
	}
	return nil
}

// judgeErasures asks about all studies of the approved erasures. The report of any node may be the one
// that ends their delay.
func (s *state) judgeErasures() error {
	open, err := s.openRequests()
	for _, r := range open {
		for i := 0; i < len(r.Studies) && r.Kind == EraseStudies && r.State == RequestApproved && err == nil; i++ {
			var study *studyRow
			if study, err = s.study(r.Studies[i]); study != nil {
				_, err = (&erasure{state: s, r: r}).hasChanged(study)
			}
		}
	}
	return err
}
