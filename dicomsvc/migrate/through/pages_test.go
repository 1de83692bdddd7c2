package through_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/raft/catalog"
)

// roe describes study n of a patient. Each study has its own day.
func roe(n int, patient string) *dicom.Dataset {
	return dicom.ItemWith(dicom.StudyInstanceUID, fmt.Sprint("4.", 1000+n), dicom.PatientID, patient,
		dicom.StudyDate, time.Date(1995, 1, 1+n, 0, 0, 0, 0, time.UTC).Format("20060102"),
		dicom.PatientName, "Roe^Jo", dicom.PatientBirthDate, "19600101", dicom.ModalitiesInStudy, "XA")
}

func (m migrating) enter(d *dicom.Dataset, state ledger.State) {
	uid := d.String(dicom.StudyInstanceUID)
	s, _, err := m.ledger.Study(m.Context(), "OLD", uid)
	m.must(err)
	s.Source, s.UID, s.State, s.Instances = "OLD", uid, state, 1
	m.must(s.Describe(d))
	_, err = m.ledger.PutStudies(m.Context(), s)
	m.must(err)
}

func (m migrating) copyStudy(d *dicom.Dataset) {
	d.SetStrings(dicom.Modality, "XA")
	d.SetStrings(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.7")
	d.SetStrings(dicom.SeriesInstanceUID, d.String(dicom.StudyInstanceUID)+".1")
	d.SetStrings(dicom.SOPInstanceUID, d.String(dicom.StudyInstanceUID)+".1.1")
	body, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	m.must(err)
	_, err = m.at.Node().Archive().Put(m.Context(),
		ingest.PutRequest{TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(body)})
	m.must(err)
	time.Sleep(time.Second)
	m.enter(d, ledger.Copied)
}

func TestPagesMissNothingThatIsCopiedBetweenThem(t *testing.T) {
	for _, search := range []string{
		"ImagingStudy?modality=XA", "ImagingStudy?modality=XA&_lastUpdated=gt1999", "ImagingStudy?patient.identifier=R",
		"ImagingStudy?patient.birthdate=1960-01-01", "Patient?family=roe", "Patient?birthdate=1960-01-01",
		"Patient?family=roe&_sort=birthdate",
	} {
		whileMigrating(t, func(m migrating) {
			study := func(n int) *dicom.Dataset {
				if strings.HasSuffix(search, "=R") {
					return roe(n, "R")
				}
				return roe(n, fmt.Sprint("R", 10+n))
			}
			for n := range 16 {
				if m.enter(study(n), ledger.Waiting); n >= 5 && n < 10 {
					m.copyStudy(study(n))
				}
			}
			next := []int{15, 0, 1, 14}
			got, _ := m.sync(search, func(string) {
				if len(next) > 0 {
					m.copyStudy(study(next[0]))
					next = next[1:]
				}
			})
			if len(got) > 16+4 || len(slices.Compact(got)) != 16 {
				t.Errorf("%s: got %v, want 16", search, got)
			}
		})
	}
}

func TestAStudyThatArrivesBetweenPagesComesOnce(t *testing.T) {
	whileMigrating(t, func(m migrating) {
		for n := range 4 {
			m.copyStudy(roe(n, "R"))
		}
		m.enter(dicom.ItemWith(dicom.StudyInstanceUID, "3.1", dicom.ModalitiesInStudy, "CT"), ledger.Waiting)
		got, _ := m.sync("ImagingStudy?modality=XA&_lastUpdated=gt1999", func(uid string) {
			if uid == "4.1002" {
				m.copyStudy(roe(4, "R"))
			}
		})
		if len(got) != 5 {
			t.Errorf("got %v, want 5 studies", got)
		}
	})
}

func TestPagesOfUncopiedPatientsDoNotGrow(t *testing.T) {
	whileMigrating(t, func(m migrating) {
		time.Sleep(3 * time.Second)
		poll := "Patient?_lastUpdated=ge" + time.Now().UTC().Format(time.RFC3339)
		few := map[string][2]int64{}
		for _, patients := range []int{45, 120} {
			for n := range 2 * patients { // the two studies of a patient are on different pages
				m.enter(roe(n, fmt.Sprint("R", n/10*5+n%5)), ledger.Waiting)
			}
			time.Sleep(3 * time.Second)
			for _, search := range []string{"Patient?family=roe", "Patient?birthdate=1960-01-01", poll} {
				var first int64
				before := catalog.RowsRead(m.at.Node().Catalog())
				got, last := m.sync(search, func(string) {
					if first == 0 && search != poll { // a poll counts all of these
						first = catalog.RowsRead(m.at.Node().Catalog()) - before
					}
				})
				if len(got) != patients || len(slices.Compact(got)) != patients {
					t.Errorf("%s: got %v, want %d patients", search, got, patients)
				}
				if was, ok := few[search]; ok && (first > was[0]+400 || last > was[1]+400) {
					t.Errorf("%s: the first and last page read %d and %d rows, up from %v", search, first, last, was)
				}
				few[search] = [2]int64{first, last}
			}
		}
		m.must(m.at.Node().Catalog().Load(func(catalog.RowFunc) error { return nil })) // drops the index
		for _, search := range []string{"Patient?family=roe", poll} {
			if got, _ := m.sync(search, nil); len(got) != 120 || len(slices.Compact(got)) != 120 {
				t.Errorf("%s without the index: got %v", search, got)
			}
		}
	})
}

func TestLaterPagesReadNoUndatedStudiesOfOthers(t *testing.T) {
	whileMigrating(t, func(m migrating) {
		for n, date := range []string{"19950101", "19950102", "19950103", "19950104", "", "", "1999"} {
			d := roe(n, fmt.Sprint("R", n))
			d.SetStrings(dicom.StudyDate, date)
			m.enter(d, ledger.Waiting)
		}
		var few int64
		for _, others := range []int{20, 120} {
			for i := range others {
				m.listDated(fmt.Sprint("9.", i), "")
			}
			time.Sleep(3 * time.Second)
			got, rows := m.sync("Patient?family=roe", nil)
			if len(got) != 7 || len(slices.Compact(got)) != 7 || few > 0 && rows > few+50 {
				t.Errorf("with %d others: got %v from %d rows, up from %d", others, got, rows, few)
			}
			few = rows
		}
	})
}

func TestASearchForADayReadsNoOtherDay(t *testing.T) {
	whileMigrating(t, func(m migrating) {
		for i := range 100 {
			m.listDated(fmt.Sprint("3.", i), []string{"19950101", "19950103"}[i%2])
		}
		m.listDated("3.100", "19950102")
		time.Sleep(3 * time.Second)
		if got, rows := m.sync("ImagingStudy?started=1995-01-02&modality=XA", nil); len(got) != 1 || rows > 150 {
			t.Errorf("got %v from %d rows", got, rows)
		}
	})
}

func TestPagesMissNoCopyWhileTheRingsTimeStandsStill(t *testing.T) {
	whileMigrating(t, func(m migrating) {
		m.at.Clock.Set(time.Minute)
		time.Sleep(time.Second)
		for n := range 7 {
			m.enter(roe(n, "R"), ledger.Waiting)
		}
		m.at.Clock.Set(0)
		got, _ := m.sync("ImagingStudy?modality=XA", func(uid string) {
			if uid == "4.1004" {
				m.copyStudy(roe(0, "R"))
			}
		})
		if len(got) != 7 || len(slices.Compact(got)) != 7 {
			t.Errorf("got %v, want 7 studies", got)
		}
	})
}

func TestPagesHaveEachPatientOnceWhileTheRingsTimeStandsStill(t *testing.T) {
	whileMigrating(t, func(m migrating) {
		time.Sleep(time.Second)
		m.at.Clock.Set(time.Minute)
		for n := range 10 {
			m.enter(roe(1+n, fmt.Sprint("R", n%5)), ledger.Waiting)
		}
		m.enter(roe(0, "S"), ledger.Waiting)
		m.at.Clock.Set(0)
		// The new study of S lies behind the cursor, and so must not stand for its patient.
		got, _ := m.sync("Patient?family=roe", func(string) { m.enter(roe(20, "S"), ledger.Waiting) })
		if want := []string{"R0", "R1", "R2", "R3", "R4", "S"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
