package display

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/browse"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// A Finder finds the studies that a Link names. All fields but Issuer are required.
type Finder struct {
	Query *query.Service
	// Linked returns a patient's identities with merges applied, the surviving one first.
	Linked func(context.Context, catalog.PatientKey) ([]catalog.PatientKey, error)
	// Issuer is the issuer of patient IDs that name none.
	Issuer string
	// Zone returns the time zone of the studies' dates and times, or nil for the machine's zone.
	Zone func() *time.Location
}

// Found is the answer to a Link.
type Found struct {
	// Studies are sorted by date, newest first.
	Studies []browse.Study `json:"studies"`
	// Ambiguous is set if the link does not tell which patient it means. The user must then choose,
	// even if there is only one study.
	Ambiguous bool `json:"ambiguous"`
	// Missing counts the study UIDs or accession numbers of the link that matched nothing.
	Missing int `json:"missing"`
	// Doubted counts the studies that a link to a patient leaves out, because they may be another person's.
	Doubted int `json:"doubted,omitempty"`
	// Stale is set if the node may have missed the ring's latest studies and corrections.
	Stale bool `json:"stale,omitempty"`
}

// Verdict says what the answer leaves out, and what its studies are known to lack.
func (f Found) Verdict() verdict.Verdict {
	v := verdict.Verdict{LeftOut: f.Doubted}
	for _, s := range f.Studies {
		v.Missing, v.Resent = v.Missing+s.Missing, v.Resent || s.Resent
	}
	return v
}

// Find returns the studies of a link that lie within the limits of p. Errors: status.ErrMalformed,
// ErrDenied and ErrLimit.
func (f *Finder) Find(ctx context.Context, p catalog.Principal, link Link) (found Found, err error) {
	r, err := parse(link.Query, cmp.Or(f.Zone(), time.Local))
	switch {
	case err != nil:
		return Found{}, err
	case len(r.uids) > 0:
		found, err = f.named(ctx, p, dicom.StudyInstanceUID, r.uids)
	case len(r.accessions) > 0:
		found, err = f.named(ctx, p, dicom.AccessionNumber, r.accessions)
	default:
		found, err = f.ofPatient(ctx, p, r.patient)
	}
	if err != nil {
		return Found{}, err
	}
	studies := slices.DeleteFunc(append([]browse.Study{}, found.Studies...), func(s browse.Study) bool { return !r.wants(s) })
	slices.SortFunc(studies, func(a, b browse.Study) int {
		return cmp.Or(cmp.Compare(b.Date+b.Time, a.Date+a.Time), cmp.Compare(a.UID, b.UID))
	})
	found.Studies = slices.CompactFunc(studies, func(a, b browse.Study) bool { return a.UID == b.UID })
	if err := browse.Mark(ctx, f.Query.Cautions(p, access.Query), found.Studies); err != nil {
		return Found{}, err
	}
	if all := len(found.Studies); len(r.uids)+len(r.accessions) == 0 {
		found.Studies = slices.DeleteFunc(found.Studies, func(s browse.Study) bool { return s.Doubted })
		found.Doubted = all - len(found.Studies)
	}
	if r.mostRecent > 0 && !found.Ambiguous {
		found.Studies = found.Studies[:min(len(found.Studies), r.mostRecent)]
	}
	return found, nil
}

// wants reports whether a study passes the filters of r.
func (r request) wants(s browse.Study) bool {
	const layout = "20060102150405"
	at := s.Date + (s.Time + "000000")[:6]
	switch {
	case s.Date == "" && !(r.from.IsZero() && r.to.IsZero()),
		!r.from.IsZero() && at < r.from.Format(layout),
		!r.to.IsZero() && at > r.to.Format(layout):
		return false
	}
	has := strings.Split(s.Modalities, "/")
	return len(r.modalities) == 0 || slices.ContainsFunc(r.modalities, func(m string) bool { return slices.Contains(has, m) })
}

// named finds studies by UID or accession number. Two hospitals can use the same accession number,
// so the result is ambiguous unless it is about one person.
func (f *Finder) named(ctx context.Context, p catalog.Principal, tag dicom.Tag, values []string) (found Found, err error) {
	for _, value := range values {
		matches, err := f.search(ctx, p, key(tag, value))
		if err != nil {
			return Found{}, err
		}
		if len(matches) == 0 {
			found.Missing++
		}
		for _, m := range matches {
			found.Studies = append(found.Studies, line(m))
		}
	}
	if len(found.Studies) < 2 {
		return found, nil
	}
	person, err := f.Linked(ctx, patientOf(found.Studies[0]))
	found.Ambiguous = slices.ContainsFunc(found.Studies, func(s browse.Study) bool {
		return s.PatientID == "" || !slices.Contains(person, patientOf(s))
	})
	return found, err
}

// ofPatient finds the studies of the person with an identifier.
func (f *Finder) ofPatient(ctx context.Context, p catalog.Principal, id hl7.Identifier) (found Found, err error) {
	// The ring knows an authority by its name or by its OID.
	issuers := slices.DeleteFunc([]string{id.Namespace, id.UniversalID}, func(s string) bool { return s == "" })
	bare := len(issuers) == 0
	if bare {
		issuers = []string{f.Issuer}
	}
	for _, issuer := range issuers {
		found.Studies, err = f.ofPerson(ctx, p, catalog.PatientKey{Issuer: issuer, ID: id.ID})
		if err != nil || len(found.Studies) > 0 {
			break
		}
	}
	if err != nil || !bare || f.Issuer != "" {
		return found, err
	}
	// Neither the link nor the ring names an issuer, so the ID could be that of any hospital.
	matches, err := f.search(ctx, p, key(dicom.PatientID, id.ID))
	for _, m := range matches {
		if !slices.ContainsFunc(found.Studies, func(s browse.Study) bool { return s.UID == m.StudyInstanceUID }) {
			found.Studies, found.Ambiguous = append(found.Studies, line(m)), true
		}
	}
	return found, err
}

// ofPerson finds the studies of a patient and of the linked identities.
func (f *Finder) ofPerson(ctx context.Context, p catalog.Principal, patient catalog.PatientKey) (studies []browse.Study, err error) {
	person, err := f.Linked(ctx, patient)
	if err != nil {
		return nil, err
	}
	for i, identity := range person {
		matches, err := f.search(ctx, p, key(dicom.PatientID, identity.ID), key(dicom.IssuerOfPatientID, identity.Issuer))
		if err != nil {
			return nil, err
		}
		for _, m := range matches {
			if m.PatientKey == identity { // an empty issuer matches every issuer
				studies = append(studies, line(m))
			}
		}
		if i == 0 && len(studies) == 0 && !f.Query.Reach(p, access.Query).All() {
			break // a limited caller must not learn the links of a patient whom it cannot see
		}
	}
	return studies, nil
}

// search sets the verdict aside. For a list of studies it says only that the node is stale, which
// the admin API knows.
func (f *Finder) search(ctx context.Context, p catalog.Principal, keys ...catalog.Key) (matches []*catalog.Match, err error) {
	for m, err := range verdict.Aside(f.Query.Search(ctx, p, &catalog.Query{Level: catalog.LevelStudy, Keys: keys, Limit: studiesMax + 1})) {
		if err != nil {
			return nil, err
		}
		matches = append(matches, m)
	}
	if len(matches) > studiesMax {
		return nil, fmt.Errorf("%w: the link matches more than %d studies; use the study list", status.ErrLimit, studiesMax)
	}
	return matches, nil
}

func key(tag dicom.Tag, value string) catalog.Key {
	k := catalog.Key{Tag: tag, VR: dicom.VROf(tag)}
	if value != "" {
		k.Values = []string{value}
	}
	return k
}

func patientOf(s browse.Study) catalog.PatientKey {
	return catalog.PatientKey{Issuer: s.Issuer, ID: s.PatientID}
}

// separators are those of old forms of dates and times, such as 1997.03.09 and 08:15.
var separators = strings.NewReplacer(".", "", "-", "", ":", "")

// line describes a match as the study list does, but without the time of receipt.
func line(m *catalog.Match) browse.Study {
	set := m.Attributes
	set.SetStrings(dicom.SpecificCharacterSet, "ISO_IR 192")
	count := func(tag dicom.Tag) int {
		n, _ := strconv.Atoi(set.String(tag)) // the catalog computes it
		return n
	}
	return browse.Study{
		UID: m.StudyInstanceUID, PatientID: m.PatientKey.ID, Issuer: m.PatientKey.Issuer,
		PatientName: set.String(dicom.PatientName), BirthDate: separators.Replace(set.String(dicom.PatientBirthDate)),
		Sex:  set.String(dicom.PatientSex),
		Date: separators.Replace(set.String(dicom.StudyDate)), Time: strings.ReplaceAll(set.String(dicom.StudyTime), ":", ""),
		Accession: set.String(dicom.AccessionNumber), Description: set.String(dicom.StudyDescription),
		Institution: set.String(dicom.InstitutionName),
		Modalities:  strings.ToUpper(strings.Join(set.Strings(dicom.ModalitiesInStudy), "/")),
		Series:      count(dicom.NumberOfStudyRelatedSeries), Instances: count(dicom.NumberOfStudyRelatedInstances),
	}
}
