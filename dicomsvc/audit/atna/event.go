package atna

// A code is a coded value of PS3.15 A.5.1.
type code struct {
	Code   string `xml:"csd-code,attr"`
	System string `xml:"codeSystemName,attr"`
	Text   string `xml:"originalText,attr"`
}

func dcm(value, text string) code { return code{value, "DCM", text} }

// Event IDs (PS3.16 CID 400), event types (CID 401, 403) and roles (CID 402).
var (
	applicationActivity  = dcm("110100", "Application Activity")
	auditLogUsed         = dcm("110101", "Audit Log Used")
	instancesAccessed    = dcm("110103", "DICOM Instances Accessed")
	instancesTransferred = dcm("110104", "DICOM Instances Transferred")
	studyDeleted         = dcm("110105", "DICOM Study Deleted")
	dataExport           = dcm("110106", "Export")
	dataImport           = dcm("110107", "Import")
	patientRecord        = dcm("110110", "Patient Record")
	procedureRecord      = dcm("110111", "Procedure Record")
	query                = dcm("110112", "Query")
	securityAlert        = dcm("110113", "Security Alert")
	userAuthentication   = dcm("110114", "User Authentication")

	applicationStart      = dcm("110120", "Application Start")
	applicationStop       = dcm("110121", "Application Stop")
	login                 = dcm("110122", "Login")
	logout                = dcm("110123", "Logout")
	nodeAuthentication    = dcm("110126", "Node Authentication")
	emergencyOverride     = dcm("110127", "Emergency Override Started")
	securityConfig        = dcm("110129", "Security Configuration")
	hardwareConfig        = dcm("110130", "Hardware Configuration")
	softwareConfig        = dcm("110131", "Software Configuration")
	restrictedFunction    = dcm("110132", "Use of Restricted Function")
	recordingStopped      = dcm("110133", "Audit Recording Stopped")
	objectSecurityChanged = dcm("110135", "Object Security Attributes Changed")
	userSecurityChanged   = dcm("110137", "User Security Attributes Changed")

	application      = []code{dcm("110150", "Application")}
	destination      = []code{dcm("110152", "Destination Role ID")}
	source           = []code{dcm("110153", "Source Role ID")}
	destinationMedia = []code{dcm("110154", "Destination Media")}
	sourceMedia      = []code{dcm("110155", "Source Media")}

	uriMedia           = dcm("110037", "URI")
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

func executed(id, kind code) event { return event{id: id, types: []code{kind}, action: "E"} }

func alert(kind code) event { return executed(securityAlert, kind) }
