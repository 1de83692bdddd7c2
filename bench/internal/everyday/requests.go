package everyday

import "context"

// A Class is a group of requests that have the same target.
type Class int

// The classes of requests.
const (
	Page     Class = iota // a page of a list or a search
	Overview              // the state of the ring
	Change                // a write, until its effect shows
)

// A Request is something that people or devices ask all day.
type Request struct {
	Name  string
	Class Class
	send  sender
}

type sender func(context.Context, *Client, *subject) error

// Requests must be sent in this order, because the changes make the archive differ from the generator.
var Requests = []Request{
	{"console: name", Page, console("text={given} {family}", ofName.orLike("{given} {family}", itsLine))},
	{"console: newest", Page, console("", all.by(newest))},
	{"console: fifth page", Page, console("offset=200", all.by(newest))},
	{"console: oldest", Page, console("sort=date", all.by(oldest))},
	{"console: sorted by patient", Page, console("sort=patient", all)},
	{"console: sorted by accession", Page, console("sort=accession", all.by(accessionOrder))},
	{"console: sorted by arrival", Page, console("sort=-received", all)},
	{"console: family name", Page, console("name={family}", ofFamily)},
	{"console: birth date and name", Page, console("text={born-iso} {family}", ofBirth.and(ofFamily).orLike("{born} {family}", itsLine))},
	{"console: modality and name", Page, console("text={modality} {family}", ofModality.and(ofFamily).orLike("{modality} {family}", itsLine))},
	{"console: name, not yet migrated", Page, console("text={remote-name}", ofRemote)},
	{"console: patient ID", Page, console("id={id}", ofPatient.orLike("{id}", itsID))},
	{"console: a patient's studies", Page, console("patient_id={id}", ofPatient.by(newest))},
	{"console: accession", Page, console("text={accession}", theStudy)},
	{"console: day", Page, console("date={date-iso}", ofDay.by(newest))},
	{"console: day and modality", Page, console("date={date-iso}&modality={modality}", ofDay.and(ofModality))},
	{"console: rare modality", Page, console("modality={rare}", rare.by(newest))},
	{"console: description", Page, console("description={description}", ofExam)},
	{"console: referrer", Page, console("referrer={referrer}", ofReferrer)},
	{"console: unused label", Page, console("label=teaching", none)},
	{"console: no match", Page, console("text=000000000000", none)},

	{"study list", Page, post(studies, "/v1/search/studies", "limit=50", all)},
	{"study list: name", Page, post(studies, "/v1/search/studies", "limit=50&name={family}", ofFamily)},
	{"patient list: name", Page, post(patients, "/v1/search/patients", "limit=50&name={family}", ofFamily)},
	{"linked identities", Page, post(patients, "/v1/search/links", "patient={linked}^^^{linked-issuer}", ofPair)},

	{"C-FIND: patient ID", Page, find("PatientID={id}", ofPatient)},
	{"C-FIND: name", Page, find("PatientName={family}^{given}*", ofName)},
	{"C-FIND: birth date", Page, find("PatientBirthDate={born}", ofBirth)},
	{"C-FIND: accession", Page, find("AccessionNumber={accession}", theStudy)},
	{"C-FIND: accession, not yet migrated", Page, find("AccessionNumber={remote}", theRemote)},
	{"C-FIND: day and modality", Page, find("StudyDate={date}&ModalitiesInStudy={modality}", ofDay.and(ofModality))},

	{"QIDO-RS: first page", Page, qido("", all)},
	{"QIDO-RS: fifth page", Page, qido("offset=200", all)},
	{"QIDO-RS: patient ID", Page, qido("PatientID={id}", ofPatient)},
	{"QIDO-RS: family name", Page, qido("PatientName={family}*", ofFamily)},
	{"QIDO-RS: part of a name", Page, qido("PatientName=*{family}*", ofFamily)},
	{"QIDO-RS: fuzzy name", Page, qido("PatientName={given} {family}&fuzzymatching=true", ofName)},
	{"QIDO-RS: day", Page, qido("StudyDate={date}", ofDay)},
	{"QIDO-RS: rare modality", Page, qido("ModalitiesInStudy={rare}", rare)},
	{"QIDO-RS: series of a study", Page, shows("/dicom-web/studies/{uid}/series", nil, "{series}")},
	{"QIDO-RS: instance", Page, shows("/dicom-web/instances?SOPInstanceUID={instance}", nil, "{uid}")},

	{"FHIR: two pages", Page, get(studies, 2, "/fhir/ImagingStudy", "", all)},
	{"FHIR: patient", Page, fhir("patient={id}..{issuer}&_sort=-started", ofPatient.by(newest))},
	{"FHIR: linked patient", Page, fhir("patient.identifier={linked-issuer}|{linked}", ofPair)},
	{"FHIR: accession", Page, fhir("identifier={accession}", theStudy)},
	{"FHIR: day and modality", Page, fhir("started={date-iso}&modality={modality}", ofDay.and(ofModality))},
	{"FHIR: poll for changes", Page, fhir("_lastUpdated=gt{filled}", theCorrected)},
	{"FHIR: patients by name", Page, get(patients, 1, "/fhir/Patient", "family={family}", ofFamily)},
	{"FHIR: patients by birth date", Page, get(patients, 1, "/fhir/Patient", "birthdate={born-iso}", ofBirth)},
	{"FHIR: a patient's reports", Page, get(studies, 1, "/fhir/DiagnosticReport", "patient={id}..{issuer}", none)},

	{"worklist: station and day", Page, worklist("", stepDay+"&"+stepStation, orderDay.and(orderStation))},
	{"worklist: modality and day", Page, worklist("", stepDay+"&Modality={order-modality}", orderDay.and(orderModality))},
	{"worklist: station", Page, worklist("", stepStation, orderStation)},
	{"worklist: accession", Page, worklist("AccessionNumber={order}", "", theOrder)},
	{"worklist: patient ID", Page, worklist("PatientID={order-id}", "", orderPatient)},
	{"worklist: name", Page, worklist("PatientName={order-family}*", "", orderFamily)},
	{"worklist: list", Page, get(orders, 1, "/v1/worklist", "limit=50", all)},
	{"worklist: list of a day", Page, get(orders, 1, "/v1/worklist", "limit=50&date={order-date}", orderDay)},

	{"HL7 log: two pages", Page, get(messages, 2, "/v1/hl7/messages", "page-size=50", all.by(newest))},
	{"HL7 log: failed", Page, hl7Log("state=failed", failed)},
	{"HL7 log: patient", Page, hl7Log("patient={message-patient}", messagePatient)},
	{"HL7 log: type", Page, hl7Log("type=ORM^O01", placedOrder)},
	{"HL7 log: control ID", Page, hl7Log("control-id={message}", theMessage)},

	{"quality control: a page", Page, shows("/v1/search/questions", fields{}, `"total"`)},
	{"quality control: questions", Page, questions},
	{"quality control: history", Page, shows("/v1/corrections?page-size=50", nil, `"study correct"`)},
	{"shared links", Page, get(links, 1, "/v1/shares", "page-size=50", all)},
	{"shared links: study", Page, get(links, 1, "/v1/shares", "study={shared}", theShared)},
	{"queue: summary", Page, shows("/v1/queue", nil, Peer)},
	{"queue: list", Page, shows("/v1/queue/list", fields{}, "{uid}")},
	{"queue: study", Page, shows("/v1/queue/list", fields{"study": "{uid}"}, "{uid}")},

	{"status", Overview, shows("/v1/status", nil, `"received_bytes"`)},
	{"doctor", Overview, shows("/v1/doctor", fields{}, `"findings"`)},
	{"first page: capacity", Overview, shows("/v1/capacity", nil, `"sites"`)},
	{"first page: protection", Overview, shows("/v1/survive?weakest=0", nil, `:{studies}`)},
	{"statistics", Overview, shows("/v1/statistics", nil, `"{modality}"`)},
	{"migrations", Overview, shows("/v1/migrations", nil, `"paused"`)},
	{"metrics", Overview, shows("/metrics", nil, "osteon_ring_leader")},

	{"store a study", Change, store},
	{"HL7: update a patient", Change, update},
	{"HL7: place an order", Change, order},
	{"merge two patients", Change, merge},
	{"erase a patient", Change, erase},
}

const (
	stepDay     = "ScheduledProcedureStepStartDate={order-date}"
	stepStation = "ScheduledStationAETitle={station}"
)
