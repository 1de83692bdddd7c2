package main

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// longID does not fit a Patient ID together with a prefix and an issuer.
var longID = strings.Repeat("7", 62)

// newTwoHospitals returns a ring in which the device TEST belongs to EAST, and the file that the
// device gets for each study.
func newTwoHospitals(t *testing.T) (c *clinic, files []instance) {
	c = newEmptyClinic(t)
	for i, who := range []string{
		"6001 EAST GINKGO^GRETA 19430506 F", "6002 WEST GINKGO^GRETA 19430506 F", "6002 EAST HAZEL^HUGO 19800808 M",
		"60-1 FAR-WEST ELM^EDNA 19550607 F", longID + " WEST LARCH^LENA 19610203 F",
	} {
		c.examine(i+1, who)
		files = append(files, examOf(t, i+1, who))
	}
	c.does("patient link 6001^^^EAST 6002^^^WEST --reason one", "ae add TEST --allow store,query,retrieve --from 127.0.0.1 --issuer EAST")
	for i := range files {
		var err error
		if files[i].data, err = get(t.Context(), c.node, files[i]); err != nil {
			t.Fatal(err)
		}
	}
	return c, files
}

func TestADeviceFindsAStudyUnderTheIDOfItsFiles(t *testing.T) {
	t.Parallel()
	c, files := newTwoHospitals(t)
	wantIDsToAgree(t, c, files)
}

// A retrieval that waits for a migration takes another way through the archive.
func TestAForeignIDHoldsDuringAMigration(t *testing.T) {
	t.Parallel()
	c, files := newTwoHospitals(t)
	old, awaited := newEmptyClinic(t), examOf(t, 6, "6001 EAST GINKGO^GRETA 19430506 F")
	old.examine(6, "6001 EAST GINKGO^GRETA 19430506 F")
	const stranger = "6002 SOUTH MAPLE^MAX 19710203 M" // he has her number of WEST
	old.examine(7, stranger)
	old.does("ae add OSTEON --alias OLD --from 127.0.0.1 --allow query,retrieve")
	hours := time.Now().Add(6*time.Hour).Format("15:04-") + time.Now().Add(7*time.Hour).Format("15:04")
	c.does("ae add OLD --address "+old.node.DIMSE, "migrate start OLD --hours "+hours)
	(&testRing{t: t}).eventually("the source is listed", func() bool {
		got, _ := find(t.Context(), c.node, "STUDY", map[dicom.Tag]string{dicom.StudyInstanceUID: ""})
		return len(got) == len(files)+2
	})
	wantIDsToAgree(t, c, append(files, awaited))
	var out string
	(&testRing{t: t}).eventually("the fetched study is counted", func() bool { // the retrieval does not wait for that
		out = c.run("migrate", "status", "OLD", "--json").out
		return !strings.Contains(out, `"waiting": 2,`)
	})
	if !strings.Contains(out, `"waiting": 1,`) {
		t.Errorf("a retrieval has fetched a stranger's study: %s", out)
	}
}

// wantIDsToAgree checks that queries and retrievals use the Patient IDs in the files.
func wantIDsToAgree(t *testing.T, c *clinic, files []instance) {
	client, err := connect(t.Context(), c.node, append(contextFor(files[0]),
		dul.ProposedContext{ID: 3, AbstractSyntax: dimse.PatientRootFind, TransferSyntaxes: []string{files[0].syntax}},
		dul.ProposedContext{ID: 5, AbstractSyntax: dimse.PatientRootGet, TransferSyntaxes: []string{files[0].syntax}},
	), dul.Role{SOPClass: files[0].class, SCP: true})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	patientOf := func(d *dicom.Dataset) [2]string {
		return [2]string{d.String(dicom.PatientID), d.String(dicom.IssuerOfPatientID)}
	}
	filed := map[[2]string][]string{} // studies by the patient that their files name
	for _, in := range files {
		d, err := dicom.Decode(in.data, in.syntax, dicom.Limits{})
		if err != nil {
			t.Fatal(err)
		}
		filed[patientOf(d)] = append(filed[patientOf(d)], in.study)
		got, err := find(t.Context(), c.node, "STUDY", map[dicom.Tag]string{dicom.StudyInstanceUID: in.study, dicom.PatientID: "", dicom.IssuerOfPatientID: ""})
		if err != nil || len(got) != 1 || patientOf(got[0]) != patientOf(d) {
			t.Errorf("%s: the answer does not name %q: %v", in.study, patientOf(d), err)
		}
	}
	for patient, want := range filed {
		if isHash := len(patient[0]) > 32; isHash {
			if got, err := find(t.Context(), c.node, "STUDY", map[dicom.Tag]string{dicom.PatientID: patient[0]}); err == nil {
				t.Errorf("a query by a hash is not refused, and finds %d studies", len(got))
			}
			continue
		}
		for _, keys := range []map[dicom.Tag]string{{dicom.PatientID: patient[0]}, {dicom.PatientID: patient[0], dicom.IssuerOfPatientID: patient[1]}} {
			answers, err := find(t.Context(), c.node, "STUDY", keys)
			var got []string
			for _, d := range answers {
				got = append(got, d.String(dicom.StudyInstanceUID))
			}
			if slices.Sort(got); err != nil || !slices.Equal(got, want) {
				t.Errorf("%q finds %v, %v; want %v", keys, got, err, want)
			}
		}
		keys := dicom.ItemWith(dicom.QueryRetrieveLevel, "PATIENT", dicom.PatientID, patient[0])
		found := 0
		for d, err := range client.Find(t.Context(), dimse.QueryArgs{SOPClass: dimse.PatientRootFind, Identifier: keys}) {
			if found++; err != nil || d.String(dicom.PatientID) != patient[0] {
				t.Errorf("%q finds another patient: %v", patient, err)
			}
		}
		got, err := client.Get(t.Context(), dimse.QueryArgs{SOPClass: dimse.PatientRootGet, Identifier: keys},
			func(context.Context, *dimse.StoreRequest) dimse.StoreResponse { return dimse.StoreResponse{} }, nil)
		if found != 1 || err != nil || int(got.Counters.Completed) != len(want) {
			t.Errorf("%q finds %d patients, and retrieves %+v, %v; want %d instances", patient, found, got.Counters, err, len(want))
		}
	}
}

func TestAFileThatComesBackUnderItsForeignIDIsTheStoredObject(t *testing.T) {
	t.Parallel()
	c, files := newTwoHospitals(t)
	for _, in := range files {
		if got, err := store(t.Context(), c.node, in); err != nil || got.Status != dimse.StatusSuccess {
			t.Errorf("%s: got %04XH %q, %v", in.study, got.Status, got.ErrorComment, err)
		}
	}
	changed := files[3]
	changed.data = slices.Clone(changed.data)
	changed.data[len(changed.data)-1]++
	if _, err := store(t.Context(), c.node, changed); err != nil {
		t.Fatal(err)
	}
	if q := c.awaitQuestions(1, "--kind=digest"); q[0].Study != changed.study {
		t.Errorf("the question is %+v", q[0])
	}
	c.awaitQuestions(0, "--kind=patient") // that one question covers the changed file's other ID
	c.does("patient unlink 6001^^^EAST 6002^^^WEST --reason two")
	for _, in := range files { // one of them now names another person
		if _, err := store(t.Context(), c.node, in); err != nil {
			t.Fatal(err)
		}
	}
	c.awaitQuestions(2, "--kind=digest")
}

func TestTwoPeopleDoNotLeaveUnderOneID(t *testing.T) {
	t.Parallel()
	c := newEmptyClinic(t)
	var files []instance
	for i, e := range [][2]string{
		{"6002 - ELM^RALF 19800808 M", "--issuer EAST"}, {"6002 - ASH^ROSA 19430506 F", "--issuer WEST"},
		{"6003 - OAK^OLAF 19550607 M", "--issuer EAST"}, {"6003 - OAK^OLAF 19550607 M", ""},
		{"6004 - FIR^FRITZ 19610203 M", "--issuer EAST"}, {"6004 - YEW^YVONNE 19990909 F", ""},
	} {
		c.does("ae add TEST --allow store,query,retrieve --from 127.0.0.1 --replace " + e[1])
		c.examine(i+1, e[0])
		files = append(files, examOf(t, i+1, e[0]))
	}
	for _, tt := range []struct{ setup, want string }{
		{"ae add EASTCT --from 10.1.0.1 --issuer EAST", "6002/EAST XWEST-6002/WEST 6003/EAST 6003/ XEAST-6004/EAST 6004/"},
		{"ae add WESTCT --from 10.2.0.1 --issuer WEST", "XEAST-6002/EAST XWEST-6002/WEST 6003/EAST 6003/ XEAST-6004/EAST 6004/"},
		{"ae add TEST --allow store,query,retrieve --from 127.0.0.1 --replace --issuer EAST", "6002/ XWEST-6002/WEST 6003/ 6003/ 6004/ X-6004/"},
		{"ae add TEST --allow store,query,retrieve --from 127.0.0.1 --replace --keep-foreign-ids", "6002/ 6002/ 6003/ 6003/ 6004/ 6004/"},
	} {
		c.does(tt.setup)
		var got []string
		var prefixed []instance
		for _, in := range files {
			var err error
			in.data, err = get(t.Context(), c.node, in)
			d, unread := dicom.Decode(in.data, in.syntax, dicom.Limits{})
			if err != nil || unread != nil {
				t.Fatal(err, unread)
			}
			if got = append(got, d.String(dicom.PatientID)+"/"+d.String(dicom.IssuerOfPatientID)); got[len(got)-1][0] == 'X' {
				prefixed = append(prefixed, in)
			}
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("after %s: got %s, want %s", tt.setup, got, tt.want)
		}
		if len(prefixed) > 0 {
			wantIDsToAgree(t, c, prefixed)
		}
	}
}

func TestANewObjectUnderAForeignIDIsAQuestion(t *testing.T) {
	t.Parallel()
	c, files := newTwoHospitals(t)
	made := examOf(t, 9, "XFAR-WEST-60-1 FAR-WEST ELM^EDNA 19550607 F", dicom.StudyInstanceUID, files[3].study)
	if got, err := store(t.Context(), c.node, made); err != nil {
		t.Fatal(got, err)
	}
	if q := c.awaitQuestions(1, "--kind=patient"); q[0].Study != files[3].study {
		t.Errorf("the question is %+v", q[0])
	}
}

func TestAnotherRingGetsNoPrefix(t *testing.T) {
	t.Parallel()
	old, c := newEmptyClinic(t), newEmptyClinic(t)
	old.examine(1, "6002 WEST ASH^ROSA 19430506 F")
	old.does("ae add OSTEON --alias OLD --from 127.0.0.1 --allow query,retrieve --issuer EAST")
	c.does("ae add OLD --address "+old.node.DIMSE, "migrate start OLD")
	var data []byte
	in := examOf(t, 1, "6002 WEST ASH^ROSA 19430506 F")
	(&testRing{t: t}).eventually("the study is copied", func() bool {
		data, _ = get(t.Context(), c.node, in)
		return len(data) > 0
	})
	if strings.Contains(string(data), "XWEST") {
		t.Error("the other ring has stored the study under a prefix")
	}
}

func TestADeletionDoesNotGiveAnIDToAnotherPerson(t *testing.T) {
	t.Parallel()
	c := newEmptyClinic(t)
	people := []string{"6002 EAST ELM^RALF 19800808 M", "6002 WEST ASH^ROSA 19430506 F", "6002 EAST ELM^RALF 19800808 M"}
	for i, who := range people {
		c.examine(i+1, who)
	}
	for range 2 {
		for i, want := range map[int]string{1: "XWEST-6002", 2: "6002"} {
			got, err := find(t.Context(), c.node, "STUDY", map[dicom.Tag]string{dicom.StudyInstanceUID: examOf(t, i+1, people[i]).study, dicom.PatientID: ""})
			if err != nil || len(got) != 1 || got[0].String(dicom.PatientID) != want {
				t.Fatalf("%s does not leave as %s: %v, %v", people[i], want, got, err)
			}
		}
		c.run("study", "move", examOf(t, 1, people[0]).study, "--patient", "7^^^EAST", "--new", "--set", "PatientName=OAK^OLAF", "--reason", "test")
	}
	c.says("patient show 7^^^EAST", "OAK")
}
