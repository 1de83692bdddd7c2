package browse

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// A Study is one line of the list. Dates, times and names are in DICOM's forms.
type Study struct {
	UID         string `json:"study"`
	PatientID   string `json:"patient_id"`
	Issuer      string `json:"issuer"`
	PatientName string `json:"patient_name"`
	BirthDate   string `json:"birth_date"`
	Sex         string `json:"sex"`
	Date        string `json:"date"`
	Time        string `json:"time"`
	Accession   string `json:"accession"`
	Description string `json:"description"`
	Institution string `json:"institution"`
	// Modalities are in upper case and joined by "/".
	Modalities string `json:"modalities"`
	Series     int    `json:"series"`
	Instances  int    `json:"instances"`
	// Received is when the latest instance arrived.
	Received time.Time `json:"received"`
}

// describe returns the line of a study.
func describe(s *catalog.Study) (Study, error) {
	patient, err := attributes(s.PatientAttributes)
	if err != nil {
		return Study{}, err
	}
	study, err := attributes(s.StudyAttributes)
	if err != nil {
		return Study{}, err
	}
	return Study{
		UID: s.StudyInstanceUID, PatientID: s.PatientKey.ID, Issuer: s.PatientKey.Issuer,
		PatientName: patient.String(dicom.PatientName), BirthDate: digits(patient.String(dicom.PatientBirthDate)),
		Sex:  patient.String(dicom.PatientSex),
		Date: digits(study.String(dicom.StudyDate)), Time: strings.ReplaceAll(study.String(dicom.StudyTime), ":", ""),
		Accession: study.String(dicom.AccessionNumber), Description: study.String(dicom.StudyDescription),
		Institution: study.String(dicom.InstitutionName), Modalities: strings.ToUpper(strings.Join(s.Modalities, "/")),
		Series: s.Series, Instances: s.Instances, Received: s.Last.UTC(),
	}, nil
}

// attributes decodes an attribute set of the catalog, which is always in UTF-8.
func attributes(set []byte) (*dicom.Dataset, error) {
	d, err := dicom.Decode(set, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return nil, fmt.Errorf("read the attributes of a study: %w", err)
	}
	d.Set(dicom.Element{Tag: dicom.SpecificCharacterSet, VR: dicom.CS, Value: []byte("ISO_IR 192")})
	return d, nil
}

// digits turns old forms of a date, such as 1997.03.09, into DICOM's.
func digits(date string) string {
	return strings.Map(func(r rune) rune {
		if r < '0' || r > '9' {
			return -1
		}
		return r
	}, date)
}

// A row holds what is needed to match and sort one study. It is never changed.
type row struct {
	uid, issuer       string
	id, accession     string // folded
	name, description string // as searchable returns them
	modalities        string // folded, with a space before and after each
	date, time, birth string
	instances         int
	received          int64
}

func newRow(s *Study) *row {
	r := &row{
		uid: s.UID, issuer: s.Issuer, id: fold(s.PatientID), accession: fold(s.Accession),
		name: searchable(s.PatientName), description: searchable(s.Description),
		modalities: " " + strings.ReplaceAll(strings.ToLower(s.Modalities), "/", " ") + " ",
		date:       s.Date, time: s.Time, birth: s.BirthDate, instances: s.Instances, received: s.Received.UnixNano(),
	}
	// One allocation holds all texts, so that a scan of the rows misses the CPU's cache less often.
	fields := []*string{&r.name, &r.description, &r.id, &r.accession, &r.modalities, &r.date, &r.time, &r.birth, &r.issuer, &r.uid}
	texts := make([]string, len(fields))
	for i, field := range fields {
		texts[i] = *field
	}
	all := strings.Join(texts, "")
	for _, field := range fields {
		*field, all = all[:len(*field)], all[len(*field):]
	}
	return r
}

// sameRow reports whether two rows are equal. Either may be nil.
func sameRow(a, b *row) bool { return a == b || a != nil && b != nil && *a == *b }

// orders holds the ascending order for each value of Request.Sort. No two studies are equal in any.
var orders = map[string]func(a, b *row) int{
	"date":        byDate,
	"patient":     byPatient,
	"id":          byID,
	"accession":   newestWithin(func(a, b *row) int { return strings.Compare(a.accession, b.accession) }),
	"description": newestWithin(func(a, b *row) int { return strings.Compare(a.description, b.description) }),
	"modality":    newestWithin(func(a, b *row) int { return strings.Compare(a.modalities, b.modalities) }),
	"instances":   newestWithin(func(a, b *row) int { return cmp.Compare(a.instances, b.instances) }),
	"received":    newestWithin(func(a, b *row) int { return cmp.Compare(a.received, b.received) }),
}

func byDate(a, b *row) int {
	if a.date != b.date {
		return strings.Compare(a.date, b.date)
	}
	return cmp.Or(strings.Compare(a.time, b.time), strings.Compare(a.uid, b.uid))
}

// byPatient keeps the studies of each patient together, even among namesakes.
func byPatient(a, b *row) int {
	if order := strings.Compare(a.name, b.name); order != 0 {
		return order
	}
	return byID(a, b)
}

var byID = newestWithin(func(a, b *row) int {
	if order := strings.Compare(a.id, b.id); order != 0 {
		return order
	}
	return strings.Compare(a.issuer, b.issuer)
})

// newestWithin breaks the ties of an order by date, newest first.
func newestWithin(first func(a, b *row) int) func(a, b *row) int {
	return func(a, b *row) int {
		if order := first(a, b); order != 0 {
			return order
		}
		return byDate(b, a)
	}
}
