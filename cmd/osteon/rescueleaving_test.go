package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/rescue"
	"osteon/raft/catalog"
)

// Two hospitals have the ID 7, and a curator has rejected a study.
func TestARescueForAnotherArchive(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	key, backup, out := filepath.Join(dir, "key"), filepath.Join(dir, "backup"), filepath.Join(dir, "out")
	old := startLoneRing(t, dir, "old", "a", "init", "--save-recovery-key", key)
	old.put("2.25.1.1", "CT", "NORTH", "7", "Doe^Jane")
	old.put("2.25.2.1", "CT", "SOUTH", "7", "Roe^Mary")
	old.put("2.25.3.1", "CT", "NORTH", "8", "Poe^Anna")
	old.put("2.25.4.1", "CT", "NORTH", "9", "Moe^Ruth")
	old.seal(1, 2, 3, 4)
	old.run("study", "reject", "2.25.3", "--for", "safety")
	text, err := os.ReadFile(key)
	old.check(err)
	recipient, err := rescue.RecipientOf(string(text))
	old.check(err)
	old.run("backup", backup, "--to", recipient)
	old.ransack("shards")

	command := []string{"rescue", "--shards", old.at.Dir, "--keys", backup, "--identity", key}
	run := func(code int, out string, flags ...string) (said string, r rescue.Report) {
		t.Helper()
		got := osteon(t, slices.Concat(command, []string{"--out", out, "--rejected", out + "-rejected"}, flags)...)
		text, err := os.ReadFile(filepath.Join(out, "report.json"))
		if old.check(err, json.Unmarshal(text, &r)); got.code != code || r.Instances != 4 || r.Further != 0 {
			t.Fatalf("%v: got %+v and %s, want exit code %d", flags, got, text, code)
		}
		return got.out + got.err, r
	}
	const apart = "-rejected/safety/2.25.3/2.25.3.0/2.25.3.1.dcm"
	wantFiles := func(out, pattern string, n int) {
		t.Helper()
		files, _ := filepath.Glob(filepath.Join(out, pattern))
		if _, err := os.Stat(out + apart); len(files) != n || err != nil {
			t.Fatalf("got %q, want %d files, and the rejected one apart: %v", files, n, err)
		}
	}

	said, r := run(exitPartly, out)
	wantFiles(out, "*/*/*.dcm", 3)
	if got := fmt.Sprint(r.Rejected, r.RejectedStudies, r.WithoutIssuer, r.SharedIDs); got != "1 [{2.25.3 safety 1}] 3 [2.25.1 2.25.2]" {
		t.Errorf("got %s", got)
	}
	if !strings.Contains(said, "are not in --out") || !strings.Contains(said, "--with-issuer") {
		t.Errorf("got %s", said)
	}

	// An earlier release wrote the rejected image among the others. A second run mends that folder.
	old.check(os.CopyFS(out, os.DirFS(out+"-rejected/safety")), os.RemoveAll(out+"-rejected"))
	run(exitOK, out, "--with-issuer")
	wantFiles(out, "*/*/*.dcm", 3)
	if got, err := os.ReadFile(filepath.Join(out, "2.25.2/2.25.2.0/2.25.2.1.dcm")); !strings.Contains(string(got), "SOUTH") {
		t.Errorf("got %q, %v; want the issuer", got, err)
	}
	if _, r = run(exitOK, out, "--with-issuer"); r.There != 4 || r.Corrected+r.WithoutIssuer != 0 {
		t.Errorf("the third run: got %+v", r)
	}
	if got := osteon(t, append(command, "--out", out, "--with-issuer", "--original")...); got.code != exitUsage {
		t.Errorf("with --original: got %+v", got)
	}

	link := filepath.Join(dir, "link")
	old.check(os.Symlink(out, link))
	for _, inside := range []string{out, filepath.Join(out, "rejected"), filepath.Join(link, "a/b"), dir} {
		if got := osteon(t, slices.Concat(command, []string{"--out", out, "--rejected", inside})...); got.code != exitUsage {
			t.Errorf("--rejected %s: got %+v", inside, got)
		}
	}

	wantStudies := func(r *loneRing, want string) {
		t.Helper()
		r.await("the ring has "+want, func() bool {
			var got []string
			for _, uid := range []string{"2.25.1", "2.25.2", "2.25.3"} {
				if s, err := r.Catalog().Study(t.Context(), uid); err == nil {
					got = append(got, fmt.Sprintf("%s %d/%d", s.PatientKey.Issuer, s.Instances, s.Versions))
				}
			}
			return strings.Join(got, ", ") == want
		})
	}
	const whole = "NORTH 1/1, SOUTH 1/1, NORTH 0/1"
	imported := startLoneRing(t, dir, "imported", "a", "restore", backup, "--identity", key)
	imported.run("import", out)
	wantStudies(imported, "NORTH 1/1, SOUTH 1/1")

	refilled := startLoneRing(t, dir, "refilled", "a", "restore", backup, "--identity", key)
	if _, r = run(exitOK, t.TempDir(), "--original", "--store", "OSTEON@"+refilled.at.DIMSE); r.RejectedSent != 1 {
		t.Errorf("a restored ring: got %+v", r)
	}
	wantStudies(refilled, whole)

	other, out := startLoneRing(t, dir, "other", "a", "init"), t.TempDir()
	for _, flags := range [][]string{nil, {"--original"}} {
		got := osteon(t, slices.Concat(command, []string{"--out", out, "--store", "OSTEON@" + other.at.DIMSE}, flags)...)
		if _, err := other.Catalog().Study(t.Context(), "2.25.1"); err == nil || got.code != exitUsage || !strings.Contains(got.err, "--with-issuer") {
			t.Fatalf("another archive with %q: got %+v, %v; want a refusal before the first image", flags, got, err)
		}
	}
	if _, r = run(exitOK, out, "--with-issuer", "--store", "OSTEON@"+other.at.DIMSE); r.Rejected != 1 || r.RejectedSent != 0 {
		t.Errorf("another archive: got %+v", r)
	}
	wantStudies(other, "NORTH 1/1, SOUTH 1/1")
	wantFiles(out, "*/*/*.dcm", 0)
}

// putNote stores a note of patient 7 that rejects images for patient safety.
func (r *loneRing) putNote(study, uid string, rejected ...string) {
	r.t.Helper()
	series, evidence := new(dicom.Dataset), dicom.ItemWith(dicom.StudyInstanceUID, study)
	var images []*dicom.Dataset
	for _, image := range rejected {
		images = append(images, dicom.ItemWith(dicom.ReferencedSOPInstanceUID, image))
	}
	dicom.SetItems(series, dicom.ReferencedSOPSequence, images...)
	dicom.SetItems(evidence, dicom.ReferencedSeriesSequence, series)
	d := dicom.ItemWith(dicom.SOPClassUID, backlog.KeyObjectSelection, dicom.SOPInstanceUID, uid, dicom.Modality, "KO",
		dicom.PatientID, "7", dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, uid+".0")
	dicom.SetItems(d, dicom.ConceptNameCodeSequence, dicom.ItemWith(dicom.CodeValue, "113037", dicom.CodingSchemeDesignator, "DCM"))
	dicom.SetItems(d, dicom.CurrentRequestedProcedureEvidenceSequence, evidence)
	data, err1 := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	_, err2 := r.Archive().Put(r.t.Context(), ingest.PutRequest{
		Principal: catalog.Principal{Kind: catalog.PrincipalAE, Name: "CT"}, CallingAE: "CT",
		TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data),
	})
	r.check(err1, err2)
	r.awaitHidden(rejected[0])
}

func (r *loneRing) awaitHidden(uid string) {
	r.t.Helper()
	r.await(uid+" is rejected", func() bool {
		found, err := r.Catalog().Locate(r.t.Context(), uid)
		return err == nil && len(found) > 0 && found[0].Rejected != 0
	})
}

// A backup's decisions have neither an overruled note nor the images of an expired study. The note
// 2.25.1.9 is overruled for one of its two images, and the note 2.25.3.9 still counts.
func TestARefillShowsWhatTheOldRingShowed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	key, backup, earlier := filepath.Join(dir, "key"), filepath.Join(dir, "backup"), filepath.Join(dir, "earlier")
	old := startLoneRing(t, dir, "old", "a", "init", "--save-recovery-key", key)
	old.put("2.25.1.1", "CT", "", "7", "Doe^Jane")
	old.put("2.25.2.1", "CT", "", "8", "Roe^Mary")
	old.put("2.25.1.2", "CT", "", "7", "Doe^Jane")
	old.put("2.25.1.3", "CT", "", "7", "Doe^Jane")
	old.put("2.25.3.1", "CT", "", "7", "Doe^Jane")
	old.putNote("2.25.1", "2.25.1.9", "2.25.1.1", "2.25.1.2")
	old.putNote("2.25.3", "2.25.3.9", "2.25.3.1")
	old.seal(1, 2, 3)
	old.run("study", "restore", "2.25.1", "--instance", "2.25.1.1")
	old.run("study", "reject", "2.25.2", "--for", "expired")
	old.run("study", "reject", "2.25.1", "--instance", "2.25.1.3", "--for", "expired")
	old.stop()
	old.check(os.CopyFS(earlier, os.DirFS(old.at.Dir)))
	old.serve()
	old.run("ae", "add", "CT", "--from", "127.0.0.1")
	text, err := os.ReadFile(key)
	old.check(err)
	recipient, err := rescue.RecipientOf(string(text))
	old.check(err)
	old.run("backup", backup, "--to", recipient)
	old.stop()

	const (
		restored = "2.25.1/2.25.1.0/2.25.1.1.dcm"
		expired  = "rejected/expired/2.25.2/2.25.2.0/2.25.2.1.dcm"
		part     = "rejected/expired/2.25.1/2.25.1.0/2.25.1.3.dcm"
	)
	run := func(what string, files, says []string, flags ...string) {
		t.Helper()
		out := t.TempDir()
		got := osteon(t, append([]string{"rescue", "--out", filepath.Join(out, "out"), "--rejected", filepath.Join(out, "rejected")}, flags...)...)
		report, _ := os.ReadFile(filepath.Join(out, "out/report.json"))
		said := got.out + got.err + strings.Join(strings.Fields(string(report)), "")
		if got.code != exitOK || slices.ContainsFunc(says, func(s string) bool { return !strings.Contains(said, s) }) {
			t.Errorf("%s: got exit code %d and %s; want %q", what, got.code, said, says)
		}
		for _, file := range files {
			if _, err := os.Stat(filepath.Join(out, file)); err != nil {
				t.Errorf("%s: %v", what, err)
			}
		}
	}
	keyFile := []string{"--keys", backup, "--identity", key, "--shards", filepath.Join(old.at.Dir, "shards")}
	run("a catalog that is older than the keys", []string{"out/" + restored, expired, part}, nil, "--keys", backup, "--identity", key, "--shards", earlier)
	run("a key file alone", []string{"rejected/safety/" + restored, expired, part}, []string{"a curator has restored", `"expired":["2.25.2"]`, "from before version 1.0"}, keyFile...)

	refill := func(name string, files, says []string, want string, flags ...string) {
		t.Helper()
		r := startLoneRing(t, dir, name, "a", "restore", backup, "--identity", key)
		flags = append(flags, "--original", "--store", "OSTEON@"+r.at.DIMSE)
		run(name, files, says, flags...)
		r.awaitHidden("2.25.3.1") // which is sent last
		run(name+", repeated", files, nil, flags...)
		var got []string
		for _, uid := range []string{"2.25.1.1", "2.25.1.2", "2.25.1.9", "2.25.2.1", "2.25.1.3"} {
			if found, err := r.Catalog().Locate(t.Context(), uid); err != nil || len(found) == 0 {
				got = append(got, "absent")
			} else if found[0].Rejected != 0 {
				got = append(got, "hidden")
			} else {
				got = append(got, "shown")
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
		r.put("2.25.1.3", "CT", "", "7", "Doe^Jane")
		r.seal(1)
		if found, err := r.Catalog().Locate(t.Context(), "2.25.1.3"); len(found) == 0 || found[0].Rejected != 0 {
			t.Errorf("%s: an expired image that was sent again is not shown: %v", name, err)
		}
	}
	refill("by-catalog", []string{expired, "rejected/safety/2.25.1/2.25.1.0/2.25.1.2.dcm", "rejected/safety/2.25.1/2.25.1.9.0/2.25.1.9.dcm"},
		[]string{`"overruled":{"2.25.1":["2.25.1.1"]}`, `"withheld":{"2.25.1":3,"2.25.2":1}`, "under withheld"},
		"shown absent absent absent absent", "--shards", old.at.Dir)
	refill("by-key-file", []string{expired}, []string{"a curator has restored", `"withheld":{"2.25.1":1,"2.25.2":1}`},
		"hidden hidden hidden absent absent", keyFile...)
}
