package catalog

import (
	"reflect"
	"slices"
	"testing"

	"osteon/dicomsvc/dicom"
)

// A mixUp is a study whose first image has the values of a wrong worklist entry.
type mixUp struct {
	*ward
	wrong, right AddItem
	read         int // headers
}

func newMixUp(t *testing.T, edition string, rightSeries int) *mixUp {
	m := &mixUp{ward: newWard(t, edition), wrong: ct(1, 1, 1).item(t), right: ct(1, rightSeries, 2).item(t)}
	m.wrong.PatientAttributes = set(t, dicom.PatientName, "Nord^Nina^Wrong", dicom.PatientID, "P1", dicom.PatientBirthDate, "19400302")
	m.right.PatientAttributes = set(t, dicom.PatientName, "Nord^Nina", dicom.PatientID, "P1", dicom.PatientBirthDate, "19400302")
	m.wrong.StudyAttributes = set(t, dicom.StudyDate, "20260101", dicom.AccessionNumber, "WRONG1", dicom.StudyDescription, "KNEE LEFT", dicom.StudyID, "7")
	m.right.StudyAttributes = set(t, dicom.StudyDate, "2026-02-02", dicom.AccessionNumber, "RIGHT1", dicom.StudyDescription, "HIP RIGHT")
	m.wrong.SeriesAttributes = set(t, dicom.Modality, "CR", dicom.SeriesDescription, "knee")
	m.right.SeriesAttributes = set(t, dicom.Modality, "DX", dicom.SeriesDescription, "hip")
	return m
}

var (
	wrongKeys = []Key{
		key(dicom.AccessionNumber, "WRONG1"), key(dicom.StudyDescription, "KNEE LEFT"), key(dicom.StudyDate, "20260101"),
		key(dicom.StudyID, "7"), key(dicom.PatientName, "Nord^Nina^W*"), key(dicom.ModalitiesInStudy, "CR"),
	}
	rightKeys = []Key{
		key(dicom.AccessionNumber, "RIGHT1"), key(dicom.StudyDescription, "HIP RIGHT"), key(dicom.StudyDate, "20260202"),
		key(dicom.ModalitiesInStudy, "DX"), key(dicom.SeriesDescription, "hip"),
	}
)

// judged applies a person's commands, with the verdicts on people that a proposer adds.
func (m *mixUp) judged(commands ...Command) {
	m.Helper()
	verdicts, err := m.c.judge(commands)
	succeeds(m, err)
	m.second++
	mustOK(m, applyBy(m, m.c, at(m.second), Principal{Kind: PrincipalPerson}, append([]Command{verdicts}, commands...)...))
}

func (m *mixUp) add(items ...AddItem) { m.judged(Add{Items: items}) }

func (m *mixUp) first() Removal {
	return Removal{Study: m.wrong.StudyInstanceUID, Instances: []string{m.wrong.SOPInstanceUID}}
}

func (m *mixUp) commands() []Command {
	m.Helper()
	list, err := Redescribe(ctxb, m.c.Reader, m.wrong.StudyInstanceUID, func(l Located) (CompleteStudy, error) {
		if m.read++; l.Instance.Version == m.wrong.Version {
			return completionOf(m.wrong), nil
		}
		return completionOf(m.right), nil
	})
	succeeds(m, err)
	return list
}

// update does the work of a node for a marked study.
func (m *mixUp) update() {
	m.Helper()
	if !slices.Contains(all(m, OutdatedStudies(ctxb, m.c.Reader)), m.wrong.StudyInstanceUID) {
		m.Fatal("the study has no mark")
	}
	m.do(m.commands()...)
	if is, err := IsOutdated(ctxb, m.c.Reader, m.wrong.StudyInstanceUID); is || err != nil {
		m.Fatalf("the mark stays: %v", err)
	}
}

func (m *mixUp) wantKeys(found, gone []Key) {
	m.Helper()
	for i, k := range slices.Concat(found, gone) {
		got, _ := find(m, m.c.Reader, Query{Level: LevelStudy, Keys: []Key{k}})
		if want := i < len(found); slices.Contains(got, m.wrong.StudyInstanceUID) != want {
			m.Errorf("%s %q finds the study: %t", k.Tag.Keyword(), k.Values, !want)
		}
	}
}

func TestValuesComeFromTheShownObjects(t *testing.T) {
	for _, isSealed := range []bool{false, true} {
		for _, how := range []string{"reject", "delete", "move"} {
			m := newMixUp(t, "8", map[bool]int{false: 1, true: 2}[how == "move"])
			m.add(m.wrong, m.right)
			if isSealed {
				begin, seal := sealOf(1, []AddItem{m.wrong, m.right})
				m.do(begin, seal)
			}
			m.wantKeys(wrongKeys, rightKeys[:3])
			var undo Command
			switch how {
			case "reject":
				m.do(Reject{Removal: m.first(), Reason: ReasonOf("113038")})
				undo = Restore{Removal: m.first()}
			case "delete":
				m.do(Delete{Removal: m.first(), Shown: true})
			case "move":
				move := decision(1, Correction{Kind: MoveSeries, Study: m.wrong.StudyInstanceUID, Series: m.wrong.SeriesInstanceUID, ToUID: "1.9", To: PatientKey{ID: "P9"}})
				m.do(move)
				undo = UndoCorrection{ID: move.ID}
			}
			before, err := m.c.LastChange(ctxb)
			m.update()
			m.wantKeys(rightKeys, wrongKeys)
			if changes, _, failed := m.c.Changes(ctxb, before, 9); len(changes) == 0 || changes[0].Kind != ChangeCorrected || firstError(err, failed) != nil {
				t.Errorf("%s: the feed has %+v, %v", how, changes, failed)
			}
			if undo != nil {
				m.judged(undo)
				m.update()
				m.wantKeys(wrongKeys, rightKeys[:3])
			}
		}
	}
}

func TestAnObjectAfterARejectedOneGivesTheValues(t *testing.T) {
	m := newMixUp(t, "8", 1)
	m.add(m.wrong)
	other := ct(8, 1, 1).item(t) // the patient's row keeps the description of her first study
	other.PatientAttributes = m.right.PatientAttributes
	m.add(other)
	m.do(Reject{Removal: m.first(), Reason: ReasonOf("113038")})
	if marked := all(t, OutdatedStudies(ctxb, m.c.Reader)); len(marked) > 0 {
		t.Errorf("a study that shows nothing is marked: %v", marked)
	}
	m.add(m.right)
	m.update()
	m.wantKeys(rightKeys, wrongKeys)
	if got, _ := find(t, m.c.Reader, Query{Level: LevelPatient, Keys: []Key{key(dicom.PatientID, "P1"), key(dicom.PatientName, "*Wrong")}}); len(got) > 0 {
		t.Error("the patient still has the rejected name")
	}
}

func TestNewValuesKeepCorrectionsAndLoseARace(t *testing.T) {
	m := newMixUp(t, "8", 1)
	m.add(m.wrong, m.right)
	fix := decision(1, Correction{Kind: CorrectStudy, Study: m.wrong.StudyInstanceUID, Attributes: set(t, dicom.AccessionNumber, "FIXED")})
	m.do(fix, Reject{Removal: m.first(), Reason: ReasonOf("113038")})
	late := m.commands()
	m.judged(Restore{Removal: m.first()})
	for _, r := range apply(t, m.c, at(99), late...) {
		if r.Code != CodeRaced {
			t.Errorf("values that were read before a restore: %v", r.Err())
		}
	}
	m.do(Reject{Removal: m.first(), Reason: ReasonOf("113038")})
	m.update()
	m.wantKeys(append([]Key{key(dicom.AccessionNumber, "FIXED")}, rightKeys[1:]...), wrongKeys)
	m.do(UndoCorrection{ID: fix.ID})
	m.wantKeys(rightKeys, wrongKeys)
}

func TestAPatientIDGoesWithItsObject(t *testing.T) {
	m := newMixUp(t, "8", 1)
	m.right.PatientKey, m.right.PatientAttributes = PatientKey{}, set(t, dicom.PatientName, "")
	m.add(m.wrong, m.right)
	m.do(Reject{Removal: m.first(), Reason: ReasonOf("113038")})
	m.update()
	m.wantKeys(rightKeys, []Key{key(dicom.PatientID, "P1")})
	m.judged(Restore{Removal: m.first()})
	m.update()
	m.wantKeys([]Key{key(dicom.PatientID, "P1")}, nil)
}

func TestAShownReportKeepsThePatientID(t *testing.T) {
	m := newMixUp(t, "8", 2)
	m.wrong.SeriesAttributes = set(t, dicom.Modality, "SR")
	m.right.PatientKey, m.right.PatientAttributes = PatientKey{}, set(t, dicom.PatientName, "Nord^N", dicom.PatientBirthDate, "19400302")
	m.add(m.wrong, m.right)
	m.do(Reject{Removal: m.first(), Reason: ReasonOf("113038")})
	m.judged(Restore{Removal: m.first()})
	m.update()
	m.wantKeys([]Key{key(dicom.PatientID, "P1")}, nil)
}

func TestAnUpgradeKeepsTheNamesOfARemovedDevice(t *testing.T) {
	m := newMixUp(t, "7", 1)
	named := func(name string) []byte {
		return set(t, dicom.SpecificCharacterSet, "ISO_IR 192", dicom.PatientName, name, dicom.PatientID, "P1")
	}
	m.wrong.PatientAttributes = named("Иванов^Олег")
	m.add(m.wrong)
	m.do(editionAt("8"))
	m.wrong.PatientAttributes = named("¸ÒÐÝÞÒ^¾ÛÕÓ") // the same bytes without the device's character set
	if got := m.commands(); got != nil {
		t.Errorf("a sound study changes: %+v", got)
	}
}

func TestAnUpgradeMendsOlderStudies(t *testing.T) {
	m := newMixUp(t, "7", 1)
	m.add(m.wrong, m.right)
	if m.commands() != nil || m.read != 1 {
		t.Errorf("a sound study changes, or needs %d headers", m.read)
	}
	m.do(Reject{Removal: m.first(), Reason: ReasonOf("113038")})
	if marked := all(t, OutdatedStudies(ctxb, m.c.Reader)); len(marked) > 0 { // older nodes apply the same log
		t.Errorf("edition 7 marks %v", marked)
	}
	m.do(editionAt("8"))
	if review, err := m.c.Review(ctxb, "", 9); err != nil || !review.Walking || !review.IsComplete || len(review.Next) != 1 {
		t.Fatalf("the review is %+v, %v", review, err)
	}
	m.do(m.commands()...)
	m.wantKeys(rightKeys, wrongKeys)
}

func newValues(t testing.TB) redescribe {
	return redescribe{"1.2.3", "1.2.3.4", stamp{1, 2}, original{
		patient: PatientKey{ID: "1", Issuer: "N"}, patientSet: set(t, dicom.PatientName, "A"), set: set(t, dicom.Modality, "CT"), names: []string{"a"}, modality: "CT",
	}}
}

func TestGoldenCommandForNewValues(t *testing.T) {
	c := newValues(t)
	entry, err := Encode(Batch{Time: at(3), Commands: []Command{c}})
	succeeds(t, err)
	if got, err := decodeBatch(golden(t, "batch-redescribe-1.golden", entry)); err != nil || !reflect.DeepEqual(got.Commands[0], c) || editionOf(c) != 8 {
		t.Errorf("got %+v, %v", got, err)
	}
}

func FuzzNewValues(f *testing.F) {
	f.Add(newValues(f).append(nil, nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		d := &decoder{b: b}
		c, err := decodeRedescribe(d)
		if err != nil || d.bad {
			return
		}
		if again, err := decodeRedescribe(&decoder{b: c.append(nil, nil)}); err != nil || !reflect.DeepEqual(again, c) {
			t.Errorf("%+v becomes %+v, %v", c, again, err)
		}
	})
}
