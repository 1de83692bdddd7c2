package admin

import (
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// choicesMax bounds the patients that the refusal of an ambiguous ID names.
const choicesMax = 10

// onePatient reads ID, ID^^^ISSUER or ID^^^, which names the patient without an issuer. It refuses
// a bare ID that several patients within the caller's limits have.
func onePatient(c call, queries *query.Service, text string) (catalog.PatientKey, error) {
	key, choices, err := patientChoices(c, queries, text)
	if err == nil && len(choices) > 1 {
		err = errAmbiguous(choices)
	}
	return key, err
}

// exactPatient is onePatient for a change. It accepts a bare ID only if no issuer uses it.
func exactPatient(c call, queries *query.Service, text string) (catalog.PatientKey, error) {
	key, choices, err := patientChoices(c, queries, text)
	switch {
	case err != nil:
	case len(choices) > 1:
		err = errAmbiguous(choices)
	case len(choices) == 1 && choices[0] != "ID"+issuerMark:
		err = fmt.Errorf("%w: that patient ID has an issuer; write it as %s", config.ErrNotFound, choices[0])
	}
	return key, err
}

func errAmbiguous(choices []string) error {
	return fmt.Errorf("%w: several patients have that ID; write it as %s (ID^^^ names a patient without an issuer)",
		config.ErrUsage, strings.Join(choices, " or "))
}

// patientChoices reads a patient. For a bare ID, it also returns how to name each patient with it.
// Of the issuers that a value of PID-3 can mean, it takes the first that has the patient.
func patientChoices(c call, queries *query.Service, text string) (key catalog.PatientKey, choices []string, err error) {
	_, issuers, isPasted := pastedPatient(text)
	if key, err = typedPatient(text); err != nil || !isPasted && strings.Contains(text, issuerMark) {
		return key, nil, err
	}
	best := len(issuers)
	q := &catalog.Query{Level: catalog.LevelPatient, Keys: []catalog.Key{{Tag: dicom.PatientID, VR: dicom.LO, Values: []string{key.ID}}}}
	for m, err := range verdict.Aside(queries.Search(access.Undisclosed(c.ctx), c.by, q)) {
		if err != nil {
			return key, nil, err
		}
		if len(issuers) > 0 {
			if i := slices.Index(issuers[:best], m.PatientKey.Issuer); i >= 0 && m.PatientKey.ID == key.ID {
				key, best = m.PatientKey, i
			}
			continue
		}
		if choice := "ID" + issuerMark + m.PatientKey.Issuer; m.PatientKey.ID == key.ID && !slices.Contains(choices, choice) {
			if choices = append(choices, choice); len(choices) == choicesMax {
				break
			}
		}
	}
	return key, choices, nil
}
