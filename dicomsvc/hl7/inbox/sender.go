package inbox

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"osteon/dicomsvc/hl7"
	"osteon/raft/catalog"
)

// The values of Sender.Ack.
const (
	// AckAsAsked follows MSH-15 and MSH-16.
	AckAsAsked = ""
	// AckOriginal always answers with AA, AE or AR.
	AckOriginal = "original"
)

// A Sender is a system that exchanges HL7 messages with the ring.
type Sender struct {
	Name string `json:"name"`
	// Application and Facility are what the system writes into MSH-3 and MSH-4.
	Application string `json:"application,omitempty"`
	Facility    string `json:"facility,omitempty"`
	// From lists the addresses and networks that it may connect from. Empty means any.
	From []string `json:"from,omitempty"`

	// Issuer is the assigning authority of its own patient IDs, and of IDs that name none.
	Issuer string `json:"issuer,omitempty"`
	// Issuers lists the other assigning authorities that are trusted. AnyIssuer trusts all.
	Issuers []string `json:"issuers,omitempty"`
	// Charset applies where MSH-18 does not name a known character set.
	Charset string `json:"charset,omitempty"`
	// Zone is the IANA name of the zone of times that have no offset.
	Zone string `json:"zone,omitempty"`
	// Site is where its appointments take place. Empty means the site that receives the order.
	Site string `json:"site,omitempty"`
	// Ack is AckAsAsked or AckOriginal.
	Ack string `json:"ack,omitempty"`
	// ProcessingID is the MSH-11 that is accepted: P, T, D or AnyProcessingID. Empty means P.
	ProcessingID string `json:"processing_id,omitempty"`
	// Fields overrides the default mapping. It maps a name in the table Fields to a path.
	Fields map[string]string `json:"fields,omitempty"`

	// Address is the host and port at which the system receives messages, over TLS if TLS is set.
	Address string `json:"address,omitempty"`
	TLS     bool   `json:"tls,omitempty"`
	// Notify lists the kinds of event that the system is told of.
	Notify []string `json:"notify,omitempty"`
}

// Wildcards in a Sender.
const (
	AnyIssuer       = "*"
	AnyProcessingID = "*"
)

// zones caches time zones by name, because loading one reads a file.
var zones sync.Map

// Location returns the sender's time zone, or UTC if it has none.
func (s Sender) Location() (*time.Location, error) {
	if known, ok := zones.Load(s.Zone); ok {
		return known.(*time.Location), nil
	}
	zone, err := time.LoadLocation(s.Zone)
	if err != nil {
		return nil, fmt.Errorf("time zone of sender %s: %w", s.Name, err)
	}
	zones.Store(s.Zone, zone)
	return zone, nil
}

// otherIdentifiers are the types of HL7 table 0203 that are not patient IDs of a hospital.
var otherIdentifiers = []string{"AN", "BA", "DL", "HC", "MA", "MB", "MC", "PPN", "SN", "SS", "TAX", "VN"}

// Patients returns the trusted identifiers in a field such as PID-3 or MRG-1, without duplicates.
// Those of the sender's own issuer come first, then medical record numbers, then the rest. The
// error is an *hl7.Fault if there is none, or if one does not fit into DICOM.
func (s Sender) Patients(field hl7.Value) ([]catalog.PatientKey, error) {
	all := slices.DeleteFunc(field.Identifiers(), func(id hl7.Identifier) bool { return id.ID == "" })
	if len(all) == 0 {
		return nil, hl7.Faultf(101, "PID-3", "the message has no patient ID")
	}
	other := func(id hl7.Identifier) bool { return slices.Contains(otherIdentifiers, strings.ToUpper(id.Type)) }
	// Many systems name the hospital as the authority of visit and insurance numbers too.
	hasPatientID := map[string]bool{}
	for _, id := range all {
		if issuer, trusted := s.issuerOf(id); trusted && !other(id) {
			hasPatientID[issuer] = true
		}
	}
	var ranked [3][]catalog.PatientKey
	for _, id := range all {
		issuer, trusted := s.issuerOf(id)
		bare := id.Namespace == "" && id.UniversalID == ""
		if !trusted || other(id) && (bare && len(all) > 1 || hasPatientID[issuer]) {
			continue
		}
		if !fitsLO(id.ID) || !fitsLO(issuer) {
			return nil, hl7.Faultf(102, "PID-3",
				"a patient ID and its issuer may each have at most %d characters, and no backslash or control character", loCharsMax)
		}
		rank := 2
		if issuer != "" && issuer == s.Issuer {
			rank = 0
		} else if id.Type == "MR" || id.Type == "PI" {
			rank = 1
		}
		ranked[rank] = append(ranked[rank], catalog.PatientKey{Issuer: issuer, ID: id.ID})
	}
	var keys []catalog.PatientKey
	for _, key := range slices.Concat(ranked[:]...) {
		if slices.Contains(keys, key) {
			continue
		}
		if keys = append(keys, key); len(keys) > identifiersMax {
			return nil, hl7.Faultf(102, "PID-3", "the patient has more than %d identifiers", identifiersMax)
		}
	}
	if len(keys) == 0 {
		return nil, hl7.Faultf(204, "PID-3", "no patient ID has a trusted assigning authority; the first is %q. "+
			"Add it to the issuers of sender %s with `osteon hl7 sender set`", clip(cmp.Or(all[0].Namespace, all[0].UniversalID), loCharsMax), s.Name)
	}
	return keys, nil
}

// issuerOf returns the Issuer of Patient ID for an identifier, and whether the sender is trusted
// with it. An authority can be listed by its name or by its OID.
func (s Sender) issuerOf(id hl7.Identifier) (issuer string, trusted bool) {
	if id.Namespace == "" && id.UniversalID == "" {
		return s.Issuer, true
	}
	for _, name := range []string{id.Namespace, id.UniversalID} {
		if name != "" && (name == s.Issuer || slices.Contains(s.Issuers, name)) {
			return name, true
		}
	}
	return cmp.Or(id.Namespace, id.UniversalID), slices.Contains(s.Issuers, AnyIssuer)
}

func fitsLO(text string) bool {
	return utf8.RuneCountInString(text) <= loCharsMax && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == '\\' })
}

// clip shortens text to at most n bytes of valid UTF-8.
func clip(text string, n int) string { return strings.ToValidUTF8(text[:min(len(text), n)], "") }
