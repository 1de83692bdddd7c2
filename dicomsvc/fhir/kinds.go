package fhir

import (
	"iter"
	"slices"
	"time"

	"osteon/dicomsvc/access"
)

// A kind is a resource type.
type kind struct {
	name     string
	action   access.Action
	params   []param
	includes []string
	// emptyIncludes are the other references of R4. Their targets are resources that Osteon lacks.
	emptyIncludes []string
	// sorts names the parameters by which _sort can order.
	sorts []string
	// find yields the matches of a search in a stable order.
	find func(*request, criteria) iter.Seq2[match, error]
}

// A param is a search parameter.
type param struct{ name, kind, help string }

// A match is a resource that has been found but not built yet, because it may lie outside the page.
type match struct {
	// sortKey returns a text that sorts as the value of a parameter other than _lastUpdated does.
	sortKey func(param string) string
	keys    []string // of a sorted search
	cursor  cursor   // of a page that would start with this match
	updated func() (time.Time, error)
	build   func() (resource, error)
}

// A resource is ready to be sent.
type resource struct {
	// ref is the relative reference, such as Patient/123.
	ref  string
	body any
	// refs holds the references that _include can follow, by the name of the search parameter.
	refs     map[string][]string
	subjects []access.Subject
	// weight counts against pageWeightMax.
	weight int
}

var (
	paramID      = param{"_id", "token", "The id of the resource"}
	paramUpdated = param{"_lastUpdated", "date", "The last arrival, correction, move, merge or rejection"}
	studyParams  = []param{
		paramID, paramUpdated,
		{"patient", "reference", "The patient, with merges and links followed; chains to identifier, names, birthdate and gender"},
		{"subject", "reference", "The same as patient"},
		{"identifier", "token", "The Study Instance UID (urn:dicom:uid|urn:oid:UID) or the accession number"},
		{"modality", "token", "A modality of the study"},
	}
)

var kinds = []*kind{
	{
		name: "ImagingStudy", action: access.Query, find: (*request).findStudies,
		params: slices.Concat(studyParams, []param{
			{"started", "date", "When the study began"},
			{"status", "token", "available; a poll by _lastUpdated also has entered-in-error, or unknown after expiry, for a study that shows nothing any more"},
			{"series", "token", "A Series Instance UID"},
			{"instance", "token", "A SOP Instance UID"},
			{"dicom-class", "token", "The SOP Class UID of an instance"},
			{"bodysite", "token", "The Body Part Examined or the code of the anatomic region of a series"},
			{"endpoint", "reference", "Always " + endpointRef},
		}),
		includes:      []string{"patient", "subject", "endpoint"},
		emptyIncludes: []string{"basedon", "encounter", "interpreter", "performer", "referrer"},
		sorts:         []string{"started", "_lastUpdated", "_id"},
	},
	{
		name: "DiagnosticReport", action: access.Retrieve, find: (*request).findReports,
		params: slices.Concat(studyParams, []param{
			{"date", "date", "When the study began"},
			{"status", "token", "The status of the version in force"},
			{"issued", "date", "When the version in force was issued"},
			{"category", "token", "Always RAD, and LP29684-5 of LOINC"},
			{"code", "token", "Always 18748-4 of LOINC"},
		}),
		includes:      []string{"patient", "subject"},
		emptyIncludes: []string{"based-on", "encounter", "media", "performer", "result", "results-interpreter", "specimen"},
		sorts:         []string{"date", "issued", "_lastUpdated", "_id"},
	},
	{
		name: "Patient", action: access.Query, find: (*request).findPatients,
		params: []param{
			paramID, paramUpdated,
			{"identifier", "token", "A patient ID; that of a merged patient finds the survivor"},
			{"name", "string", "The start of any part of the name"},
			{"family", "string", "The start of the family name"},
			{"given", "string", "The start of a given name"},
			{"birthdate", "date", "The date of birth"},
			{"gender", "token", "male, female or other"},
			{"active", "token", "false after a merge into another patient"},
		},
		includes:      []string{"link"},
		emptyIncludes: []string{"general-practitioner", "organization"},
		sorts:         []string{"name", "family", "given", "birthdate", "_lastUpdated", "_id"},
	},
	{
		name: "Endpoint", action: access.Query, find: (*request).findEndpoints,
		params:        []param{paramID, {"status", "token", "Always active"}, {"connection-type", "token", "Always dicom-wado-rs"}},
		emptyIncludes: []string{"organization"},
	},
}

func kindNamed(name string) *kind {
	if i := slices.IndexFunc(kinds, func(k *kind) bool { return k.name == name }); i >= 0 {
		return kinds[i]
	}
	return nil
}

func (k *kind) paramNames() (names []string) {
	for _, p := range k.params {
		names = append(names, p.name)
	}
	return names
}

// stream turns a function that visits matches into an iterator. visit returns false to stop.
func stream(each func(visit func(match) bool) error) iter.Seq2[match, error] {
	return func(yield func(match, error) bool) {
		stopped := false
		err := each(func(m match) bool {
			stopped = !yield(m, nil)
			return !stopped
		})
		if err != nil && !stopped {
			yield(match{}, err)
		}
	}
}
