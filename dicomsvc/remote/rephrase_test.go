package remote

import (
	"context"
	"fmt"
	"io"
	"iter"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
)

// A pickyArchive fails some queries as a whole.
type pickyArchive struct {
	mockArchive
	fails func(keys *dicom.Dataset) bool
}

func (p *pickyArchive) Find(ctx context.Context, keys *dicom.Dataset) iter.Seq2[*dicom.Dataset, error] {
	if p.fails(keys) {
		return failingArchive{}.Find(ctx, keys)
	}
	return p.mockArchive.Find(ctx, keys)
}

func TestOpenRangesAreClosedForAnArchiveThatRefusesThem(t *testing.T) {
	p := &pickyArchive{mockArchive{limit: 5, status: dimse.StatusCancel}, func(keys *dicom.Dataset) bool {
		date, clock := studyDate.of(keys), keys.String(dicom.StudyTime)
		return strings.Trim(date, "-") != date || strings.Trim(clock, "-") != clock
	}}
	for i := range 24 {
		date := []string{"18400101", "20240131", "22000101"}[i%3]
		p.records = append(p.records, study(i, date, fmt.Sprintf("%02d3000", i), "P", "A"))
	}
	for dates, want := range map[string]int{"": 24, "20240101-": 16, "-20000101": 8} {
		n := 0
		report, err := Studies(t.Context(), p, keysOf(dicom.StudyDate, dates), func(*dicom.Dataset) error { n++; return nil })
		if n != want || len(report.Gaps) > 0 || err != nil {
			t.Errorf("%q: %d of %d studies, %+v, %v", dates, n, want, report, err)
		}
	}
}

// Orthanc reads the issuer from a file of each study.
func TestALostFileCostsOnlyItsOwnOptionalKeys(t *testing.T) {
	p := new(pickyArchive)
	p.fails = func(keys *dicom.Dataset) bool {
		for match := range p.mockArchive.Find(t.Context(), keys) {
			if studyUID.of(match) == "1.2.3.2" && keys.Get(dicom.IssuerOfPatientID) != nil {
				return true
			}
		}
		return false
	}
	for i := range 7 {
		p.records = append(p.records, study(i, "20240131", "0800", "P", "A"))
		p.records[i][dicom.IssuerOfPatientID] = "N"
	}
	var got string
	report, err := Studies(t.Context(), p, keysOf(dicom.IssuerOfPatientID, ""), func(d *dicom.Dataset) error {
		got += patientID.of(d) + d.String(dicom.IssuerOfPatientID) + " "
		return nil
	})
	if got != "PN PN P PN PN PN PN " || len(report.Gaps) > 0 || err != nil {
		t.Errorf("listed %q, %+v, %v", got, report, err)
	}
}

type finderFunc func(context.Context, *dicom.Dataset) iter.Seq2[*dicom.Dataset, error]

func (f finderFunc) Find(ctx context.Context, keys *dicom.Dataset) iter.Seq2[*dicom.Dataset, error] {
	return f(ctx, keys)
}

// A study without its issuer would be listed under another patient.
func TestASalvagedStudyKeepsItsIssuer(t *testing.T) {
	p := &pickyArchive{fails: func(keys *dicom.Dataset) bool { return keys.Get(dicom.InstitutionName) != nil }}
	p.records = append(p.records, study(0, "20240131", "0800", "P", "A"))
	p.records[0][dicom.IssuerOfPatientID] = "N"
	for _, goesDown := range []bool{false, true} {
		archive := finderFunc(func(ctx context.Context, keys *dicom.Dataset) iter.Seq2[*dicom.Dataset, error] {
			if goesDown && studyUID.of(keys) != "" {
				return func(yield func(*dicom.Dataset, error) bool) { yield(nil, io.ErrUnexpectedEOF) }
			}
			return p.Find(ctx, keys)
		})
		got, keys := "", keysOf(dicom.IssuerOfPatientID, "", dicom.InstitutionName)
		_, err := Studies(t.Context(), archive, keys, func(d *dicom.Dataset) error {
			got += patientID.of(d) + d.String(dicom.IssuerOfPatientID)
			return nil
		})
		if want := map[bool]string{false: "PN"}[goesDown]; got != want || (err != nil) != goesDown {
			t.Errorf("goes down %t: listed %q, %v", goesDown, got, err)
		}
	}
}
