package catalog

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/raft/studyindex"
)

// This file makes the cards of uncopied studies, and the clauses that find them.

// stateCopied is the state of a record that has no card.
const stateCopied = "copied"

// stateUnreadable counts the records that the index cannot describe. Their source then has no index,
// and the ledger reports the fault.
const stateUnreadable = "?"

// ledgerRecord is the part of a WorkRemoteStudy that the index needs. Package ledger writes it.
type ledgerRecord struct {
	Version int `json:"version"`
	Record  struct {
		State      string    `json:"state"`
		Instances  int       `json:"instances"`
		Attributes []byte    `json:"attributes"`
		Since      time.Time `json:"since,omitzero"`
	} `json:"record"`
}

var nameSounds = studyindex.Sounds(func(word string) string {
	if sound := soundOf(word); len(sound) >= soundLeast {
		return sound
	}
	return ""
})

// readAbsent returns what a record adds to the derived rows.
func (v *view) readAbsent(key string) (share recordShare, cards [shelves]*studyindex.Card, err error) {
	w, err := getter(v.get).record(WorkRemoteStudy, key)
	if w.Number == 0 || err != nil {
		return share, cards, err
	}
	share, listed := decodeLedgerRecord(w)
	if listed == nil {
		return share, cards, nil
	}
	if cards[shelfCorrected], err = listed.card(); err != nil {
		return share, cards, err
	}
	id := identity{patient: listed.Patient}
	if err := v.rulings().file(&id, nil); err != nil || !id.replaced && id.patients == nil {
		return share, cards, err
	}
	now := id.applied(&original{patientSet: listed.row.patientSet})
	listed.row.patient, listed.row.patientSet = now.patient, now.patientSet
	corrected, err := listed.card()
	if err == nil && *corrected != *cards[shelfCorrected] {
		cards[shelfCorrected], cards[shelfListed] = corrected, cards[shelfCorrected]
	}
	return share, cards, err
}

// decodeLedgerRecord returns no study for a record that is copied or cannot be read.
func decodeLedgerRecord(w WorkRecord) (recordShare, *AbsentStudy) {
	var body ledgerRecord
	unreadable := recordShare{state: stateUnreadable}
	if json.Unmarshal(w.Body, &body) != nil || body.Version != 1 || body.Record.State == "" {
		return unreadable, nil
	}
	share := recordShare{state: body.Record.State, instances: int64(body.Record.Instances)}
	if share.state == stateCopied {
		return share, nil
	}
	answer, err := dicom.Decode(body.Record.Attributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return unreadable, nil
	}
	_, uid, _ := strings.Cut(w.Key, `\`)
	answer.Set(dicom.Element{Tag: dicom.SpecificCharacterSet, VR: dicom.CS, Value: []byte("ISO_IR 192")})
	answer.SetStrings(dicom.StudyInstanceUID, uid)
	study, err := NewAbsentStudy(answer)
	if err != nil {
		return unreadable, nil
	}
	study.Instances, share.patient = body.Record.Instances, study.Patient
	if share.listed = w.At.UnixNano(); !body.Record.Since.IsZero() {
		share.listed = body.Record.Since.UnixNano()
	}
	return share, study
}

// card returns the study's card. No node has received the study, so the field Node holds the sex, a
// line break, and the tags of the attributes that have no field.
func (a *AbsentStudy) card() (*studyindex.Card, error) {
	row := a.row
	row.instances = 1 // a source need not count them
	c, err := new(view).cardOf(&row, func(studyindex.Field) bool { return false })
	if err != nil {
		return nil, err
	}
	c.SetCounts(a.Instances, row.last)
	c[studyindex.Node] = c[studyindex.Sex] + "\n"
	for _, set := range [][]byte{row.patientSet, row.studySet} {
		eachAttribute(set, func(found attribute) bool {
			if lacksField(found.tag) && len(found.value) > 0 {
				c[studyindex.Node] += found.tag.String()
			}
			return true
		})
	}
	return c, nil
}

// lacksField reports whether an attribute is neither on a card nor computed.
func lacksField(tag dicom.Tag) bool {
	_, onCard := cardFields[tag]
	return !onCard && !patientCounts(tag) && !slices.Contains([]dicom.Tag{
		dicom.StudyInstanceUID, dicom.NumberOfStudyRelatedSeries, dicom.NumberOfStudyRelatedInstances,
	}, tag)
}

// Clauses returns what the card of every match meets. It serves AbsentIndex.Find.
func (c Clues) Clauses() []studyindex.Clause {
	if c.search == nil {
		return nil
	}
	q := c.search.q
	words := wordClauses(q)
	isWanted := func(f studyindex.Field) bool { return f != studyindex.Name || words == nil }
	need := slices.Concat(words, clausesOf(q, isWanted), soundClauses(q))
	for _, m := range c.search.late {
		if m.clock != nil || m.matches(attribute{}) || m.tag != dicom.PatientSex && !lacksField(m.tag) {
			continue
		}
		need = append(need, studyindex.Clause{studyindex.Where(studyindex.Node, func(text, _ string) bool {
			if m.tag == dicom.PatientSex {
				sex := text[:max(0, strings.LastIndexByte(text, '\n'))]
				return m.matches(attribute{vr: dicom.CS, value: []byte(sex)})
			}
			return strings.Contains(text, m.tag.String())
		})})
	}
	return append(need, q.Within...)
}

// wordClauses returns nil unless a name matches only by the beginnings of its words. Those cost far
// fewer seeks than the parts that clausesOf looks for.
func wordClauses(q *Query) (need []studyindex.Clause) {
	values := q.unique(dicom.PatientName)
	if q.Extended.Names != NamesByPrefix || len(values) != 1 || strings.ContainsAny(values[0], "*?=") {
		return nil
	}
	for _, word := range nameWords(foldName(values[0])) {
		need = append(need, studyindex.Clause{
			studyindex.Begins(studyindex.Name, studyindex.Fold(word)), studyindex.Between(studyindex.Odd, "", ""),
		})
	}
	return need
}

// soundClauses returns a clause for each word of a name that may also match by its sound.
func soundClauses(q *Query) (need []studyindex.Clause) {
	values := q.unique(dicom.PatientName)
	if len(values) != 1 {
		return nil
	}
	group, _, _ := strings.Cut(values[0], "=")
	for _, w := range fuzzyWords(foldName(group), q.Extended.Names) {
		if w.sound != "" {
			need = append(need, studyindex.Clause{
				nameSounds.Like(w.sound), studyindex.Begins(studyindex.Name, studyindex.Fold(w.word)),
				studyindex.Between(studyindex.Odd, "", ""),
			})
		}
	}
	return need
}
