package node

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/ingest"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/idp"
	"osteon/node/role"
	"osteon/raft/catalog"
)

// A fhirRing is one node with the studies of fhirStudies.
type fhirRing struct {
	*running
	client *admin.Client
	token  string // of an admin
}

var longPatientID = strings.Repeat("Ü/", 30)

// The study with the number N has the UID 2.25.88.N and the accession number ACC-N.
var fhirStudies = []struct{ patient, issuer, modality, date, time, offset string }{
	1: {"P-1", "NORTH", "CT", "20240301", "233000", "-0500"},
	2: {"P-1", "NORTH", "MR", "20240715", "0815", ""},
	3: {"P-1", "SOUTH", "CT", "20230101", "", ""},
	4: {"E9", "1.2.3.4", "US", "20220505", "120000.123", ""},
	5: {"OLD", "NORTH", "CR", "", "", ""},
	6: {"", "", "CT", "20200101", "", ""},
	7: {longPatientID, "NORTH", "XA", "20200102", "", ""},
	8: {"P*", "NORTH", "NM", "20200103", "", ""},
}

func newFHIRRing(t *testing.T) *fhirRing {
	n, client := registryNode(t, func(c *config.Config) {
		c.Search.Timezone, c.HL7.Listen, c.HL7.AnySender = "Europe/Berlin", "127.0.0.1:0", true
		c.Issuer = "NORTH" // a bare Patient id must not take it
	})
	f := &fhirRing{n, client, roleToken(t, client, admin.HTTPTokenRequest{Name: "root", Roles: []string{"admin"}})}
	for i := 1; i < len(fhirStudies); i++ {
		s, d, uid := fhirStudies[i], object(1), fmt.Sprint("2.25.88.", i)
		for tag, value := range map[dicom.Tag]string{
			dicom.StudyInstanceUID: uid, dicom.SeriesInstanceUID: uid + ".1", dicom.SOPInstanceUID: uid + ".1.1",
			dicom.PatientID: s.patient, dicom.IssuerOfPatientID: s.issuer, dicom.PatientName: "Doe^Jane^Q^Dr^Jr", dicom.PatientSex: "F",
			dicom.PatientBirthDate: "19700203", dicom.AccessionNumber: fmt.Sprint("ACC-", i), dicom.Modality: s.modality,
			dicom.StudyDate: s.date, dicom.StudyTime: s.time, dicom.TimezoneOffsetFromUTC: s.offset,
			dicom.SpecificCharacterSet: "ISO_IR 192", dicom.InstanceNumber: "0", dicom.Laterality: "L", dicom.BodyPartExamined: "KNEE",
			dicom.AdmissionID: fmt.Sprint("V", i/2),
		} {
			d.SetStrings(tag, value)
		}
		if s.modality == "MR" {
			region := &dicom.Dataset{}
			region.SetStrings(dicom.CodeValue, "72696002")
			region.SetStrings(dicom.CodingSchemeDesignator, "SCT")
			d.Set(dicom.Element{Tag: dicom.AnatomicRegionSequence, VR: dicom.SQ, Items: []*dicom.Dataset{region}})
		}
		data, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
		if err == nil {
			_, err = n.Archive().Put(t.Context(), ingest.PutRequest{Principal: n.socketCaller(), TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data)})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	await(t, "studies applied", func() bool { count, _ := n.Catalog().CountStudies(t.Context()); return count == len(fhirStudies)-1 })
	return f
}

// A fhirValue is decoded JSON.
type fhirValue struct{ v any }

// at follows a path such as entry.0.resource.id.
func (f fhirValue) at(path string) fhirValue {
	for step := range strings.SplitSeq(path, ".") {
		object, _ := f.v.(map[string]any)
		list, _ := f.v.([]any)
		f.v = object[step]
		if i, err := strconv.Atoi(step); err == nil && i < len(list) {
			f.v = list[i]
		}
	}
	return f
}

func (f fhirValue) String() string { return fmt.Sprint(f.v) }

func (f fhirValue) want(t *testing.T, values map[string]string) {
	t.Helper()
	for path, want := range values {
		if got := f.at(path).String(); got != want {
			t.Errorf("%s is %.200q, want %.200q", path, got, want)
		}
	}
}

// ids returns the ids in a Bundle, with the UIDs of studies cut to their numbers.
func (f fhirValue) ids() (ids []string) {
	entries, _ := f.at("entry").v.([]any)
	for _, e := range entries {
		ids = append(ids, strings.TrimPrefix(fhirValue{e}.at("resource.id").String(), "2.25.88."))
	}
	return ids
}

var (
	fhirID        = regexp.MustCompile(`^[A-Za-z0-9.-]{1,64}$`)
	zonelessClock = regexp.MustCompile(`^\d{4}-\d\d-\d\dT[\d:.]+$`)
)

// checkFHIRShape looks for the faults that the validators miss.
func checkFHIRShape(t *testing.T, path string, v any) {
	t.Helper()
	bad := v == nil
	switch v := v.(type) {
	case string:
		bad = v == "" || zonelessClock.MatchString(v) || strings.HasSuffix(path, ".id") && !fhirID.MatchString(v)
	case []any:
		bad = len(v) == 0
		for _, item := range v {
			checkFHIRShape(t, path, item)
		}
	case map[string]any:
		bad = len(v) == 0
		for name, item := range v {
			checkFHIRShape(t, path+"."+name, item)
		}
	}
	if bad {
		t.Errorf("%s is %#v, which FHIR forbids", path, v)
	}
}

func (f *fhirRing) get(t *testing.T, token, path string, wantStatus int) fhirValue {
	t.Helper()
	code, text := askWith(t, f.running, token, "GET", "/fhir/"+path, "")
	var answer fhirValue
	if err := json.Unmarshal([]byte(text), &answer.v); err != nil || code != wantStatus {
		t.Errorf("%s: %d %.300s, want %d", path, code, text, wantStatus)
	}
	if code != http.StatusOK && answer.at("resourceType").String() != "OperationOutcome" {
		t.Errorf("%s: the error is no OperationOutcome: %.300s", path, text)
	}
	checkFHIRShape(t, path, answer.v)
	return answer
}

// finds checks the ids that searches return, in any order.
func (f *fhirRing) finds(t *testing.T, token string, searches map[string]string) {
	t.Helper()
	for path, want := range searches {
		if got := strings.Join(slices.Sorted(slices.Values(f.get(t, token, path, 200).ids())), " "); got != want {
			t.Errorf("%s finds %q, want %q", path, got, want)
		}
	}
}

// send passes an HL7 message to the node and wants AA.
func (f *fhirRing) send(t *testing.T, kind, id string, segments ...string) {
	t.Helper()
	address, _ := f.servers.HL7Addresses()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "\vMSH|^~\\&|HIS|NORTH|OSTEON||20240801120000+0200||%s|%s|P|2.5\r%s\r\x1c\r", kind, id, strings.Join(segments, "\r"))
	ack := make([]byte, 4096)
	if n, err := conn.Read(ack); err != nil || !bytes.Contains(ack[:n], []byte("MSA|AA")) {
		t.Fatalf("%s: %q, %v", kind, ack[:n], err)
	}
}

// TestFHIR runs its steps in order, because the later ones change the ring.
func TestFHIR(t *testing.T) {
	t.Parallel()
	f := newFHIRRing(t)
	t.Run("resources", f.testResources)
	t.Run("search", f.testSearch)
	t.Run("chains", f.testChains)
	t.Run("paging", f.testPaging)
	t.Run("cursors", f.testCursors)
	t.Run("errors", f.testErrors)
	t.Run("merges and links", f.testIdentities)
	t.Run("reports", f.testReports)
	t.Run("roles and audit", f.testRoles)
	t.Run("SMART", f.testSMART)
}

func (f *fhirRing) testResources(t *testing.T) {
	f.get(t, "", "metadata", 200).want(t, map[string]string{"fhirVersion": "4.0.1", "rest.0.resource.0.type": "ImagingStudy"})
	f.get(t, f.token, "ImagingStudy/2.25.88.1", 200).want(t, map[string]string{
		"identifier.0.value": "urn:oid:2.25.88.1", "identifier.1.type.coding.0.code": "ACSN", "identifier.1.value": "ACC-1",
		"started": "2024-03-01T23:30:00-05:00", "subject.reference": "Patient/P-1..NORTH", "modality.0.code": "CT",
		"numberOfInstances": "1", "series.0.uid": "2.25.88.1.1", "series.0.modality.code": "CT", "series.0.instance.0.number": "0",
		"series.0.instance.0.sopClass.code": "urn:oid:" + object(1).String(dicom.SOPClassUID), "series.0.bodySite.display": "KNEE",
	})
	f.get(t, f.token, "ImagingStudy/2.25.88.2", 200).want(t, map[string]string{"started": "2024-07-15T08:15:00+02:00"})
	f.get(t, f.token, "ImagingStudy/2.25.88.3", 200).want(t, map[string]string{"started": "2023-01-01"})
	f.get(t, f.token, "ImagingStudy/2.25.88.6", 200).want(t, map[string]string{"subject.reference": "<nil>"})
	f.get(t, f.token, "Patient/P-1..NORTH", 200).want(t, map[string]string{
		"identifier.0.system": "urn:osteon:issuer:NORTH", "name.0.text": "Dr Jane Q Doe Jr", "gender": "female", "birthDate": "1970-02-03",
	})
	long := f.get(t, f.token, "ImagingStudy/2.25.88.7", 200).at("subject.reference").String()
	f.get(t, f.token, long, 200).want(t, map[string]string{"identifier.0.value": longPatientID})
	f.get(t, f.token, "Endpoint/dicom-web", 200).want(t, map[string]string{"address": "http://" + f.servers.HTTPAddress() + "/dicom-web"})
}

func (f *fhirRing) testSearch(t *testing.T) {
	f.finds(t, f.token, map[string]string{
		"ImagingStudy":                                                    "1 2 3 4 5 6 7 8",
		"ImagingStudy?patient=P-1..NORTH":                                 "1 2",
		"ImagingStudy?subject=Patient/P-1..SOUTH":                         "3",
		"ImagingStudy?patient=P-1":                                        "",
		"ImagingStudy?patient.identifier=NORTH|P-1":                       "1 2",
		"ImagingStudy?patient.identifier=urn:osteon:issuer:SOUTH|P-1":     "3",
		"ImagingStudy?patient.identifier=urn:oid:1.2.3.4|E9":              "4",
		"ImagingStudy?patient.identifier=E9,OLD":                          "4 5",
		"ImagingStudy?patient.identifier=|E9":                             "",
		"ImagingStudy?patient.identifier=WEST|P-1":                        "",
		"ImagingStudy?patient.identifier=NORTH|P*":                        "8",
		"ImagingStudy?identifier=urn:dicom:uid|urn:oid:2.25.88.2":         "2",
		"ImagingStudy?identifier=ACC-3,urn:oid:2.25.88.4,2.25.88.5":       "3 4 5",
		"ImagingStudy?identifier=ACC-*":                                   "",
		"ImagingStudy?identifier=ACC-1&identifier=ACC-2":                  "",
		"ImagingStudy?modality=MR,US":                                     "2 4",
		"ImagingStudy?modality=other|CT":                                  "",
		"ImagingStudy?started=2024":                                       "1 2",
		"ImagingStudy?started=2024-03-01":                                 "1",
		"ImagingStudy?started=2024-03-02T04:30:00Z":                       "1",
		"ImagingStudy?started=ge2023-01-01&started=lt2024-07-15":          "1 3",
		"ImagingStudy?started=gt2024-07-15T08:14:59+02:00":                "2",
		"ImagingStudy?started=ge2025&started=le2020":                      "",
		"ImagingStudy?_lastUpdated=gt2001-01-01&modality=CT":              "1 3 6",
		"ImagingStudy?_lastUpdated=lt2001-01-01":                          "",
		"ImagingStudy?patient=P-1..NORTH&_include=*":                      "1 2 P-1..NORTH dicom-web",
		"ImagingStudy?_id=2.25.88.1&_include=ImagingStudy:endpoint":       "1 dicom-web",
		"Patient?identifier=P-1":                                          "P-1..NORTH P-1..SOUTH",
		"Patient?identifier=SOUTH|P-1&_lastUpdated=gt2001-01-01T00:00:00": "P-1..SOUTH",
		"Patient?identifier=nobody":                                       "",
	})
	const south = "Patient?identifier=SOUTH|P-1&"
	f.finds(t, f.token, map[string]string{
		"ImagingStudy?series=2.25.88.3.1&_include=ImagingStudy:subject&_include=ImagingStudy:referrer": "3 P-1..SOUTH",
		"ImagingStudy?instance=urn:oid:2.25.88.2.1.1&_revinclude=Provenance:target":                    "2",
		"ImagingStudy?modality=MR&dicom-class=" + object(1).String(dicom.SOPClassUID):                  "2",
		south + "_revinclude=ImagingStudy:patient&_include:iterate=ImagingStudy:endpoint":              "3 P-1..SOUTH dicom-web",

		"ImagingStudy?dicom-class=1.2": "", "Patient/P-1..NORTH/ImagingStudy?modality=CT": "1",
		south + "name:contains=AN&family:exact=Doe&active=true": "P-1..SOUTH", south + "gender=male": "",
		"Patient?family=jane": "", "Patient?given:exact=jane": "", "Patient?birthdate=1970-02-04": "",
		"Endpoint?status=active&connection-type=dicom-wado-rs": "dicom-web",
	})
	f.get(t, f.token, "Patient?family=d%C3%B6&given=JA&birthdate=1970-02&gender=female&_sort=family,-_id", 200).
		want(t, map[string]string{"total": "6", "entry.1.resource.id": "P-1..SOUTH"})
	f.get(t, f.token, "Patient?_summary=count", 200).want(t, map[string]string{"total": "6", "entry": "<nil>"})
}

func (f *fhirRing) testChains(t *testing.T) {
	for search, want := range map[string]string{
		"patient.name=doe+jane":                         "1 2 3 4 5 7 8",
		"patient.family=jane":                           "",
		"patient.gender=female&modality=CT":             "1 3",
		"patient._id=P-1..SOUTH&patient.birthdate=1970": "3",
		"patient=P-1..SOUTH&patient.birthdate=1971":     "",
		"subject:Patient.given:exact=Jane&started=2024": "1 2",
		"basedon:ServiceRequest.identifier=ACC-2":       "2",
		"encounter:identifier=V1":                       "2 3",
		"bodysite=knee&modality=US":                     "4",
		"bodysite=HEAD":                                 "",
		"endpoint=Endpoint/dicom-web&modality=US":       "4",
		"endpoint=other":                                "",
	} {
		f.finds(t, f.token, map[string]string{"ImagingStudy?" + search: want})
	}
	f.get(t, f.token, "ImagingStudy?bodysite=http://snomed.info/sct|72696002", 200).want(t, map[string]string{
		"total": "1", "entry.0.resource.series.0.bodySite.code": "72696002", "entry.1.search.mode": "outcome",
	})
	f.get(t, f.token, "DiagnosticReport?encounter=Encounter/1", 200).
		want(t, map[string]string{"total": "0", "entry.0.resource.issue.0.severity": "warning"})
	f.get(t, f.token, "ImagingStudy?encounter.identifier=NORTH|V1", 400)
}

func (f *fhirRing) testPaging(t *testing.T) {
	for first, want := range map[string]string{"ImagingStudy?_count=3&_sort=-started": "2 1 3 4 8 7 6 5", "ImagingStudy?_count=2&modality=CT": "1 3 6"} {
		var ids []string
		for path := first; path != "<nil>"; {
			page := f.get(t, f.token, path, 200)
			page.want(t, map[string]string{"total": fmt.Sprint(len(strings.Fields(want)))})
			ids, path = append(ids, page.ids()...), strings.TrimPrefix(page.at("link.1.url").String(), "http://"+f.servers.HTTPAddress()+"/fhir/")
		}
		if !strings.Contains(first, "_sort") {
			slices.Sort(ids)
		}
		if got := strings.Join(ids, " "); got != want {
			t.Errorf("%s: the pages hold %q, want %q", first, got, want)
		}
	}
}

// testCursors wants the same matches from pages of one as from one large page.
func (f *fhirRing) testCursors(t *testing.T) {
	for _, count := range []func(context.Context, catalog.CountStep) (bool, error){f.Catalog().CountChanges, f.Catalog().CountOldStudies} {
		if _, err := count(t.Context(), catalog.CountStep{Rows: 1e6}); err != nil {
			t.Fatal(err)
		}
	}
	for _, search := range []string{
		"ImagingStudy?", "ImagingStudy?_lastUpdated=gt2000&", "ImagingStudy?patient.name=doe&_total=accurate&",
		"Patient?", "Patient?family=doe&", "Patient?_lastUpdated=lt2200&",
	} {
		var got []string
		want := f.get(t, f.token, search, 200).ids()
		for path := search + "_count=1"; path != "<nil>" && len(got) <= len(want); {
			if strings.Contains(path, "_cursor=") != (got != nil) {
				t.Errorf("%s: want a cursor in each next link", path)
			}
			cursor, _, _ := strings.Cut(path[max(0, strings.Index(path, "_cursor=")):], "&")
			place, _ := base64.RawURLEncoding.DecodeString(cursor[strings.LastIndex(cursor, ".")+1:])
			if strings.Contains(string(place), "2.25.") {
				t.Errorf("%s: the cursor names a study: %q", search, place)
			}
			if len(got) == 1 { // a client that sets its own offset
				f.finds(t, f.token, map[string]string{strings.Replace(path, "_offset=1", "_offset=2", 1): want[2]})
			}
			page := f.get(t, f.token, path, 200)
			page.want(t, map[string]string{"total": fmt.Sprint(len(want))})
			got = append(got, page.ids()...)
			path = strings.TrimPrefix(page.at("link.1.url").String(), "http://"+f.servers.HTTPAddress()+"/fhir/")
		}
		if len(got) < 3 || !slices.Equal(got, want) {
			t.Errorf("%s: the pages hold %v, want %v", search, got, want)
		}
	}
	f.get(t, f.token, "ImagingStudy?_cursor=x", 400)
	f.get(t, f.token, "ImagingStudy?_offset=1&_cursor=1.1.0.0.0.AAAA", 400)
	f.get(t, f.token, "Patient?_offset=1&_cursor=1.1.0.0.0."+strings.Repeat("A", 80), 400)
}

func (f *fhirRing) testErrors(t *testing.T) {
	for path, want := range map[string]int{
		"ImagingStudy/2.25.404": 404, "ImagingStudy/*": 404, "Patient/nobody": 404, "DiagnosticReport/2.25.88.1.1.1": 404, "Observation": 404, "": 404,
		"ImagingStudy?pateint=P-1": 400, "ImagingStudy?patient=": 400, "ImagingStudy?started=yesterday": 400, "ImagingStudy?_count=-1": 400,
		"ImagingStudy?patient.identifier=P-1": 400, "ImagingStudy?_include=Patient:link": 400, "Endpoint?_sort=_lastUpdated": 400,
		"ImagingStudy?_format=xml": 406, ".well-known/smart-configuration": 404,
	} {
		f.get(t, f.token, path, want)
	}
	f.get(t, "wrong", "ImagingStudy", 401)
	if code, text := askWith(t, f.running, f.token, "PUT", "/fhir/Patient/1", "{}"); code != 405 || !strings.Contains(text, "OperationOutcome") {
		t.Errorf("PUT: %d %s", code, text)
	}
}

func (f *fhirRing) testIdentities(t *testing.T) {
	before := f.get(t, f.token, "ImagingStudy/2.25.88.5", 200).at("meta.lastUpdated").String()
	f.send(t, "ADT^A40", "1", "PID|||P-1^^^NORTH", "MRG|OLD^^^NORTH")
	f.send(t, "ADT^A04", "2", "PID|||NEW^^^NORTH||Roe^Ann||19800101|F")
	await(t, "the messages are applied", func() bool {
		return len(f.get(t, f.token, "ImagingStudy?patient=P-1..NORTH", 200).ids()) == 3 && f.get(t, f.token, "Patient?identifier=NORTH|NEW", 200).ids() != nil
	})
	change := identity.Change{Patient: catalog.PatientKey{Issuer: "NORTH", ID: "P-1"}, Other: catalog.PatientKey{Issuer: "1.2.3.4", ID: "E9"}, Why: "one person"}
	if _, err := f.Archive().Identities().Link(t.Context(), f.socketCaller(), change); err != nil {
		t.Fatal(err)
	}
	f.finds(t, f.token, map[string]string{
		"ImagingStudy?patient.identifier=NORTH|OLD":           "1 2 4 5",
		"ImagingStudy?patient=OLD..NORTH":                     "1 2 4 5",
		"ImagingStudy?patient.identifier=E9":                  "1 2 4 5",
		"ImagingStudy?patient.identifier=SOUTH|P-1":           "3",
		"ImagingStudy?_id=2.25.88.5&_lastUpdated=gt" + before: "5",
		"Patient?identifier=NORTH|OLD":                        "P-1..NORTH",
	})
	f.get(t, f.token, "Patient/OLD..NORTH", 200).want(t, map[string]string{"active": "false", "link.0.type": "replaced-by", "link.0.other.reference": "Patient/P-1..NORTH"})
	f.get(t, f.token, "Patient/P-1..NORTH", 200).want(t, map[string]string{"link.0.type": "seealso", "identifier.1.use": "old", "identifier.1.value": "OLD"})
	f.get(t, f.token, "Patient/NEW..NORTH", 200).want(t, map[string]string{"name.0.family": "Roe"})
	f.finds(t, f.token, map[string]string{"Patient?identifier=NORTH|NEW&_lastUpdated=gt2001": "NEW..NORTH"})
}

func (f *fhirRing) testReports(t *testing.T) {
	file := func(id, accession, state, want string, observations ...string) (report fhirValue) {
		obr := "OBR|1|||K^Knee" + strings.Repeat("|", 14) + accession + strings.Repeat("|", 7) + state
		f.send(t, "ORU^R01", id, append([]string{"PID|||P-1^^^NORTH", obr}, observations...)...)
		await(t, "the report is filed", func() bool {
			found := f.get(t, f.token, "DiagnosticReport?identifier="+accession, 200)
			report = found.at("entry.0.resource")
			return len(found.ids()) == 1 && report.at("status").String() == want && report.at(fmt.Sprint("presentedForm.", len(observations)-1)).v != nil
		})
		return report
	}
	first := file("3", "ACC-1", "P", "preliminary", "OBX|1|TX|||Maybe a tear.").at("id").String()
	const draft = "Replaced: Preliminary report"
	marks := func(want int) {
		for _, path := range []string{"/dicom-web/studies/2.25.88.1/series", "/dicom-web/studies/2.25.88.1/metadata", "/fhir/ImagingStudy/2.25.88.1"} {
			if code, text := askWith(t, f.running, f.token, "GET", path, ""); code != 200 || strings.Count(text, draft+",") != want || strings.Contains(text, "Replaced: Final") {
				t.Errorf("%s: %d %s, want %d replaced series", path, code, text, want)
			}
		}
	}
	marks(0)
	file("4", "ACC-1", "F", "final", "OBX|1|TX|||No tear.", "OBX|2|ED|||^application^pdf^Base64^"+base64.StdEncoding.EncodeToString([]byte("%PDF-1.4 x")))
	marks(1)
	report := f.get(t, f.token, "DiagnosticReport/"+first, 200)
	report.want(t, map[string]string{
		"status": "final", "conclusion": "No tear.", "code.text": "Knee",
		"imagingStudy.0.reference": "ImagingStudy/2.25.88.1", "subject.reference": "Patient/P-1..NORTH",
	})
	pdf, err := url.Parse(report.at("presentedForm.1.url").String())
	if err != nil {
		t.Fatal(err)
	}
	if code, text := askWith(t, f.running, f.token, "GET", pdf.Path, ""); code != 200 || text != "%PDF-1.4 x" {
		t.Errorf("the PDF: %d %q", code, text)
	}
	f.finds(t, f.token, map[string]string{
		"DiagnosticReport?patient.identifier=E9&date=2024-03": first, "DiagnosticReport?patient=P-1..SOUTH": "", "DiagnosticReport?status=preliminary": "",
		"DiagnosticReport?category=RAD&issued=gt2001&_sort=-issued&_include=DiagnosticReport:result": first,
		"DiagnosticReport?category=http://loinc.org|LP29684-5&code=18748-4":                          first,

		"DiagnosticReport?status:not=entered-in-error": first, "DiagnosticReport?status:not=final": "",
		"DiagnosticReport?based-on.identifier=ACC-1&patient.name=doe": first,
		"Patient?_id=P-1..NORTH&_revinclude=DiagnosticReport:subject": first + " P-1..NORTH",

		"DiagnosticReport?category=LAB": "", "DiagnosticReport?code=1-1": "", "DiagnosticReport?issued=lt2001": "",
	})
}

func (f *fhirRing) testRoles(t *testing.T) {
	east := roleToken(t, f.client, admin.HTTPTokenRequest{Name: "east", Roles: []string{"read"}, Issuers: []string{"1.2.3.4"}})
	f.finds(t, east, map[string]string{
		"ImagingStudy": "4", "ImagingStudy?patient.identifier=E9": "4", "ImagingStudy?patient=P-1..NORTH": "", "ImagingStudy?identifier=ACC-1": "",
		"ImagingStudy?patient.identifier=P-1": "", "Patient?_include=*": "E9..1.2.3.4", "Patient?identifier=NORTH|NEW": "", "DiagnosticReport": "",
	})
	f.finds(t, east, map[string]string{
		"Patient?name=doe&_revinclude=ImagingStudy:subject": "4 E9..1.2.3.4", "ImagingStudy?series=2.25.88.1.1": "",
		"ImagingStudy?patient.name=doe": "4", "Patient?_revinclude=DiagnosticReport:patient": "E9..1.2.3.4",
	})
	f.get(t, east, "Patient/E9..1.2.3.4", 200).want(t, map[string]string{"link": "<nil>"})
	for _, path := range []string{"ImagingStudy/2.25.88.1", "Patient/P-1..NORTH", "Patient/OLD..NORTH"} {
		f.get(t, east, path, 404)
	}
	f.get(t, roleToken(t, f.client, admin.HTTPTokenRequest{Name: "ops", Roles: []string{"operator"}}), "ImagingStudy", 403)
	await(t, "the audit log has the search", func() bool {
		_, text := askWith(t, f.running, f.token, "GET", "/api/v1/audit?user=east&study=2.25.88.4", "")
		return strings.Contains(text, "FHIR search ImagingStudy") && strings.Contains(text, "E9")
	})
	await(t, "the audit log names the study of the refused read", func() bool {
		_, text := askWith(t, f.running, f.token, "GET", "/api/v1/audit?user=east&study=2.25.88.1", "")
		return strings.Contains(text, "FHIR read ImagingStudy")
	})
}

// provider registers an OpenID provider, and returns a function that signs its access tokens.
func (f *fhirRing) provider(t *testing.T) func(patient any, scope string, groups ...string) string {
	public, key, _ := ed25519.GenerateKey(nil)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		self := "http://" + r.Host
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(map[string]any{
			"issuer": self, "authorization_endpoint": self + "/auth", "token_endpoint": self + "/token", "jwks_uri": self + "/keys",
			"keys": []any{jose.JSONWebKey{Key: public}},
		})
	}))
	t.Cleanup(server.Close)
	spec := idp.Spec{Name: "ehr", OIDC: &idp.OIDCSpec{Issuer: server.URL, ClientID: "osteon"}, Groups: []idp.Mapping{
		{Group: "admins", Grant: role.Grant{Role: role.Admin}}, {Group: "east", Grant: role.Grant{Role: role.Clinician, Issuers: []string{"1.2.3.4"}}},
	}}
	if _, err := f.client.AddProvider(t.Context(), idp.Registration{Spec: spec, Secret: "secret"}); err != nil {
		t.Fatal(err)
	}
	f.get(t, "", ".well-known/smart-configuration", 200).want(t, map[string]string{
		"token_endpoint": server.URL + "/token", "capabilities.0": "launch-standalone",
	})
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return func(patient any, scope string, groups ...string) string {
		payload, _ := json.Marshal(map[string]any{
			"iss": server.URL, "aud": "osteon", "sub": "jane", "exp": time.Now().Add(time.Hour).Unix(), "patient": patient, "scope": scope, "groups": groups,
		})
		signed, err := signer.Sign(payload)
		if err != nil {
			t.Fatal(err)
		}
		token, _ := signed.CompactSerialize()
		return token
	}
}

func (f *fhirRing) testSMART(t *testing.T) {
	sign := f.provider(t)
	for _, c := range []struct{ token, studies string }{
		{sign("P-1..NORTH", "launch/patient patient/*.read"), "1 2 4 5"},
		{sign("OLD^^^NORTH", "patient/ImagingStudy.rs", "admins"), "1 2 4 5"},
		{sign("Patient/P-1..SOUTH", "user/*.read", "admins"), "3"},
		{sign("P-1..NORTH", "patient/*.read", "east"), "4"},
		{sign("P*^^^NORTH", "patient/*.*"), "8"},
		{sign("P-1", "patient/*.read"), ""},
		{sign("^^^", "patient/*.read"), ""},
	} {
		f.finds(t, c.token, map[string]string{"ImagingStudy": c.studies})
		_, listed := askWith(t, f.running, c.token, "GET", "/dicom-web/studies", "")
		for i := 1; i < len(fhirStudies); i++ {
			uid, want := fmt.Sprint("2.25.88.", i), strings.Contains(c.studies, fmt.Sprint(i))
			read, _ := askWith(t, f.running, c.token, "GET", "/fhir/ImagingStudy/"+uid, "")
			retrieved, _ := askWith(t, f.running, c.token, "GET", "/dicom-web/studies/"+uid, "")
			if strings.Contains(listed, `"`+uid+`"`) != want || (read == 200) != want || (retrieved == 200) != want {
				t.Errorf("a token for the studies %q, at study %d: read %d, retrieve %d, list %.80s", c.studies, i, read, retrieved, listed)
			}
		}
		for _, route := range []string{"GET /api/v1/status", "GET /api/v1/audit", "GET /api/v1/studies", "POST /dicom-web/studies", "DELETE /dicom-web/studies/2.25.88.1", "GET /dicom-web/workitems"} {
			method, path, _ := strings.Cut(route, " ")
			if code, text := askWith(t, f.running, c.token, method, path, ""); code != 403 {
				t.Errorf("%s: %d %.100s, want 403", route, code, text)
			}
		}
	}
	f.testEveryRouteWith(t, sign("P-1..SOUTH", "patient/*.* user/*.*", "admins"))
	f.finds(t, sign("P-1..SOUTH", "patient/Patient.read"), map[string]string{"Patient?name=doe&_revinclude=ImagingStudy:patient": "P-1..SOUTH"})
	images := sign("P-1..SOUTH", "patient/ImagingStudy.read")
	f.finds(t, images, map[string]string{"ImagingStudy?_include=*": "3 dicom-web", "ImagingStudy?patient=P-1..NORTH": "", "ImagingStudy?patient.identifier=P-1": "3"})
	f.get(t, images, "Patient/P-1..SOUTH", 403)
	f.get(t, images, "ImagingStudy?patient.birthdate=1970", 403)
	f.finds(t, sign("P-1..NORTH", "patient/Patient.read"), map[string]string{"Patient?_id=P-1..NORTH&_revinclude=*": "P-1..NORTH"})
	f.get(t, images, "DiagnosticReport", 403)
	f.finds(t, sign("NEW..NORTH", "patient/*.read"), map[string]string{"Patient": "NEW..NORTH", "DiagnosticReport": ""})
	if found := f.get(t, sign("P-1..NORTH", "patient/DiagnosticReport.read"), "DiagnosticReport", 200); found.at("entry.0.resource.conclusion").String() != "No tear." {
		t.Errorf("the patient's own report: %v", found)
	}
	for _, scope := range []string{"patient/Observation.read", "patient/*.write", "patient/ImagingStudy.rs?modality=CT", "user/*.read"} {
		token := sign("P-1..SOUTH", scope)
		f.get(t, token, "ImagingStudy", 403)
		if code, _ := askWith(t, f.running, token, "GET", "/dicom-web/studies/2.25.88.3", ""); code != 403 {
			t.Errorf("the scope %s retrieves with %d, want 403", scope, code)
		}
	}
	for _, patient := range []any{nil, "", 7} {
		f.get(t, sign(patient, "patient/*.read", "admins"), "ImagingStudy", 401)
	}
}

// testEveryRouteWith checks that a token for the patient of study 3 shows no other patient's data.
func (f *fhirRing) testEveryRouteWith(t *testing.T, token string) {
	foreign := regexp.MustCompile(`2\.25\.88\.[^3]|NORTH|ACC-[^3]`)
	other := roleStudy{uid: "2.25.88.1", patient: "P-1", issuer: "NORTH"}
	for _, route := range f.api.Routes() {
		if !route.Guarded() {
			continue
		}
		if code, text := askRoute(t, f.running, token, route, other); code != 403 {
			t.Errorf("%s %s: %d %.100s, want 403", route.Method, route.Path, code, text)
		}
		if !route.OnPort {
			continue
		}
		if code, text := askWith(t, f.running, token, route.Method, "/admin"+pathParameter.ReplaceAllString(route.Path, "1"), "{}"); code != 403 {
			t.Errorf("%s /admin%s: %d %.100s, want 403", route.Method, route.Path, code, text)
		}
	}
	for _, path := range []string{
		"/dicom-web/studies?PatientID=P-1&includefield=all", "/dicom-web/series", "/dicom-web/instances", "/dicom-web/changes?since=0", "/changes?since=0",
		"/fhir/ImagingStudy?_include=*", "/fhir/ImagingStudy?identifier=urn:oid:2.25.88.3", "/fhir/Patient?identifier=P-1&_include=*",
	} {
		if code, text := askWith(t, f.running, token, "GET", path, ""); code != 200 || foreign.MatchString(text) || !strings.Contains(text, "2.25.88.3") && !strings.Contains(text, "SOUTH") {
			t.Errorf("%s: %d %.300s, want the token's patient alone", path, code, text)
		}
	}
	if _, text := askWith(t, f.running, token, "GET", "/dicom-web/studies/count", ""); strings.Join(regexp.MustCompile(`\d+`).FindAllString(text, -1), " ") != "1" {
		t.Errorf("the count of studies is %s, want 1", text)
	}
	const study, series, instance = "/dicom-web/studies/@", "/dicom-web/studies/@/series/@.1", "/dicom-web/studies/@/series/@.1/instances/@.1.1"
	for _, path := range []string{
		study + "/metadata", study + "/series", study + "/instances", study + "/bulkdata", series, series + "/metadata",
		instance, instance + "/metadata", instance + "/frames/1", instance + "/bulkdata/7FE00010", instance + "/rendered", study + "/thumbnail",
		"/dicom-web/studies/2.25.88.3/series/@.1/instances/@.1.1", "/dicom-web/instances?SOPInstanceUID=@.1.1",
		"/dicom-web/wado?requestType=WADO&contentType=application/dicom&studyUID=@&seriesUID=@.1&objectUID=@.1.1",
	} {
		// Another patient's study must look like one that does not exist.
		ask := func(uid string) (int, string) {
			return askWith(t, f.running, token, "GET", strings.ReplaceAll(path, "@", uid), "")
		}
		code, text := ask(other.uid)
		if missing, _ := ask("2.25.404"); code != missing || foreign.MatchString(text) {
			t.Errorf("%s: %d %.300s, want %d as for a missing study", path, code, text, missing)
		}
	}
	f.finds(t, token, map[string]string{"DiagnosticReport": "", "Patient": "P-1..SOUTH", "Patient?identifier=NORTH|OLD": "", "ImagingStudy?identifier=ACC-1": ""})
	f.get(t, token, "Patient/P-1..NORTH", 404)
	f.get(t, token, "DiagnosticReport/"+f.get(t, f.token, "DiagnosticReport", 200).ids()[0], 404)
}
