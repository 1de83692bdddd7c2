package atna

import (
	"cmp"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/audit"
)

// subjectsMax keeps a message below the 32 KiB that PS3.15 A.6 obliges a repository to take.
const subjectsMax = 20

type message struct {
	XMLName xml.Name `xml:"AuditMessage"`
	Event   struct {
		Action      string `xml:"EventActionCode,attr"`
		Time        string `xml:"EventDateTime,attr"`
		Outcome     int    `xml:"EventOutcomeIndicator,attr"`
		ID          code   `xml:"EventID"`
		Types       []code `xml:"EventTypeCode"`
		Description string `xml:"EventOutcomeDescription,omitempty"`
		Purposes    []code `xml:"PurposeOfUse"`
	} `xml:"EventIdentification"`
	Participants []participant `xml:"ActiveParticipant"`
	Source       struct {
		Site string `xml:"AuditEnterpriseSiteID,attr,omitempty"`
		ID   string `xml:"AuditSourceID,attr"`
		Type struct {
			Code string `xml:"csd-code,attr"`
		} `xml:"AuditSourceTypeCode"`
	} `xml:"AuditSourceIdentification"`
	Objects []object `xml:"ParticipantObjectIdentification"`
}

type participant struct {
	ID          string `xml:"UserID,attr"`
	Alternative string `xml:"AlternativeUserID,attr,omitempty"`
	Requestor   bool   `xml:"UserIsRequestor,attr"`
	Address     string `xml:"NetworkAccessPointID,attr,omitempty"`
	AddressType int    `xml:"NetworkAccessPointTypeCode,attr,omitempty"`
	Roles       []code `xml:"RoleIDCode"`
}

type object struct {
	ID      string   `xml:"ParticipantObjectID,attr"`
	Type    int      `xml:"ParticipantObjectTypeCode,attr"`
	Role    int      `xml:"ParticipantObjectTypeCodeRole,attr"`
	IDType  code     `xml:"ParticipantObjectIDTypeCode"`
	Details []detail `xml:"ParticipantObjectDetail"`
}

type detail struct {
	Type  string `xml:"type,attr"`
	Value string `xml:"value,attr"`
}

// Numeric codes of PS3.15 A.5.1.
const (
	minorFailure      = 4
	ipAddress         = 2
	applicationServer = "4"

	person, systemObject                  = 1, 2
	patientRole, reportRole, securityRole = 1, 3, 13
)

// Messages returns the XML documents that describe a record. A transfer or an access names one
// patient, as PS3.15 asks, so a record of several patients gives several messages.
func Messages(r *audit.Record) ([][]byte, error) {
	e := classify(r)
	var list [][]byte
	for _, subjects := range groups(r.Subjects, e.id != query && e.id != auditLogUsed) {
		body, err := xml.Marshal(compose(r, e, subjects))
		if err != nil {
			return nil, err
		}
		list = append(list, append([]byte(`<?xml version="1.0" encoding="UTF-8"?>`), body...))
	}
	return list, nil
}

// groups divides the subjects among messages. It returns at least one group.
func groups(subjects []audit.Subject, onePatient bool) [][]audit.Subject {
	subjects = slices.Clone(subjects)
	slices.SortStableFunc(subjects, func(a, b audit.Subject) int { return cmp.Compare(patientID(a), patientID(b)) })
	list := [][]audit.Subject{nil}
	for _, s := range subjects {
		last := list[len(list)-1]
		if len(last) == subjectsMax || onePatient && len(last) > 0 && patientID(last[0]) != patientID(s) {
			list = append(list, nil)
		}
		list[len(list)-1] = append(list[len(list)-1], s)
	}
	return list
}

func compose(r *audit.Record, e event, subjects []audit.Subject) *message {
	m := new(message)
	m.Event.Action, m.Event.ID, m.Event.Types = e.action, e.id, e.types
	m.Event.Time, m.Event.Description = r.Time.UTC().Format(timeLayout), r.Outcome
	if r.Failed || r.Denied {
		m.Event.Outcome = minorFailure
	}
	if r.Emergency != "" {
		m.Event.Purposes = []code{emergencyTreatment}
	}
	m.Participants = participants(r, e)
	m.Source.Site, m.Source.ID, m.Source.Type.Code = r.Site, r.Node, applicationServer

	patient := ""
	for _, s := range subjects {
		if s.Study != "" {
			m.Objects = append(m.Objects, object{
				ID: s.Study, Type: systemObject, Role: reportRole, IDType: dcm("110180", "Study Instance UID"),
			})
		}
		if id := patientID(s); id != patient {
			patient = id
			m.Objects = append(m.Objects, object{
				ID: id, Type: person, Role: patientRole, IDType: code{"2", "RFC-3881", "Patient Number"},
			})
		}
	}
	m.Objects = append(m.Objects, reference(r))
	return m
}

func participants(r *audit.Record, e event) []participant {
	caller := participant{ID: cmp.Or(r.User, r.Kind), Requestor: true, Address: r.From, Roles: e.caller}
	if r.From != "" {
		caller.AddressType = ipAddress
	}
	if r.Kind == "ae" {
		caller.Alternative = "AETITLES=" + r.User
	}
	list := []participant{caller, {ID: r.Node, Roles: e.node}}
	if r.OnBehalfOf != "" { // only one participant may be the requestor
		list[0].Requestor = false
		list = append(list, participant{ID: r.OnBehalfOf, Requestor: true})
	}
	if e.id == instancesTransferred && e.action == "R" && r.Object != "" { // sent to a third party
		list[0].Roles = nil
		list = append(list, participant{ID: r.Object, Roles: e.caller})
	}
	return list
}

// reference names the record in the node's own log, so that a repository can drop duplicates. It
// also carries the fields that PS3.15 has no place for.
func reference(r *audit.Record) object {
	o := object{
		ID: fmt.Sprintf("urn:osteon:audit:%s:%d", r.Log, r.Index), Type: systemObject, Role: securityRole,
		IDType: code{"12", "RFC-3881", "URI"},
	}
	add := func(name, value string) {
		if value != "" {
			o.Details = append(o.Details, detail{name, base64.StdEncoding.EncodeToString([]byte(value))})
		}
	}
	add("Action", r.Action)
	add("Operation", r.Operation)
	add("Object", r.Object)
	add("Door", r.Door)
	add("EmergencyReason", r.Emergency)
	add("Reason", r.Reason)
	add("Requests", strconv.FormatInt(r.Requests, 10))
	add("Instances", strconv.FormatInt(r.Instances, 10))
	return o
}

var hl7Escaper = strings.NewReplacer(`\`, `\E\`, "^", `\S\`, "&", `\T\`, "~", `\R\`, "|", `\F\`)

// patientID returns the patient's identifier in HL7's CX form, which IHE asks for, or "".
func patientID(s audit.Subject) string {
	if s.Patient == "" || s.Issuer == "" {
		return hl7Escaper.Replace(s.Patient)
	}
	return hl7Escaper.Replace(s.Patient) + "^^^" + hl7Escaper.Replace(s.Issuer)
}
