package fhir

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
)

// Code systems.
const (
	systemDCM             = "http://dicom.nema.org/resources/ontology/DCM"
	systemUID             = "urn:dicom:uid"
	systemURI             = "urn:ietf:rfc:3986"
	systemIdentifierTypes = "http://terminology.hl7.org/CodeSystem/v2-0203"
	// systemIssuerPrefix makes a URI of an issuer that has only a name.
	systemIssuerPrefix = "urn:osteon:issuer:"
	oidPrefix          = "urn:oid:"
)

// head begins every resource that has an id.
type head struct {
	ResourceType string `json:"resourceType"`
	ID           string `json:"id"`
	Meta         meta   `json:"meta,omitzero"`
}

type meta struct {
	LastUpdated string `json:"lastUpdated,omitempty"`
}

func headOf(resourceType, id string, updated time.Time) head {
	return head{resourceType, id, meta{instant(updated)}}
}

func (h head) ref() string { return h.ResourceType + "/" + h.ID }

type coding struct {
	System  string `json:"system,omitempty"`
	Code    string `json:"code,omitempty"`
	Display string `json:"display,omitempty"`
}

type concept struct {
	Coding []coding `json:"coding,omitempty"`
	Text   string   `json:"text,omitempty"`
}

type identifier struct {
	Use      string    `json:"use,omitempty"`
	Type     concept   `json:"type,omitzero"`
	System   string    `json:"system,omitempty"`
	Value    string    `json:"value"`
	Assigner reference `json:"assigner,omitzero"`
}

type reference struct {
	Reference  string      `json:"reference,omitempty"`
	Identifier *identifier `json:"identifier,omitempty"`
	Display    string      `json:"display,omitempty"`
}

type humanName struct {
	Text   string   `json:"text,omitempty"`
	Family string   `json:"family,omitempty"`
	Given  []string `json:"given,omitempty"`
	Prefix []string `json:"prefix,omitempty"`
	Suffix []string `json:"suffix,omitempty"`
}

// text returns an attribute as a FHIR string, which may hold no control characters but white space.
func text(d *dicom.Dataset, tag dicom.Tag) string { return clean(d.String(tag)) }

func clean(s string) string {
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		if r < ' ' && r != '\t' && r != '\n' && r != '\r' {
			return ' '
		}
		return r
	}, s))
}

// code returns s as a FHIR code, which has single spaces only.
func code(s string) string { return strings.Join(strings.Fields(clean(s)), " ") }

func nonEmpty(values ...string) []string {
	return slices.DeleteFunc(values, func(s string) bool { return s == "" })
}

// namesOf returns one name for each component group of a DICOM person name.
func namesOf(pn string) (names []humanName) {
	for group := range strings.SplitSeq(pn, "=") {
		var p [5]string // family, given, middle, prefix, suffix
		for i, part := range strings.SplitN(group, "^", len(p)) {
			p[i] = clean(strings.ReplaceAll(part, "^", " "))
		}
		if whole := strings.Join(nonEmpty(p[3], p[1], p[2], p[0], p[4]), " "); whole != "" {
			names = append(names, humanName{whole, p[0], nonEmpty(p[1], p[2]), nonEmpty(p[3]), nonEmpty(p[4])})
		}
	}
	return names
}

func displayName(pn string) string {
	if names := namesOf(pn); names != nil {
		return names[0].Text
	}
	return ""
}

// codingSchemes gives the FHIR system for a DICOM Coding Scheme Designator.
var codingSchemes = map[string]string{
	"DCM": systemDCM, "LN": "http://loinc.org", "SCT": "http://snomed.info/sct",
	"RADLEX": "http://radlex.org", "C4": "http://www.ama-assn.org/go/cpt",
}

// conceptsOf reads a code sequence.
func conceptsOf(d *dicom.Dataset, sequence dicom.Tag) (concepts []concept) {
	for _, item := range dicom.ItemsOf(d, sequence) {
		c := concept{Text: text(item, dicom.CodeMeaning)}
		if value := code(item.String(dicom.CodeValue)); value != "" {
			c.Coding = []coding{{System: codingSchemes[item.String(dicom.CodingSchemeDesignator)], Code: value}}
		}
		if c.Text != "" || c.Coding != nil {
			concepts = append(concepts, c)
		}
	}
	return concepts
}

var (
	isOID = regexp.MustCompile(`^[0-2](\.(0|[1-9][0-9]*)){2,}$`).MatchString
	isURI = regexp.MustCompile(`^(https?://|urn:)[!-~]+$`).MatchString
)

// An authority issues patient IDs or accession numbers. It has a local name, a universal ID, or both.
type authority struct{ name, universal string }

// authorityOf takes the universal ID from the first item of a sequence of d, which may be nil.
func authorityOf(name string, d *dicom.Dataset, sequence dicom.Tag) authority {
	a := authority{name: name}
	if d == nil {
		return a
	}
	if items := dicom.ItemsOf(d, sequence); len(items) > 0 {
		if a.name == "" {
			a.name = text(items[0], dicom.LocalNamespaceEntityID)
		}
		switch id := items[0].String(dicom.UniversalEntityID); {
		case isOID(id):
			a.universal = oidPrefix + id
		case isURI(id):
			a.universal = id
		case id != "" && items[0].String(dicom.UniversalEntityIDType) == "UUID":
			a.universal = "urn:uuid:" + url.PathEscape(strings.ToLower(id))
		}
	}
	return a
}

// system returns the URI of the authority, or "" if the authority is unknown.
func (a authority) system() string {
	switch {
	case a.universal != "":
		return a.universal
	case isOID(a.name):
		return oidPrefix + a.name
	case a.name == "" || isURI(a.name):
		return a.name
	}
	return systemIssuerPrefix + url.PathEscape(a.name)
}

// matches reports whether a search token means this authority, by its URI or by its plain name.
func (a authority) matches(t token) bool {
	return t.in(a.system()) || a.name != "" && t.in(a.name, authority{name: a.name}.system())
}

// issuersFor returns the names that an authority with a system may have.
func issuersFor(system string) []string {
	if escaped, ok := strings.CutPrefix(system, systemIssuerPrefix); ok {
		if name, err := url.PathUnescape(escaped); err == nil {
			return []string{name}
		}
	}
	if oid, ok := strings.CutPrefix(system, oidPrefix); ok && isOID(oid) {
		return []string{oid, system}
	}
	return []string{system}
}

// identifier returns a value of the authority. kind is a code of HL7 table 0203.
func (a authority) identifier(kind, value string) identifier {
	return identifier{
		Type:   concept{Coding: []coding{{System: systemIdentifierTypes, Code: kind}}},
		System: a.system(), Value: value, Assigner: reference{Display: clean(a.name)},
	}
}
