package admin

import (
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/typed"
	"osteon/raft/catalog"
)

// This file reads typed values for the admin routes. A caller may not be the command line, so the
// node cleans each value again.

// typedUID returns the clean form of a UID. Text that is no UID stays as it is, and finds nothing.
func typedUID(text string) string {
	if uid, err := parse.UID(text); err == nil {
		return uid
	}
	return text
}

func typedUIDs(texts []string) (uids []string) {
	for _, text := range texts {
		uids = append(uids, typedUID(text))
	}
	return uids
}

// typedPatient reads ID, ID^^^ISSUER or a value of PID-3. It refuses an empty ID, which names no
// single person.
func typedPatient(text string) (catalog.PatientKey, error) {
	text, err := parse.Patient(text)
	if err != nil {
		return catalog.PatientKey{}, fmt.Errorf("%w: patient: %w", config.ErrUsage, err)
	}
	return patientKeyOf(text), nil
}

// pastedPatient returns the ID in a value of PID-3, and the issuers that the value can mean. The
// text as it stands comes first, because some systems write HL7's delimiters into a DICOM issuer.
// There are no issuers if the value names no authority. ok is false for ID and ID^^^ISSUER.
func pastedPatient(text string) (id string, issuers []string, ok bool) {
	id, issuers, ok = parse.Identifier(text)
	_, literal, hasMark := strings.Cut(text, issuerMark)
	if !ok || hasMark && !strings.ContainsAny(literal, "^&") {
		return "", nil, false
	}
	if hasMark && len(issuers) > 0 {
		issuers = slices.Insert(issuers, 0, parse.Trim(literal))
	}
	return id, issuers, true
}

func typedSites(nodes []place.Node, names []string) (sites []string, err error) {
	sites = make([]string, len(names))
	for i, name := range names {
		if sites[i], err = typed.Site(nodes, name); err != nil {
			return nil, err
		}
	}
	return sites, nil
}

var (
	errNoReason = fmt.Errorf("%w: the reason is empty; say why the change is made", config.ErrUsage)
)
