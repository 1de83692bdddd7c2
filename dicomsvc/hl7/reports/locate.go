package reports

import (
	"context"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
)

// A location is what the catalog knows about the address of a report.
type location struct {
	// patient is the report's patient, after merges.
	patient catalog.PatientKey
	studies []string
	// strangers are other patients who have a study with the report's UID or accession number.
	strangers []catalog.PatientKey
}

func (l location) doubtful() bool { return len(l.studies) == 0 && len(l.strangers) > 0 }

// locate finds the studies of a report by their UID, or else by accession number. Either way, a
// study must belong to the report's patient, or to an identity that is linked to that patient.
// An accession number does not follow a link to another issuer.
func (s *Service) locate(ctx context.Context, a address) (found location, err error) {
	var own, linked []catalog.PatientKey
	for _, patient := range a.Patients {
		keys, err := s.cfg.Identity.Linked(ctx, patient)
		if err != nil {
			return found, err
		}
		own, linked = append(own, keys[0]), append(linked, keys[1:]...)
	}
	found.patient = own[0]

	var keys []catalog.Key
	if a.StudyUID != "" {
		keys = append(keys, key(dicom.StudyInstanceUID, a.StudyUID))
	}
	for _, number := range a.Accessions {
		keys = append(keys, key(dicom.AccessionNumber, number))
	}
	for _, k := range keys {
		var ofLinked []string
		query := &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{k}, Limit: studiesMax}
		for m, err := range s.cfg.Catalog.Search(ctx, s.cfg.Ring.AsSystem(), query) {
			switch {
			case err != nil:
				return found, err
			case m.Attributes.String(k.Tag) != k.Values[0]: // the search took a character for a wildcard
			case slices.Contains(own, m.PatientKey):
				found.studies = append(found.studies, m.StudyInstanceUID)
			case slices.Contains(linked, m.PatientKey):
				if k.Tag == dicom.StudyInstanceUID || mayShareIssuer(m.PatientKey, found.patient) {
					ofLinked = append(ofLinked, m.StudyInstanceUID)
				}
			case k.Tag == dicom.StudyInstanceUID || mayShareNumbers(m.PatientKey, found.patient):
				found.strangers = appendNew(found.strangers, m.PatientKey)
			}
		}
		if len(found.studies) == 0 {
			found.studies = ofLinked
		}
		if len(found.studies) > 0 || k.Tag == dicom.StudyInstanceUID && len(found.strangers) > 0 {
			break
		}
	}
	return found, nil
}

// mayShareNumbers reports whether two patients may be of one hospital. Between hospitals, equal
// accession numbers are a coincidence.
func mayShareNumbers(a, b catalog.PatientKey) bool {
	return mayShareIssuer(a, b) || a.ID == b.ID
}

func mayShareIssuer(a, b catalog.PatientKey) bool {
	return a.Issuer == b.Issuer || a.Issuer == "" || b.Issuer == ""
}

// raise asks quality control about a report whose study belongs to another patient.
func (s *Service) raise(ctx context.Context, a address, found location) error {
	if !found.doubtful() {
		return nil
	}
	return s.cfg.Identity.Raise(ctx, identity.Doubt{
		Kind: identity.OtherPatient, Message: a.Message, Patients: append([]catalog.PatientKey{found.patient}, found.strangers...),
		Why: "A report for the first patient has the Study Instance UID or accession number of another patient's study. " +
			"The report waits. It is stored once the study is corrected, or the patients are merged or linked.",
	})
}
