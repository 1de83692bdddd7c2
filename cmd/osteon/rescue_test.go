package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"filippo.io/age"

	"osteon/cmd/osteon/save"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/rescue"
	"osteon/node"
	"osteon/node/keys"
	"osteon/node/safety"
)

// TestRescueWithoutARing: a ring says what it survives and proves it by a drill; its keys are exported and kept in escrow; then every node ends and a
// site's directory is gone, and the shards of the two others give back every instance bit for bit, and none that was deleted.
func TestRescueWithoutARing(t *testing.T) {
	t.Parallel()
	r := startRing(t, 3, 1, "--survive", "site")
	a := r.nodes[0]
	var stored []instance
	for study := range 3 {
		for number := range 4 {
			in := noiseInstance(7000+study, 1, number+1, 150_000, uint64(study))
			r.mustStore(r.nodes[(study+number)%3], in)
			stored = append(stored, in)
		}
	}
	deleted := stored[0]
	stored = stored[1:]
	r.awaitApplied(r.nodes...)
	for study := range 3 {
		must(t, nil, "study", "seal", noiseInstance(7000+study, 1, 1, 2, 0).study, "--dir", a.Dir)
	}
	must(t, nil, "study", "delete", deleted.study, "--instance", deleted.uid, "--reason", "test", "--force", "--dir", a.Dir)
	r.awaitApplied(r.nodes...)
	r.awaitSeen(r.nodes...)

	var now safety.SurviveReport
	if must(t, &now, "survive", "--dir", a.Dir); now.Survives.Data != "site" || now.Wanted != "site" || len(now.Weakest) != 0 {
		t.Errorf("survive: got %+v", now)
	}
	var left safety.WhatIfReport
	if must(t, &left, "whatif", "--down", "site="+r.nodes[1].Site, "--dir", a.Dir); left.Unreadable.Instances != 0 || left.Readable.Studies != 3 || !left.Quorum {
		t.Errorf("whatif: got %+v", left)
	}
	var likely safety.DurabilityReport
	if must(t, &likely, "durability", "--dir", a.Dir); len(likely.Stored) != 1 || likely.Stored[0].Packs != 3 || !(likely.Stored[0].Year > 0) || likely.Stored[0].Year > 0.001 {
		t.Errorf("durability: got %+v", likely)
	}
	var drill safety.DrillReport
	if must(t, &drill, "drill", "--lose", "site="+r.nodes[1].Site, "--studies", "50", "--dir", a.Dir); !drill.Good || drill.Studies != 3 || drill.Instances != len(stored)+1 { // the deletion waits
		t.Errorf("drill: got %+v", drill)
	}
	if last, err := strconv.ParseFloat(a.metrics()["osteon_drill_last_good_seconds"], 64); err != nil || last < float64(drill.At.Unix()) {
		t.Errorf("the metric says that the last good drill was at %v, %v", last, err)
	}
	r.awaitApplied(r.nodes...)
	var shown safety.DrillReport
	if must(t, &shown, "drill", "show", drill.ID, "--dir", r.nodes[2].Dir); shown.SignedBy != a.ID || !shown.Good {
		t.Errorf("drill show at another node: got %+v", shown)
	}

	dir := t.TempDir()
	every := filepath.Join(dir, "every")
	var gone save.Report
	if must(t, &gone, "export", "--all", "--out", every, "--dir", a.Dir); gone.Studies != 3 || gone.Files != len(stored) || gone.Failed+gone.There != 0 {
		t.Errorf("export --all: got %+v", gone)
	}
	if files, _ := filepath.Glob(filepath.Join(every, stored[0].study, "*.dcm")); len(files) != 3 {
		t.Errorf("export --all: got %q for a study of 3 instances", files)
	}
	gone = save.Report{}
	if must(t, &gone, "export", "--all", "--out", every, "--dir", a.Dir); gone.There != 3 || gone.Studies != 0 {
		t.Errorf("export --all again: got %+v", gone)
	}
	identity, keyFile, out := filepath.Join(dir, "identity"), filepath.Join(dir, "keys.age"), filepath.Join(dir, "out")
	//lint:ignore SA1019 The recovery keys of all releases are X25519 keys.
	pair, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(identity, []byte(pair.String()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, nil, "study", "correct", deleted.study, "--set", "AccessionNumber=CORRECTED", "--why", "test", "--dir", a.Dir)
	for out, flags := range map[string][]string{"corrected": nil, "received": {"--original"}} {
		must(t, nil, append([]string{"export", deleted.study, "--out", filepath.Join(dir, out), "--dir", a.Dir}, flags...)...)
		files, _ := filepath.Glob(filepath.Join(dir, out, "*.dcm"))
		if raw, err := os.ReadFile(slices.Max(append(files, ""))); err != nil || bytes.Contains(raw, []byte("CORRECTED")) == (flags != nil) {
			t.Errorf("export of what is %s: %q, %v", out, files, err)
		}
	}
	must(t, nil, "study", "hold", stored[len(stored)-1].study, "--reason", "test", "--dir", a.Dir)
	must(t, nil, "key", "escrow", pair.Recipient().String(), "--dir", a.Dir)
	must(t, nil, "backup", keyFile, "--to", pair.Recipient().String(), "--dir", a.Dir)
	var check keys.KeyTableCheck
	if must(t, &check, "key", "verify", keyFile, "--identity", identity, "--dir", r.nodes[2].Dir); check.Packs != 3 || check.Opened != 3 {
		t.Errorf("key verify: got %+v", check)
	}
	var root keys.RootKeyCheck
	if must(t, &root, "key", "verify", filepath.Join(a.Dir, "root.key"), "--dir", a.Dir); !root.Opens {
		t.Errorf("key verify of the node's root.key: got %+v", root)
	}
	if got := osteon(t, "key", "verify", filepath.Join(a.Dir, "root.key"), "--dir", r.nodes[1].Dir); got.code != exitPartly || !strings.Contains(got.err, "copy the root.key") {
		t.Errorf("key verify of another node's root.key: exit code %d: %s", got.code, got.err)
	}
	r.eventually("every node keeps the keys in escrow", func() bool {
		kept, _ := filepath.Glob(filepath.Join(r.dir, "*", keys.EscrowFile))
		begun, _ := filepath.Glob(filepath.Join(r.dir, "*", "backup", "node"))
		return len(kept) == len(r.nodes) && len(begun) == len(r.nodes)
	})
	fresh := noiseInstance(7100, 1, 1, 50_000, 9)
	r.mustStore(a, fresh) // it is in two journals, at two sites, when the ring ends
	r.awaitApplied(r.nodes...)
	r.stop()
	if err := os.RemoveAll(r.nodes[1].Dir); err != nil {
		t.Fatal(err)
	}
	whole := func(out string, want ...instance) {
		t.Helper()
		for _, in := range want {
			got, err := os.ReadFile(filepath.Join(out, in.study, in.series, in.uid+".dcm"))
			if err != nil || !bytes.HasSuffix(got, in.data) {
				t.Errorf("%s: got %d bytes, %v, want the %d that were stored", in.uid, len(got), err, len(in.data))
			}
		}
		if _, err := os.Stat(filepath.Join(out, deleted.study, deleted.series, deleted.uid+".dcm")); !os.IsNotExist(err) {
			t.Errorf("a deleted instance was rescued: %v", err)
		}
	}
	var report rescue.Report
	must(t, &report, "rescue", "--shards", a.Dir, "--shards", r.nodes[2].Dir, "--original", "--out", filepath.Join(dir, "own"))
	if report.Instances != len(stored)+2 || report.NotWritten != 1 || report.Journalled != 1 || report.LostPacks != 0 {
		t.Errorf("rescue with the nodes' own keys: got %+v", report)
	}
	audited := func(out string) {
		t.Helper()
		if got, err := os.ReadFile(filepath.Join(out, rescuedAuditFile)); !bytes.Contains(got, []byte(stored[0].study)) || report.AuditEntries == 0 || report.AuditUnread > 0 {
			t.Errorf("the rescued audit log does not name a stored study: %v; report %+v", err, report)
		}
	}
	audited(filepath.Join(dir, "own"))
	whole(filepath.Join(dir, "own"), append(stored, fresh)...)

	// From here on no node's directory opens any more.
	for _, n := range []*testNode{a, r.nodes[2]} {
		if err := os.Remove(filepath.Join(n.Dir, "root.key")); err != nil {
			t.Fatal(err)
		}
	}
	report = rescue.Report{}
	must(t, &report, "rescue", "--shards", a.Dir, "--shards", r.nodes[2].Dir, "--identity", identity, "--out", out)
	if report.Instances != len(stored)+2 || report.NotWritten != 1 || report.LostPacks != 0 || report.Corrected != 4 || !slices.Equal(report.Held, []string{stored[len(stored)-1].study}) {
		t.Errorf("rescue: got %+v", report)
	}
	whole(out, append(stored[3:], fresh)...)
	got, err := os.ReadFile(filepath.Join(out, stored[0].study, stored[0].series, stored[0].uid+".dcm"))
	if err != nil || !bytes.Contains(got, []byte("CORRECTED")) || !bytes.HasSuffix(got, stored[0].data[len(stored[0].data)-100_000:]) {
		t.Errorf("a corrected instance was rescued without its correction: %d bytes, %v", len(got), err)
	}

	var founded node.InitResult
	next := newServed(t, dir, "new", "n")
	must(t, &founded, append([]string{"restore", keyFile, "--identity", identity, "--name", "new", "--site", "n"}, next.flags()...)...)
	if r := founded.Restored; r == nil || r.Decisions < 5 || len(r.Refused) > 0 || r.Applied == 0 || r.AuditEntries == 0 {
		t.Errorf("restore: got %+v", founded.Restored)
	}
	if again := osteon(t, "restore", keyFile, "--identity", identity, "--dir", filepath.Join(dir, "new")); again.code != exitUsage {
		t.Errorf("restore where a node is: exit code %d: %s", again.code, again.err)
	}
	next.serve(t)
	r.awaitReady(&next.testNode)
	must(t, nil, "audit", "verify", "--dir", next.Dir)
	var records []audit.Record
	if must(t, &records, "audit", "list", "--study", stored[0].study, "--dir", next.Dir); len(records) == 0 {
		t.Error("the new ring has no audit record of a study of the old one")
	}
	report = rescue.Report{}
	must(t, &report, "rescue", "--shards", a.Dir, "--shards", r.nodes[2].Dir, "--identity", identity, "--original", "--store", next.AET+"@"+next.DIMSE, "--out", filepath.Join(dir, "stored"))
	if report.Instances != len(stored)+2 || report.LostPacks != 0 {
		t.Errorf("rescue into the new ring: got %+v", report)
	}
	if _, err := get(t.Context(), &next.testNode, deleted); err == nil {
		t.Error("the new ring serves an instance whose deletion waited in the old one")
	}
	for _, in := range stored[3:] {
		r.checkReadable(&next.testNode, in)
	}
	got, err = get(t.Context(), &next.testNode, stored[0])
	if err != nil || !bytes.Contains(got, []byte("CORRECTED")) {
		t.Errorf("the new ring serves what was corrected in the old one without its correction: %d bytes, %v", len(got), err)
	}
	if err := os.RemoveAll(filepath.Join(a.Dir, "journal")); err != nil { // its hot copies would make up for packs
		t.Fatal(err)
	}
	if got := osteon(t, "rescue", "--shards", a.Dir, "--keys", keyFile, "--identity", identity, "--out", filepath.Join(dir, "one")); got.code != exitPartly ||
		!strings.Contains(got.err, "3 packs") {
		t.Errorf("rescue from one node of three: exit code %d: %s", got.code, got.err)
	}
	audited(filepath.Join(dir, "one"))
}
