package atna

import (
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
)

// A code is a coded value of PS3.15 A.5.1.
type code struct {
	Code   string `xml:"csd-code,attr"`
	System string `xml:"codeSystemName,attr"`
	Text   string `xml:"originalText,attr"`
}

func dcm(value, text string) code { return code{value, "DCM", text} }

// Event IDs (PS3.16 CID 400), event types (CID 401, 403) and roles (CID 402).
var (
	auditLogUsed         = dcm("110101", "Audit Log Used")
	instancesAccessed    = dcm("110103", "DICOM Instances Accessed")
	instancesTransferred = dcm("110104", "DICOM Instances Transferred")
	studyDeleted         = dcm("110105", "DICOM Study Deleted")
	patientRecord        = dcm("110110", "Patient Record")
	procedureRecord      = dcm("110111", "Procedure Record")
	query                = dcm("110112", "Query")
	securityAlert        = dcm("110113", "Security Alert")
	userAuthentication   = dcm("110114", "User Authentication")

	login              = dcm("110122", "Login")
	logout             = dcm("110123", "Logout")
	nodeAuthentication = dcm("110126", "Node Authentication")
	emergencyOverride  = dcm("110127", "Emergency Override Started")
	softwareConfig     = dcm("110131", "Software Configuration")
	restrictedFunction = dcm("110132", "Use of Restricted Function")

	destinationRole = dcm("110152", "Destination Role ID")
	sourceRole      = dcm("110153", "Source Role ID")

	emergencyTreatment = code{"ETREAT", "2.16.840.1.113883.5.8", "Emergency Treatment"}
)

// An event is the kind of audit message that describes a record.
type event struct {
	id     code
	types  []code
	action string // Create, Read, Update, Delete or Execute
	// caller and node are the roles of the two sides, in events that have a direction.
	caller, node []code
}

// classify chooses the message of PS3.15 A.5.3 for a record.
func classify(r *audit.Record) event {
	source, destination := []code{sourceRole}, []code{destinationRole}
	alert := func(kind code) event { return event{id: securityAlert, types: []code{kind}, action: "E"} }
	hasStudy := len(r.Subjects) > 0 && r.Subjects[0].Study != ""
	switch act := access.Action(r.Action); {
	case act == access.SignIn && r.Emergency != "":
		return alert(emergencyOverride)
	case act == access.SignIn && r.Door == access.DoorDIMSE:
		return alert(nodeAuthentication)
	case act == access.SignIn && strings.HasPrefix(r.Operation, "sign out"):
		return event{id: userAuthentication, types: []code{logout}, action: "E"}
	case act == access.SignIn:
		return event{id: userAuthentication, types: []code{login}, action: "E"}
	case act == access.Audit:
		return event{id: auditLogUsed, action: "R"}
	case act == access.Query || act == access.Worklist:
		return event{id: query, action: "E", caller: source, node: destination}
	case act == access.Store && hasStudy:
		return event{id: instancesTransferred, action: "C", caller: source, node: destination}
	case act == access.Retrieve && hasStudy:
		return event{id: instancesTransferred, action: "R", caller: destination, node: source}
	case (act == access.Delete || act == access.Erase) && hasStudy:
		return event{id: studyDeleted, action: "D"}
	case len(r.Subjects) > 0 && (act == access.MPPS || act == access.Schedule || act == access.Perform):
		return event{id: procedureRecord, action: "U"}
	case hasStudy:
		return event{id: instancesAccessed, action: readOrUpdate(r)}
	case len(r.Subjects) > 0:
		return event{id: patientRecord, action: readOrUpdate(r)}
	case !r.Denied && (act == access.Admin || act == access.Operate) && readOrUpdate(r) == "U":
		return alert(softwareConfig)
	default:
		return alert(restrictedFunction)
	}
}

func readOrUpdate(r *audit.Record) string {
	if strings.HasPrefix(r.Operation, "GET ") || access.Action(r.Action) == access.Commit {
		return "R"
	}
	return "U"
}
