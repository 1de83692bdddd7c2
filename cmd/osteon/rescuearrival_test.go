package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/rescue"
	"osteon/node"
	"osteon/node/config"
	"osteon/node/keys"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A loneRing is a ring of one node in the test's process.
type loneRing struct {
	*node.Node
	t    *testing.T
	at   *served
	said string // by the command that created it
	stop func()
}

// startLoneRing runs init or restore, and serves the result.
func startLoneRing(t *testing.T, dir, name, site string, command ...string) *loneRing {
	t.Helper()
	r := &loneRing{t: t, at: newServed(t, dir, name, site)}
	got := osteon(t, slices.Concat(command, []string{"--name", name, "--site", site}, r.at.flags())...)
	if r.said = got.out; got.code != 0 {
		t.Fatal(got.err)
	}
	r.serve()
	return r
}

func (r *loneRing) serve() {
	cfg := config.Config{Dir: r.at.Dir, Issuer: "SITE-" + r.at.Site}
	cfg.DIMSE.Listen, cfg.HTTP.Listen, cfg.Link.Listen, cfg.Seal.Quiet = r.at.DIMSE, r.at.HTTP, r.at.Link, config.Duration(time.Hour)
	cfg.HTTP.Trial = true
	cfg.Fill()
	n, err := node.Open(cfg, config.Env{})
	r.check(err)
	ctx, cancel := context.WithCancel(r.t.Context())
	ended := make(chan error)
	go func() { ended <- n.Serve(ctx) }() // ends with stop
	r.Node, r.stop = n, sync.OnceFunc(func() { cancel(); r.check(<-ended) })
	r.t.Cleanup(r.stop)
	r.await("the node is ready", func() bool { return n.Ready() == nil })
}

func (r *loneRing) check(errs ...error) {
	r.t.Helper()
	if err := errors.Join(errs...); err != nil {
		r.t.Fatal(err)
	}
}

func (r *loneRing) await(what string, ok func() bool) {
	r.t.Helper()
	(&testRing{t: r.t}).eventually(what, ok)
}

func (r *loneRing) run(args ...string) {
	r.t.Helper()
	must(r.t, nil, append(args, "--dir", r.at.Dir)...)
}

func (r *loneRing) decide(commands ...catalog.Command) {
	r.t.Helper()
	r.check(r.Member().Do(r.t.Context(), r.Member().System(), commands...))
}

// deleted deletes a study or some of its instances as the ring does when the 30 days of a deletion are over.
func (r *loneRing) deleted(study string, instances ...string) {
	r.t.Helper()
	r.decide(catalog.Delete{Removal: catalog.Removal{Study: study, Instances: instances}, Why: "test", Shown: true})
}

// put stores an object without issuer and character set. Its study is uid without the last number.
func (r *loneRing) put(uid, ae, issuer, id, name string) {
	r.t.Helper()
	r.putIn(uid[:strings.LastIndex(uid, ".")]+".0", uid, ae, issuer, id, name)
}

func (r *loneRing) putIn(series, uid, ae, issuer, id, name string) {
	r.t.Helper()
	study := uid[:strings.LastIndex(uid, ".")]
	d := dicom.ItemWith(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.7", dicom.SOPInstanceUID, uid,
		dicom.PatientID, id, dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, series)
	d.Set(dicom.Element{Tag: dicom.PatientName, VR: dicom.PN, Value: []byte(name)})
	data, err1 := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	_, err2 := r.Archive().Put(r.t.Context(), ingest.PutRequest{
		Principal: catalog.Principal{Kind: catalog.PrincipalAE, Name: ae}, CallingAE: ae, Issuer: issuer,
		TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data),
	})
	r.check(err1, err2)
	at := r.shown(uid).Instance.ReceivedAt
	r.await("a manifest can tell the next arrival from this one", func() bool { return time.Since(at) > time.Millisecond })
}

func (r *loneRing) shown(uid string) (s catalog.Shown) {
	r.t.Helper()
	r.await(uid+" is served", func() bool {
		var err error
		s, err = r.Catalog().ServedAs(r.t.Context(), uid)
		return err == nil
	})
	return s
}

func (r *loneRing) seal(studies ...int) {
	r.t.Helper()
	for _, n := range studies {
		r.await("the study is sealed", func() bool { return r.Archive().Sealer().SealNow(r.t.Context(), fmt.Sprint("2.25.", n)) == nil })
	}
}

// facts describes the patient and the arrival of an instance.
func (r *loneRing) facts(uid string) string {
	r.t.Helper()
	s := r.shown(uid)
	study, err := r.Catalog().Study(r.t.Context(), s.StudyInstanceUID)
	r.check(err)
	in := s.Instance
	return fmt.Sprintln(s.Whose, in.PatientKey, catalog.TraitsOf(study.PatientAttributes), s.Amendment != nil, in.CallingAE, in.ReceivedBy, in.ReceivedAt.UnixMilli())
}

func (r *loneRing) studiesSeenBy(token string) int {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), "GET", "http://"+r.at.HTTP+"/dicom-web/studies", nil)
	r.check(err)
	req.Close, req.Header["Authorization"] = true, []string{"Bearer " + token}
	answer, err := http.DefaultClient.Do(req)
	r.check(err)
	body, err := io.ReadAll(answer.Body)
	if r.check(err, answer.Body.Close()); answer.StatusCode > http.StatusNoContent {
		r.t.Fatalf("search: %s: %s", answer.Status, body)
	}
	return bytes.Count(body, []byte(`"0020000D"`))
}

// ransack stops the node, and removes all in its directory but the named parts.
func (r *loneRing) ransack(kept ...string) {
	r.stop()
	parts, err := os.ReadDir(r.at.Dir)
	r.check(err)
	for _, part := range parts {
		if !slices.Contains(kept, part.Name()) {
			r.check(os.RemoveAll(filepath.Join(r.at.Dir, part.Name())))
		}
	}
}

func TestRefillKeepsArrivals(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	key, older, newer := filepath.Join(dir, "key"), filepath.Join(dir, "older"), filepath.Join(dir, "newer")
	old := startLoneRing(t, dir, "old", "b", "init", "--save-recovery-key", key)
	old.decide(setting.Edition.Put(5))
	old.run("ae", "add", "CTN", "--from", "127.0.0.1", "--issuer", "NORTH")
	old.run("ae", "add", "OLDUS", "--from", "127.0.0.1", "--character-set", "ISO_IR 144")
	var siteA, siteB struct{ Token string }
	must(t, &siteB, "token", "create", "--http", "--name", "b", "--role", "clinician", "--site", "b", "--dir", old.at.Dir)
	old.put("2.25.1.2", "CTN", "NORTH", "1001", "ALPHA^ANNA")
	old.put("2.25.1.1", "CTS", "SOUTH", "1009", "STRAY^SVEN")
	old.put("2.25.2.1", "CTS", "SOUTH", "1001", "BETA^BORIS")
	old.put("2.25.3.1", "OLDUS", "", "1001", "\xc2\xd5\xe1\xe2\xde\xd2^\xb8\xd2\xd0\xdd ")
	old.put("2.25.4.1", "CTN", "NORTH", "TRAUMA7", "TRAUMA^SEVEN")
	old.seal(4, 3, 2, 1)
	old.run("patient", "merge", "TRAUMA7^^^NORTH", "1001^^^NORTH", "--reason", "test")
	old.run("patient", "correct", "1001^^^NORTH", "--set", "PatientName=NEWNAME^ANNA", "--reason", "test")
	escrow, err := old.Keys().Escrow()
	old.check(err)
	old.run("backup", older, "--to", escrow.Recipients[0])
	old.decide(setting.Edition.Put(catalog.Edition))
	old.put("2.25.5.1", "CTS", "SOUTH", "1005", "GAMMA^GERD")
	old.seal(5)
	old.run("ae", "remove", "OLDUS")
	old.run("backup", newer, "--to", escrow.Recipients[0])
	want := map[string]string{}
	for _, uid := range []string{"2.25.1.1", "2.25.1.2", "2.25.2.1", "2.25.3.1", "2.25.4.1", "2.25.5.1"} {
		want[uid] = old.facts(uid)
	}
	if !strings.Contains(want["2.25.3.1"], "Тестов^Иван") {
		t.Fatalf("the old ring shows %s", want["2.25.3.1"])
	}
	old.ransack("shards")
	lost := time.Now()
	refill := func(r *loneRing, backup string) (report rescue.Report) {
		must(t, &report, "rescue", "--shards", old.at.Dir, "--keys", backup, "--identity", key, "--original", "--store", "OSTEON@"+r.at.DIMSE, "--out", t.TempDir())
		return report
	}

	next := startLoneRing(t, dir, "n1", "a", "restore", newer, "--identity", key)
	next.run("ae", "add", rescueAET, "--from", "127.0.0.1")
	must(t, &siteA, "token", "create", "--http", "--name", "a", "--role", "clinician", "--site", "a", "--dir", next.at.Dir)
	for range 2 {
		if report := refill(next, newer); report.Instances != len(want) || report.IssuerUnknown+report.WithoutArrival > 0 || strings.Contains(next.said, "lacks") {
			t.Errorf("got %+v after %q", report, next.said)
		}
	}
	for uid, facts := range want {
		if got := next.facts(uid); got != facts {
			t.Errorf("%s: got %swant %s", uid, got, facts)
		}
	}
	if study, err := next.Catalog().Study(t.Context(), "2.25.1"); err != nil || !study.First.Before(study.Last) || study.Last.After(lost) {
		t.Errorf("retention starts again: %+v, %v", study, err)
	}
	if a, b := next.studiesSeenBy(siteA.Token), next.studiesSeenBy(siteB.Token); a != 0 || b != 5 {
		t.Errorf("the tokens of sites a and b see %d and %d studies, want 0 and 5", a, b)
	}
	if n, err := next.Archive().CountSurvive(t.Context(), next.Member().System(), setting.SurviveRule{AE: "CTS", Site: "b", Survive: "site"}, nil); n.Matched != 3 {
		t.Errorf("a rule for CTS at site b covers %d studies, want 3: %v", n.Matched, err)
	}

	next = startLoneRing(t, dir, "n2", "a", "restore", older, "--identity", key)
	if report := refill(next, older); report.IssuerUnknown != 5 || !slices.Equal(report.KeptApart, []string{"2.25.3"}) || !strings.Contains(next.said, "lacks the issuers") {
		t.Errorf("with the older backup: got %+v after %q", report, next.said)
	}
	if got := next.facts("2.25.4.1"); got != want["2.25.4.1"] {
		t.Errorf("from a registered sender: got %swant %s", got, want["2.25.4.1"])
	}
	if boris, ivan := next.shown("2.25.2.1").Whose.Patient, next.shown("2.25.3.1").Whose.Patient; boris == ivan || boris.Issuer != "" {
		t.Errorf("two people whose issuers are unknown became %v and %v", boris, ivan)
	}

	next = startLoneRing(t, dir, "n3", "a", "init")
	var report rescue.Report
	other := []string{"rescue", "--shards", old.at.Dir, "--keys", newer, "--identity", key, "--store", "OSTEON@" + next.at.DIMSE, "--out", t.TempDir()}
	got := osteon(t, append(other, "--with-issuer", "--json")...)
	if old.check(json.Unmarshal([]byte(got.out), &report)); got.code != exitPartly || report.Withheld["2.25.3"] != 1 {
		t.Errorf("the ID 1001 is shared, and study 2.25.3 has no issuer: got %+v", got)
	}
	if report.WithoutArrival != len(want)-1 || next.shown("2.25.5.1").Instance.CallingAE != rescueAET {
		t.Errorf("into another ring: got %+v, and %s", report, next.facts("2.25.5.1"))
	}
}

func TestRescueByTheFolderBackup(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	key, saved := filepath.Join(dir, "key"), filepath.Join(dir, "saved")
	old := startLoneRing(t, dir, "old", "a", "init", "--save-recovery-key", key)
	in := func(part string) string { return filepath.Join(old.at.Dir, part) }
	old.put("2.25.1.1", "CT", "", "1", "SEALED")
	old.put("2.25.2.1", "CT", "", "2", "DELETED")
	old.seal(1, 2)
	old.check(os.CopyFS(filepath.Join(saved, "shards"), os.DirFS(in("shards"))))
	old.deleted("2.25.2")
	old.await("the backups exist", func() bool {
		_, err := os.Stat(in("backup/node"))
		return err == nil && !old.Keys().EscrowWritten().IsZero()
	})
	stale, err := os.ReadFile(in(keys.EscrowFile))
	old.check(err)
	old.run("ae", "add", "LATER", "--from", "127.0.0.1")
	decided := old.Catalog().Applied()
	old.run("drill", "restore") // which brings the backup up to date
	old.stop()
	table := filepath.Join(dir, "table")
	old.check(os.Rename(in("backup"), filepath.Join(saved, "backup")), os.Rename(in(keys.EscrowFile), table))
	old.serve()
	old.put("2.25.3.1", "CT", "", "3", "NEWER")
	old.seal(3)
	old.put("2.25.4.1", "CT", "", "4", "UNSEALED")
	old.ransack("shards", "journal")

	before, _ := filepath.Glob(in("journal/*"))
	out := t.TempDir()
	var report rescue.Report
	must(t, &report, "rescue", "--shards", old.at.Dir+","+saved, "--identity", key, "--out", out)
	if r := report; r.Instances != 3 || r.NewerPacks != 1 || r.Journalled != 1 || r.Unsealed != 2 || r.AuditEntries == 0 || r.AuditUnread+len(r.Unopened) > 0 {
		t.Errorf("got %+v", r)
	}
	files, _ := filepath.Glob(filepath.Join(out, "*"))
	if got, want := strings.ReplaceAll(fmt.Sprint(files), out+"/", ""), "[2.25.1 2.25.3 2.25.4 audit.jsonl report.json]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if after, _ := filepath.Glob(in("journal/*")); !slices.Equal(after, before) {
		t.Errorf("the journal had %q, and has %q", before, after)
	}

	other, err := rescue.NewRecoveryKey()
	old.check(err)
	if got := osteon(t, "rescue", "--shards", saved, "--identity", savedAs(t, other), "--out", out); got.code == 0 || !strings.Contains(got.err, "does not decrypt") {
		t.Errorf("with a wrong key: %+v", got)
	}
	var closed map[string]json.RawMessage
	got := osteon(t, "rescue", "--shards", old.at.Dir+","+filepath.Join(saved, "shards"), "--keys", table, "--identity", key, "--out", out, "--json")
	old.check(json.Unmarshal([]byte(got.out), &closed))
	allSealed := string(closed["unsealed"]) == "0" // the node may have written the table before the seal
	if closed["unopened_journals"] == nil || (got.code == exitOK) != allSealed {
		t.Errorf("without the folder backup: got %s", closed)
	}

	// As in a large off-ring copy, only the folder has the last decisions and the audit records.
	file := filepath.Join(saved, keys.EscrowFile)
	old.check(os.WriteFile(file, stale, 0o600))
	var made node.InitResult
	must(t, &made, append([]string{"restore", file, "--identity", key}, newServed(t, dir, "new", "a").flags()...)...)
	if r := made.Restored; r.Applied < decided || r.AuditEntries == 0 || len(r.Refused) > 0 {
		t.Errorf("restored %+v, want index %d and audit entries", r, decided)
	}
}
