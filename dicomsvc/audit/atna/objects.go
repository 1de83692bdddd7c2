package atna

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/dicom"
)

// unknown stands for a study or a patient that an event must name and the record does not.
const unknown = "(unknown)"

var uriType = code{"12", "RFC-3881", "URI"}

// objects returns the participant objects of one message. Each has a name or a query (PS3.15 A.5.1).
func objects(r *audit.Record, e event, subjects []audit.Subject, q audit.Query) (list []object) {
	if e.id == query {
		list = append(list, queryObject(r, q))
	}
	needsStudy := e.id == instancesAccessed || e.id == instancesTransferred || e.id == studyDeleted
	needsPatient := needsStudy || slices.Contains([]code{dataExport, dataImport, patientRecord, procedureRecord}, e.id)
	if needsStudy && !hasStudy(subjects) {
		list = append(list, studyObject(unknown))
	}
	patient := ""
	for _, s := range subjects {
		if s.Study != "" {
			list = append(list, studyObject(s.Study))
		}
		if id := patientID(s); id != patient {
			patient, list = id, append(list, patientObject(id))
		}
	}
	if needsPatient && patient == "" {
		list = append(list, patientObject(unknown))
	}
	list = append(list, reference(r))
	if e.id == securityAlert { // A.5.3.11
		what := strings.TrimSpace(cmp.Or(r.Operation, r.Action) + " " + r.Object)
		for i := range list {
			list[i].add("Alert Description", fmt.Sprintf("%.100s: %.100s", what, r.Outcome))
		}
	}
	return list
}

func hasStudy(subjects []audit.Subject) bool {
	return slices.ContainsFunc(subjects, func(s audit.Subject) bool { return s.Study != "" })
}

func studyObject(uid string) object {
	return object{ID: uid, Name: uid, Type: systemObject, Role: reportRole, IDType: dcm("110180", "Study Instance UID")}
}

// patientObject repeats the ID as the name, because the audit log holds no names.
func patientObject(id string) object {
	return object{ID: id, Name: id, Type: person, Role: patientRole, IDType: code{"2", "RFC-3881", "Patient Number"}}
}

// queryObject describes a search (PS3.15 A.5.3.10).
func queryObject(r *audit.Record, q audit.Query) object {
	name := cmp.Or(r.Operation, r.Action)
	o := object{
		ID: name, Type: systemObject, Role: reportRole, IDType: code{"10", "RFC-3881", "Search Criteria"},
		Query: base64.StdEncoding.EncodeToString([]byte(cmp.Or(q.Terms, name))),
	}
	if q.Terms == "" {
		o.add("QueryTerms", "not kept")
	} else if q.SOPClass != "" {
		o.ID, o.IDType = q.SOPClass, dcm("110181", "SOP Class UID")
		o.add("TransferSyntax", dicom.ExplicitVRLittleEndian)
	}
	return o
}

// reference names the record in the node's own log, so that a repository can drop duplicates. It
// also carries the fields that PS3.15 has no place for.
func reference(r *audit.Record) object {
	o := object{
		ID: fmt.Sprintf("urn:osteon:audit:%s:%d", r.Log, r.Index), Name: "Security Audit Log",
		Type: systemObject, Role: securityRole, IDType: uriType,
	}
	o.add("Action", r.Action)
	o.add("Operation", r.Operation)
	o.add("Object", r.Object)
	o.add("Door", r.Door)
	o.add("EmergencyReason", r.Emergency)
	o.add("Reason", r.Reason)
	o.add("Requests", strconv.FormatInt(r.Requests, 10))
	o.add("Instances", strconv.FormatInt(r.Instances, 10))
	return o
}

// add appends a detail unless its value is empty.
func (o *object) add(name, value string) {
	if value != "" {
		o.Details = append(o.Details, detail{name, base64.StdEncoding.EncodeToString([]byte(value))})
	}
}
