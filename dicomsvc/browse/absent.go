package browse

import (
	"context"
	"strconv"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// withAbsent returns the rows of the studies that a migration has not copied yet. While there are
// few of them, all are candidates. Otherwise the queries select them, and partial tells whether
// matches may be missing.
func (s *search) withAbsent(ctx context.Context, queries []catalog.Query, tryAll bool) (_ []*row, partial bool, err error) {
	var matches []*catalog.Match
	cut := true
	if tryAll {
		if matches, cut, err = s.query.Absent(ctx, s.who, catalog.Query{Level: catalog.LevelStudy}, s.absentMax); err != nil {
			return nil, false, err
		}
		// The queries find only the beginning of an ID or an accession number.
		partial = cut && len(s.filter.text)+len(s.filter.id)+len(s.filter.accession) > 0
	}
	if cut {
		matches = nil
		for _, q := range queries {
			q.Level = catalog.LevelStudy
			found, cut, err := s.query.Absent(ctx, s.who, q, s.absentMax)
			if err != nil {
				return nil, false, err
			}
			matches, partial = append(matches, found...), partial || cut
		}
	}
	s.absent = map[string]*Study{}
	var added []*row
	for _, m := range matches {
		if s.absent[m.StudyInstanceUID] != nil || s.PatientID != "" && m.PatientKey.ID != s.PatientID {
			continue
		}
		line := describeAbsent(m)
		s.absent[line.UID] = line
		added = append(added, newRow(line))
	}
	return added, partial, nil
}

func describeAbsent(m *catalog.Match) *Study {
	d := m.Attributes
	count := func(tag dicom.Tag) int {
		n, _ := strconv.Atoi(d.String(tag)) // the catalog wrote it
		return n
	}
	return &Study{
		UID: m.StudyInstanceUID, PatientID: m.PatientKey.ID, Issuer: m.PatientKey.Issuer,
		PatientName: d.String(dicom.PatientName), BirthDate: digits(d.String(dicom.PatientBirthDate)), Sex: d.String(dicom.PatientSex),
		Date: digits(d.String(dicom.StudyDate)), Time: strings.ReplaceAll(d.String(dicom.StudyTime), ":", ""),
		Accession: d.String(dicom.AccessionNumber), Description: d.String(dicom.StudyDescription),
		Institution: d.String(dicom.InstitutionName), Modalities: strings.ToUpper(strings.Join(d.Strings(dicom.ModalitiesInStudy), "/")),
		Referrer: d.String(dicom.ReferringPhysicianName),
		Series:   count(dicom.NumberOfStudyRelatedSeries), Instances: count(dicom.NumberOfStudyRelatedInstances), Awaited: true,
	}
}
