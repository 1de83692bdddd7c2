package node

import (
	"bytes"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/node/admin"
	"osteon/node/config"
)

// A curatedNode is a node whose studies a test stores and corrects. Study n has the UID 2.25.n.
type curatedNode struct {
	*testing.T
	n      *running
	client *admin.Client
}

func newCuratedNode(t *testing.T, aes ...config.AE) curatedNode {
	n, client := registryNode(t, func(c *config.Config) { c.AEs = aes })
	return curatedNode{t, n, client}
}

func (c curatedNode) must(_ any, err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// store stores a study with two series. who is "ID ISSUER NAME BIRTHDATE".
func (c curatedNode) store(study int, who string) {
	c.Helper()
	c.storeOn("20200102", study, who)
}

func (c curatedNode) storeOn(date string, study int, who string) {
	c.Helper()
	uid, f := fmt.Sprint("2.25.", study), strings.Fields(who)
	for _, series := range []string{uid + ".1", uid + ".2"} {
		data, err := dicom.ItemWith(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.7", dicom.SOPInstanceUID, series+".1",
			dicom.StudyInstanceUID, uid, dicom.SeriesInstanceUID, series, dicom.StudyDate, date, dicom.PatientID, f[0],
			dicom.IssuerOfPatientID, f[1], dicom.PatientName, f[2], dicom.PatientBirthDate, f[3]).Encode(nil, dicom.ExplicitVRLittleEndian)
		c.must(nil, err)
		c.must(c.n.Archive().Put(c.Context(), ingest.PutRequest{TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data)}))
	}
	c.must(nil, c.n.Archive().Backlog().AwaitStudy(c.Context(), uid))
}

func (c curatedNode) correct(req admin.CorrectionRequest) (undo func()) {
	c.Helper()
	req.Why = "test"
	made, err := c.client.Correct(c.Context(), req)
	c.must(nil, err)
	return func() { c.must(c.client.UndoCorrection(c.Context(), made.Number, "test")) }
}

// token creates a token and returns the header that presents it.
func (c curatedNode) token(req admin.HTTPTokenRequest) []string {
	c.Helper()
	token, err := c.client.CreateHTTPToken(c.Context(), req)
	c.must(nil, err)
	return []string{"Authorization", "Bearer " + token.Token}
}

func (c curatedNode) readAs(user string, study int) {
	c.Helper()
	header := c.token(admin.HTTPTokenRequest{Name: user, Roles: []string{"clinician"}})
	if code, text := askHTTP(c.T, c.n, "GET", fmt.Sprintf("/dicom-web/studies/2.25.%d/metadata", study), header...); code != http.StatusOK {
		c.Fatal(code, text)
	}
}

// wantReaders checks who has read a patient's studies, oldest first.
func (c curatedNode) wantReaders(patient, want string) {
	c.Helper()
	await(c.T, fmt.Sprintf("the readers of %s are %q", patient, want), func() bool { return c.readers(patient) == want })
}

// readers may lag, because a read is recorded after its answer.
func (c curatedNode) readers(patient string) string {
	var got []string
	c.must(nil, c.client.EachAuditRecord(c.Context(), url.Values{"patient": {patient}, "page-size": {"2"}}, func(r audit.Record) error {
		if r.Operation == "WADO-RS" && len(r.Subjects) == 1 {
			got = append(got, r.User)
		}
		return nil
	}))
	slices.Reverse(got)
	return strings.Join(got, " ")
}

func TestAuditSearchFollowsThePerson(t *testing.T) {
	t.Parallel()
	c := newCuratedNode(t)
	for i, who := range []string{"G N", "H N", "G S", "X N", "Y N"} {
		c.store(i+1, who+" ROE^ANN 19500203")
		c.readAs(fmt.Sprint("r", i+1), i+1)
	}
	unmerge := c.correct(admin.CorrectionRequest{Kind: "patient merge", Patient: "G^^^N", To: "H^^^N"})
	time.Sleep(1100 * time.Millisecond) // the recorder remembers the patient of a study for a second
	c.readAs("merged", 1)
	for _, patient := range []string{"H^^^N", "H", "G^^^N"} {
		c.wantReaders(patient, "r1 r2 merged")
	}
	c.wantReaders("G^^^S", "r3")
	c.wantReaders("G", "r1 r2 r3 merged")
	unmerge()
	c.must(nil, c.client.Reject(t.Context(), "2.25.1", admin.RemovalRequest{Code: "113037"}))
	c.wantReaders("G^^^N", "r1 merged")
	c.wantReaders("H^^^N", "r2 merged") // that reader saw the name of H

	c.correct(admin.CorrectionRequest{Kind: "study move", Study: "2.25.4", To: "G^^^S"})
	moveBack := c.correct(admin.CorrectionRequest{Kind: "series move", Study: "2.25.5", Series: "2.25.5.1", ToStudy: "2.25.3"})
	c.readAs("rest", 5)
	c.readAs("moved", 3)
	c.must(nil, c.client.Delete(t.Context(), "2.25.4", admin.RemovalRequest{Force: true, Reason: "test"}))
	c.correct(admin.CorrectionRequest{Kind: "patient merge", Patient: "G^^^S", To: "NEW^^^S", New: true})
	c.wantReaders("NEW^^^S", "r3 r4 r5 moved")
	moveBack()
	c.readAs("back", 3)
	c.wantReaders("NEW^^^S", "r3 r4 moved back")
	c.wantReaders("Y^^^N", "r5 rest moved")
}

func TestListsOfUIDsAreOnRecord(t *testing.T) {
	t.Parallel()
	c := newCuratedNode(t)
	c.store(1, "G N ROE^ANN 19500203")
	c.store(2, "H N POE^BOB 19600304")
	askHTTP(t, c.n, "GET", "/dicom-web/changes?since=0")
	for range 20 {
		askHTTP(t, c.n, "GET", "/dicom-web/changes?since=1000")
	}
	for uid, err := range c.client.AllStudies(t.Context()) {
		c.must(uid, err)
	}
	await(t, "both lists are on record for the patient", func() bool {
		got := strings.Join(auditLines(t, c.client, "patient=G"), "\n")
		return strings.Contains(got, "query changes [{2.25.1 G N}]") && strings.Contains(got, "studies-after [{2.25.1 G N}]")
	})
	if got := strings.Join(auditLines(t, c.client, ""), "\n"); strings.Count(got, "query changes") != 2 {
		t.Errorf("the empty polls do not share one record:\n%s", got)
	}
}
