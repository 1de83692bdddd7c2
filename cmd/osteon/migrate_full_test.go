//go:build full

package main

import (
	"archive/zip"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/migrate"
)

const (
	oldStudies   = 300
	oldAnswerCap = 20
)

// migratedStudy returns the instances of one study of the old archive. Every tenth study has no date,
// which makes more undated studies than one answer holds. So has one day more studies, and one
// study more instances. The dates of the other studies rise with their number.
func migratedStudy(t *testing.T, number int) (instances []instance) {
	t.Helper()
	date := time.Date(2010, 1, 1+17*number, 0, 0, 0, 0, time.UTC).Format("20060102")
	switch {
	case number%10 == 0:
		date = ""
	case number > 150 && number < 200:
		date = "20180301"
	}
	count := 1
	switch {
	case number == 7:
		count = oldAnswerCap + 5
	case number < 10 || number%25 == 0:
		count = 3
	}
	for i := range count {
		in := noiseInstance(number, 1, i+1, 1024, 26)
		d := part10Set(t, bytes.NewReader(part10Of(in)))
		d.SetStrings(dicom.StudyDate, date)
		d.SetStrings(dicom.StudyTime, fmt.Sprintf("%02d%02d00", 7+number%11, number%60))
		d.SetStrings(dicom.PatientID, fmt.Sprint("P", number%151))
		d.SetStrings(dicom.PatientName, fmt.Sprint("Test^Patient", number%151))
		data, err := d.Encode(nil, in.syntax)
		if err != nil {
			t.Fatal(err)
		}
		in.data, in.digest = data, sha256.Sum256(data)
		instances = append(instances, in)
	}
	return instances
}

func part10Of(in instance) []byte {
	return append(dicom.AppendMeta(nil, in.class, in.uid, in.syntax, "2.25.1", "TEST", "TEST"), in.data...)
}

// keep stores instances in Orthanc with one request.
func (o *orthanc) keep(instances []instance) {
	o.t.Helper()
	var packed bytes.Buffer
	archive := zip.NewWriter(&packed)
	for _, in := range instances {
		w, err := archive.CreateHeader(&zip.FileHeader{Name: in.uid})
		if err != nil {
			o.t.Fatal(err)
		}
		w.Write(part10Of(in)) // a buffer takes every write
	}
	if err := archive.Close(); err != nil {
		o.t.Fatal(err)
	}
	var stored []any
	if o.must(&stored, http.MethodPost, "/instances", packed.Bytes()); len(stored) != len(instances) {
		o.t.Fatalf("Orthanc stored %d of %d instances", len(stored), len(instances))
	}
}

// withhold cuts the end off an instance's file, so that Orthanc lists the instance and cannot send
// it. Orthanc must be down, because it caches files.
func (o *orthanc) withhold(in instance) (restore func()) {
	o.t.Helper()
	write := func(path string, file []byte) {
		if err := os.WriteFile(path, file, 0o600); err != nil {
			o.t.Fatal(err)
		}
	}
	want := part10Of(in)
	err := filepath.WalkDir(filepath.Join(o.dir, "db"), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		file, err := os.ReadFile(path)
		if bytes.Equal(file, want) {
			write(path, want[:len(want)-100])
			restore = func() { write(path, want) }
		}
		return err
	})
	if err != nil || restore == nil {
		o.t.Fatalf("Orthanc has no file of instance %s: %v", in.uid, err)
	}
	return restore
}

// A migrationRun works one migration through the command line of a node.
type migrationRun struct {
	t      testing.TB
	ring   *testRing
	at     *testNode
	source string
	// listing is the extra patience for a listing, whose last queries find no new study.
	listing time.Duration
}

// command runs a command of osteon migrate on the source.
func (m *migrationRun) command(name string, flags ...string) ran {
	var out, stderr bytes.Buffer
	code := run(append([]string{"migrate", name, m.source, "--dir", m.at.Dir}, flags...), &out, &stderr)
	return ran{out.String(), stderr.String(), code}
}

func (m *migrationRun) must(name string, flags ...string) string {
	m.t.Helper()
	r := m.command(name, flags...)
	if r.code != exitOK {
		m.t.Fatalf("migrate %s %v: exit code %d\n%s%s", name, flags, r.code, r.out, r.err)
	}
	return r.out
}

// await polls the progress until it is as wanted. It gives up only when the job has stood still for
// ringPatience, so that the machine's speed does not decide.
func (m *migrationRun) await(what string, ok func(migrate.Status) bool) (p migrate.Status) {
	m.t.Helper()
	began, furthest := time.Now(), int64(0)
	for patience := newPatience(ringPatience + m.listing); ; time.Sleep(250 * time.Millisecond) {
		r := m.command("status", "--json")
		p = migrate.Status{}
		if r.code == exitOK && json.Unmarshal([]byte(r.out), &p) == nil && ok(p) {
			m.t.Logf("%s: after %.1f s", what, time.Since(began).Seconds())
			return p
		}
		if done := p.Studies + p.Copied; done > furthest {
			furthest, patience = done, newPatience(ringPatience+m.listing)
		}
		if patience.over() {
			m.t.Fatalf("%s: not so, and no progress for %s\n%s%s", what, ringPatience+m.listing, r.out, r.err)
		}
	}
}

// listsAll wants C-FIND and QIDO-RS at a node to list each study once.
func (m *migrationRun) listsAll(when string, n *testNode, want []string) {
	m.t.Helper()
	matches, err := find(context.Background(), n, "STUDY", map[dicom.Tag]string{dicom.StudyInstanceUID: ""})
	if err != nil {
		m.t.Fatalf("%s: C-FIND: %v", when, err)
	}
	got := map[string][]string{"C-FIND": nil}
	for _, match := range matches {
		got["C-FIND"] = append(got["C-FIND"], match.String(dicom.StudyInstanceUID))
	}
	got["QIDO-RS"] = m.page(n, 0, len(want)+1)
	// Pages shift while studies arrive, so they must agree with one answer only once none does.
	m.ring.eventually(when+": the pages of QIDO-RS add up to its whole answer", func() bool {
		var paged []string
		for offset := 0; offset < len(want); offset += 70 {
			paged = append(paged, m.page(n, offset, 70)...)
		}
		return slices.Equal(paged, m.page(n, 0, len(want)+1))
	})
	for service, uids := range got {
		if slices.Sort(uids); !slices.Equal(uids, want) {
			m.t.Errorf("%s: %s lists %d studies (%d different ones), want %d", when, service, len(uids), len(slices.Compact(uids)), len(want))
		}
	}
}

// page returns the UIDs in one page of a QIDO-RS search for all studies.
func (m *migrationRun) page(n *testNode, offset, limit int) (uids []string) {
	m.t.Helper()
	_, body := fetchURL(m.t, fmt.Sprintf("%s/dicom-web/studies?limit=%d&offset=%d", httpOf(n), limit, offset), "application/dicom+json")
	var page []struct {
		UID struct{ Value []string } `json:"0020000D"`
	}
	if err := json.Unmarshal(body, &page); err != nil {
		m.t.Fatalf("QIDO-RS from %d: %v: %.200s", offset, err, body)
	}
	for _, study := range page {
		uids = append(uids, study.UID.Value...)
	}
	return uids
}

// notCopied fails if the ring has any instance of the study.
func (m *migrationRun) notCopied(study []instance) {
	m.t.Helper()
	if r := osteon(m.t, "study", "show", study[0].study, "--dir", m.at.Dir); r.code != exitNotFound {
		m.t.Fatalf("study %s must not be copied yet; study show: exit code %d\n%s%s", study[0].study, r.code, r.out, r.err)
	}
}

func checkArrived(t *testing.T, how string, got map[string]received, err error, want []instance) {
	t.Helper()
	if err != nil || len(got) != len(want) {
		t.Fatalf("%s of study %s: %d of %d instances: %v", how, want[0].study, len(got), len(want), err)
	}
	for _, in := range want {
		if g := got[in.uid]; g.times != 1 || !bytes.Equal(g.data, in.data) {
			t.Errorf("%s: instance %s came %d times with %d bytes, want once with the source's %d", how, in.uid, g.times, len(g.data), len(in.data))
		}
	}
}

// TestMigrationFromOrthanc moves an archive that caps its answers into a ring of three sites, while
// a node dies and the archive restarts. The archive cannot send one instance until its file is repaired.
func TestMigrationFromOrthanc(t *testing.T) {
	t.Parallel()
	const turnOff = "may be turned off"
	old, viewer := newOrthanc(t, "OLDPACS"), startStorescp(t, "VIEWER")
	old.findLimit = oldAnswerCap
	r := startRing(t, 3, 1, "--seal-quiet", "1s", "--ae", old.title+"="+old.address, "--ae", viewer.title+"="+viewer.address)
	var studies [][]instance
	var uids []string
	for number := range oldStudies {
		studies = append(studies, migratedStudy(t, number))
		uids = append(uids, studies[number][0].study)
	}
	all, withheld := slices.Concat(studies...), studies[125][1]
	old.start(r.nodes)
	old.keep(all)
	old.kill()
	restore := old.withhold(withheld)
	old.start(r.nodes)
	m := &migrationRun{t: t, ring: r, at: r.nodes[0], source: old.title}

	began := time.Now()
	if out := m.must("inventory"); !strings.Contains(out, fmt.Sprint(oldStudies)) || !strings.Contains(out, fmt.Sprint(len(all))) {
		t.Errorf("the inventory does not count %d studies and %d instances:\n%s", oldStudies, len(all), out)
	}
	m.listing = 3 * time.Since(began)
	m.notCopied(studies[oldStudies-1])

	// Only with the whole list does the job copy the oldest studies last. It would not wait for a
	// slow listing, so its hours are closed until then.
	later := time.Now().Add(12 * time.Hour)
	m.must("start", "--hours", later.Format("15:04-")+later.Add(time.Minute).Format("15:04"))
	m.await("all studies are listed", func(p migrate.Status) bool { return p.Studies == oldStudies && p.State == migrate.OutsideHours })
	// At this rate the copy would take two minutes, so the faults below meet it half-way.
	m.must("start", "--hours", "always", "--rate", "4KB")
	m.await("some studies are copied", func(p migrate.Status) bool { return p.Copied > 0 })
	m.must("pause")
	r.awaitApplied(r.nodes...)
	m.listsAll("while paused", r.nodes[1], uids)

	m.notCopied(studies[7])
	got, err := wadoStudy(context.Background(), r.nodes[1], uids[7])
	checkArrived(t, "WADO-RS before the copy", got, err, studies[7])
	m.notCopied(studies[1])
	dcmtkRun(t, nil, "movescu", append([]string{"-S", "-k", "QueryRetrieveLevel=STUDY", "-k", "StudyInstanceUID=" + uids[1], "-aem", viewer.title}, r.nodes[2].target()...)...)
	got, err = viewer.take()
	checkArrived(t, "C-MOVE before the copy", got, err, studies[1])

	m.must("resume")
	goesOn := func(what string) migrate.Status {
		before := m.await("the node answers", func(migrate.Status) bool { return true })
		return m.await(what, func(p migrate.Status) bool { return p.Copied >= min(before.Copied+10, oldStudies-1) })
	}
	copier := goesOn("the copy goes on after the pause").Node
	i := slices.IndexFunc(r.nodes, func(n *testNode) bool { return r.awaitReady(n).Node == copier })
	victim := r.nodes[i]
	m.at = r.nodes[(i+1)%len(r.nodes)]
	r.kill(victim)
	goesOn("the copy goes on without its node")
	old.kill()
	m.await("the loss of the source shows", func(p migrate.Status) bool { return p.State == migrate.Stalled })
	m.listsAll("while the source is down", m.at, uids)
	old.start(r.nodes)
	goesOn("the copy goes on after the source's restart")
	r.start(victim)
	m.must("start", "--rate", "none")
	m.await("all is copied that the source can send", func(p migrate.Status) bool { return p.Copied == oldStudies-1 && p.Failed == 1 })
	if out := m.must("status"); !strings.Contains(out, withheld.study) {
		t.Errorf("the status does not name the failed study %s:\n%s", withheld.study, out)
	}

	csv := filepath.Join(t.TempDir(), "differences.csv")
	report := m.command("report", "--csv", csv)
	rows, err := os.ReadFile(csv)
	if report.code == exitOK || strings.Contains(report.out+report.err, turnOff) || !strings.Contains(report.out, withheld.uid) || !bytes.Contains(rows, []byte(withheld.uid)) {
		t.Errorf("the report must name instance %s and fail; exit code %d\n%s%s\nCSV (%v):\n%.2000s", withheld.uid, report.code, report.out, report.err, err, rows)
	}

	old.kill()
	restore()
	old.start(r.nodes)
	m.must("resume")
	m.await("all is copied", func(p migrate.Status) bool { return p.Copied == oldStudies && p.Failed == 0 })
	r.awaitApplied(r.nodes...)
	for patience := newPatience(ringPatience); ; time.Sleep(time.Second) { // until the last studies are sealed
		if report = m.command("report"); report.code == exitOK || patience.over() {
			break
		}
	}
	if report.code != exitOK || !strings.Contains(report.out, turnOff) {
		t.Fatalf("the report must be clean; exit code %d\n%s%s", report.code, report.out, report.err)
	}
	t.Log(report.out)

	// The report is right: the ring serves everything without the old archive and without a site.
	m.must("stop")
	old.kill()
	r.awaitApplied(r.nodes...)
	r.kill(m.at)
	m.listsAll("at the end", victim, uids)
	for number, study := range studies {
		got, err := wadoStudy(context.Background(), victim, uids[number])
		if errors.Is(err, errEndedAsPart) { // a busy machine can keep a second node from answering
			err = nil
		}
		checkArrived(t, "WADO-RS at the end", got, err, study)
	}
}
