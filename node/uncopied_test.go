package node

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/migrate"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// migrating returns a node that has listed another node's studies, and copies none by itself.
// The studies have the numbers from 1 on.
//
// Each study has its own date, so a few queries prove the list complete. Avoid a round number of
// patients, such as five: it looks like a limit of the source, and ruling that out takes hundreds.
func migrating(t *testing.T, patients ...string) curatedNode {
	t.Parallel()
	old := newCuratedNode(t)
	for i, who := range patients {
		old.storeOn(fmt.Sprint(20200101+i), i+1, who)
	}
	c := newCuratedNode(t, config.AE{Title: "OSTEON", Address: old.n.servers.DIMSEAddress(), Issuer: "N"})
	hour := time.Now().Hour()
	hours := fmt.Sprintf("%02d:00-%02d:01", (hour+12)%24, (hour+12)%24)
	jobs := c.n.transfer.Migrations()
	c.must(jobs.Start(t.Context(), c.n.socketCaller(), migrate.Request{Source: "OSTEON", Hours: &hours}))
	defer func() {
		if t.Failed() {
			status, err1 := jobs.Summary(t.Context())
			n, err2 := jobs.Ledger().Count(t.Context(), "OSTEON")
			t.Logf("the job is %+v (error %v), and the ledger counts %+v (error %v)", status, err1, n, err2)
		}
	}()
	await(t, "the source is listed", func() bool {
		n, err := jobs.Ledger().Count(t.Context(), "OSTEON")
		_, listing := jobs.AllUncopied(t.Context(), catalog.PatientKey{ID: "G"})
		return err == nil && listing == nil && int(n.Studies) == len(patients)
	})
	return c
}

// wantFound checks the numbers of the studies that QIDO-RS finds.
func (c curatedNode) wantFound(query, want string, header ...string) {
	c.Helper()
	code, text := askHTTP(c.T, c.n, "GET", "/dicom-web/studies?"+query, header...)
	var got []string
	for _, m := range regexp.MustCompile(`"2\.25\.(\d)"`).FindAllStringSubmatch(text, -1) {
		got = append(got, m[1])
	}
	if slices.Sort(got); code >= 300 || strings.Join(got, " ") != want {
		c.Errorf("%s: status %d, found %q, want %q", query, code, got, want)
	}
}

func TestUncopiedStudiesFollowCorrections(t *testing.T) {
	c := migrating(t, "G N ROE^ANN 19500203", "G S SUD^SAM 19600304", "G N OTHER^OTTO 19700405",
		"T N HILL^HEIDI 19510607", "W N WRONG^WILL 19800506", "E E EAST^EVE 19900708")
	c.store(8, "G N ROE^ANN 19500203")
	c.store(9, "H N HILL^HEIDI 19510607")
	unmerge := c.correct(admin.CorrectionRequest{Kind: "patient merge", Patient: "G^^^N", To: "H^^^N"})
	c.wantFound("PatientID=H", "1 8 9")
	c.wantFound("PatientID=H*", "1 8 9")
	c.wantFound("PatientID=G", "2 3")
	c.wantFound("PatientName=HILL*", "1 4 8 9")
	c.wantFound("PatientName=ROE*", "")
	c.wantFound("PatientName=OTHER*", "3")
	unmerge()
	c.wantFound("PatientID=H", "9")
	c.wantFound("PatientName=ROE*", "1 8")

	for i, id := range []string{"T", "W"} { // as the rows of an ID table
		c.must(c.n.Archive().Curation().CorrectAhead(t.Context(), c.n.socketCaller(), catalog.Correction{
			ID: [16]byte{1, byte(i)}, Kind: catalog.MergePatient, KeepOwn: true,
			Patient: catalog.PatientKey{ID: id, Issuer: "N"}, To: catalog.PatientKey{ID: "H", Issuer: "N"},
		}))
	}
	c.wantFound("PatientID=H", "4 9")
	c.wantFound("PatientID=W&PatientName=WRONG*", "5")
	if got, err := c.n.transfer.Migrations().Uncopied(t.Context(), catalog.PatientKey{ID: "G", Issuer: "N"}); err != nil || !slices.Equal(got, []string{"2.25.1"}) {
		t.Errorf("the uncopied studies of G are %v, %v", got, err)
	}

	if got, err := c.client.PatientStudies(t.Context(), "H^^^N"); err != nil || !slices.Equal(got, []string{"2.25.4", "2.25.9"}) {
		t.Errorf("an erasure of H would name %v, %v", got, err)
	}

	clinician := []string{"clinician"}
	c.wantFound("", "1 8", c.token(admin.HTTPTokenRequest{Name: "g", Roles: clinician, View: []string{"PatientID=G"}, Issuers: []string{"N"}})...)
	c.correct(admin.CorrectionRequest{Kind: "patient merge", Patient: "G^^^N", To: "K^^^S", New: true})
	c.wantFound("", "1 2 8", c.token(admin.HTTPTokenRequest{Name: "south", Roles: clinician, Issuers: []string{"S"}})...)
	c.must(nil, c.n.Archive().Ring().Propose(t.Context(), catalog.Tombstone{Level: catalog.LevelStudy, UIDHash: c.n.Catalog().UIDHash("2.25.4")}))
	c.wantFound("", "3 5 9", c.token(admin.HTTPTokenRequest{Name: "north", Roles: clinician, Issuers: []string{"N"}})...)
}

func TestUncopiedStudiesCanBeCurated(t *testing.T) {
	var patients []string
	for _, id := range strings.Fields("A B C D E E F F G") {
		patients = append(patients, id+" N ROE^ANN 19500203")
	}
	c, ctx := migrating(t, patients...), t.Context()
	c.must(c.client.Hold(ctx, "2.25.1", admin.RemovalRequest{Reason: "test"}))
	c.must(nil, c.client.Reject(ctx, "2.25.2", admin.RemovalRequest{Code: "113037"}))
	c.wantFound("PatientID=B", "")
	c.correct(admin.CorrectionRequest{Kind: "study move", Study: "2.25.3", To: "D^^^N"})
	made, err := c.client.Correct(ctx, admin.CorrectionRequest{Kind: "patient merge", Patient: "E^^^N", To: "D^^^N", Why: "test"})
	if c.must(nil, err); made.Touched.Studies != 2 {
		t.Errorf("the merge reports %d studies, want 2", made.Touched.Studies)
	}
	c.wantFound("PatientID=D", "3 4 5 6")

	rename := curate.Decision{Values: map[string]string{"PatientName": "NEW^ANN"}}
	rename.Kind, rename.Patient = catalog.CorrectPatient, catalog.PatientKey{ID: "F", Issuer: "N"}
	for _, issuer := range []string{"S", "N"} {
		name := strings.ToLower("of-" + issuer)
		header := c.token(admin.HTTPTokenRequest{Name: name, Roles: []string{"curator"}, Issuers: []string{issuer}})
		_, err := c.n.Archive().Curation().Correct(ctx, catalog.Principal{Kind: catalog.PrincipalToken, Name: name}, rename)
		if stored, _, _ := c.n.Catalog().Patient(ctx, rename.Patient); (err == nil) != (issuer == "N") || (stored > 0) != (err == nil) {
			t.Errorf("the curator of %s: error %v, %d studies fetched", issuer, err, stored)
		} else if err == nil {
			c.wantFound("PatientName=NEW*", "7 8", header...)
		}
	}

	// The source's address now leads to a server that hangs up.
	down := httptest.NewUnstartedServer(nil)
	down.Config.ConnState = func(conn net.Conn, _ http.ConnState) { conn.Close() }
	down.Start()
	defer down.Close()
	c.must(c.client.AddAE(ctx, admin.AEAdd{AE: config.AE{Title: "OSTEON", Address: down.Listener.Addr().String()}}))
	if _, err := c.client.Hold(ctx, "2.25.9", admin.RemovalRequest{Reason: "test"}); err == nil || !strings.Contains(err.Error(), "not yet copied from OSTEON") {
		t.Errorf("a hold while the source is down: %v", err)
	}
}
