package main

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/erasure/place"
	"osteon/node"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/listen"
	"osteon/raft/setting"
)

// clinic is a ring of one node in this process.
type clinic struct {
	node  *testNode
	t     *testing.T
	dir   string
	ahead atomic.Int64 // of the node's clock, as a time.Duration
}

func newEmptyClinic(t *testing.T) *clinic {
	t.Helper()
	return startClinic(t, newServed(t, t.TempDir(), "a1", "a"))
}

func startClinic(t *testing.T, s *served, changes ...func(*config.Config)) *clinic {
	t.Helper()
	c := &clinic{t: t, dir: s.Dir, node: &s.testNode}
	cfg, err := (&Globals{Dir: s.Dir}).loadValid(listenFlags{DIMSE: s.DIMSE, HTTP: s.HTTP, HL7: s.HL7, Link: s.Link})
	if err != nil {
		t.Fatal(err)
	}
	cfg.HTTP.Trial = true
	// A slow test still finds its studies unsealed.
	cfg.Seal.Quiet, cfg.Seal.Old = config.Duration(time.Hour), config.Duration(time.Hour)
	for _, change := range changes {
		change(&cfg)
	}
	env := config.Env{Now: func() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }}
	if _, err := node.Init(t.Context(), cfg, env, node.InitRequest{RingName: "clinic", NodeName: "a1", Site: "a"}); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- node.Run(ctx, cfg, env) }() // stopped by the cleanup
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	(&testRing{t: t}).awaitReady(c.node)
	return c
}

// newClinic returns a clinic with five studies, 2.25.1000001 to 2.25.1000005, of four patients. Two
// of the patients share the ID P1.
func newClinic(t *testing.T) *clinic {
	t.Helper()
	c, r := newEmptyClinic(t), &testRing{t: t}
	tags := []dicom.Tag{dicom.PatientID, dicom.IssuerOfPatientID, dicom.PatientName, dicom.PatientBirthDate, dicom.StudyDate, dicom.Modality, dicom.StudyDescription}
	for i, values := range [][]string{
		{"P1", "NORTH", "DOE^JANE", "19700131", "20240131", "CT", "Head without contrast"},
		{"P1", "NORTH", "DOE^JANE", "19700131", "20230615", "MR", "Knee"},
		{"P1", "SOUTH", "Müller^Jörg", "19551224", "20240201", "CT", "HEAD trauma"},
		{"P2", "", "Doe^John", "19800229", "20220101", "US", "Abdomen"},
		{"P3", "", "Eve\x07^X", "", "20210101", "CR", "one\ntwo"},
	} {
		in := noiseInstance(i+1, 1, 1, 1000, 1)
		d, err := dicom.Decode(in.data, in.syntax, dicom.Limits{})
		if err != nil {
			t.Fatal(err)
		}
		d.SetStrings(dicom.SpecificCharacterSet, "ISO_IR 192")
		for j, tag := range tags {
			d.SetStrings(tag, values[j])
		}
		if in.data, err = d.Encode(nil, in.syntax); err != nil {
			t.Fatal(err)
		}
		r.mustStore(c.node, in)
	}
	r.awaitStatus(c.node, "has indexed every instance", func(s health.Status) bool { return s.Waiting == 0 })
	return c
}

// run runs a command in this process.
func (c *clinic) run(args ...string) ran {
	var out, stderr bytes.Buffer
	code := run(slices.Concat(args, []string{"--dir", c.dir}), &out, &stderr)
	return ran{out: out.String(), err: stderr.String(), code: code}
}

// decode runs a command that must succeed and reads its JSON.
func (c *clinic) decode(into any, args ...string) {
	c.t.Helper()
	got := c.run(slices.Concat(args, []string{"--json"})...)
	if err := json.Unmarshal([]byte(got.out), into); got.code != exitOK || err != nil {
		c.t.Fatalf("osteon %q: exit code %d, %s%s, %v", args, got.code, got.out, got.err, err)
	}
}

// says runs a command that must succeed and print every text of want. Runs of spaces count as one.
func (c *clinic) says(command string, want ...string) {
	c.t.Helper()
	got := c.run(strings.Fields(command)...)
	for _, text := range want {
		if got.code != exitOK || !strings.Contains(oneLine(got.out), text) {
			c.t.Errorf("osteon %s: exit code %d, %s%s\nwant %q", command, got.code, got.out, got.err, text)
		}
	}
}

func TestFindStudiesAndPatients(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	for filter, want := range map[string]string{ // flags are separated by |; the studies come newest first
		"--limit=5": "31245", "--limit=2": "31",
		"--patient=P1": "312", "--patient=P1^^^NORTH": "12", "--patient=P1^^^": "", "--patient=P": "", "--patient=P*": "31245",
		"--name=doe": "124", "--name=Jane Doe": "12", "--name=Doe, Jane": "12", "--name=DOE^JANE": "12", "--name=doe j": "124",
		"--name=muller": "3", "--name=MÜLL": "3", "--name=ller": "3", "--name=ane oe": "12", "--name=jane muller": "",
		"--accession=A2": "2", "--accession=A": "",
		"--date=20240131": "1", "--date=2024-01-31": "1", "--date=2023-06-15..2024-01-31": "12", "--date=20240101-": "31", "--date=..2022-01-01": "45",
		"--modality=ct": "31", "--modality=MR,US": "24", "--description=head": "31", "--description=knee|--limit=1": "2",
		"--name=doe|--modality=CT|--date=2024-01-01..": "1",
	} {
		var list []admin.StudyLine
		c.decode(&list, append([]string{"study", "list"}, strings.Split(filter, "|")...)...)
		got := ""
		for _, s := range list {
			got += strings.TrimPrefix(s.Study, "2.25.100000")
		}
		if got != want {
			t.Errorf("study list %s: got studies %q, want %q", filter, got, want)
		}
	}
	c.says("study list", "2.25.1000001 20240131 CT 1 1", "P1^^^NORTH DOE^JANE A1 Head without contrast", `P3 Eve\a^X A5 one\ntwo`)
	c.says("study list --name nobody", "No study matches")
	c.says("patient list --name doe", "P1 NORTH DOE^JANE 19700131 - 2 P2 - Doe^John 19800229 - 1")

	var patients []curate.PatientSummary
	c.decode(&patients, "patient", "list", "--name", "jorg")
	if want := []curate.PatientSummary{{ID: "P1", Issuer: "SOUTH", Name: "Müller^Jörg", BirthDate: "19551224", Studies: 1}}; !slices.Equal(patients, want) {
		t.Errorf("patient list: got %+v, want %+v", patients, want)
	}
	for command, cut := range map[string]bool{
		"study list --limit 4": true, "study list --limit 4 --json": true, "study list --limit 5": false,
		"patient list --limit 3": true, "patient list --limit 4": false,
	} {
		if got := c.run(strings.Fields(command)...); strings.Contains(got.out+got.err, "more match") != cut {
			t.Errorf("osteon %s: %s%s\nwant a note that the list was cut: %t", command, got.out, got.err, cut)
		}
	}
	if got := c.run("study", "list", "--date", "01/02/2024"); got.code != exitUsage || !strings.Contains(got.err, "2024-02-01") {
		t.Errorf("an ambiguous date: exit code %d, %s", got.code, got.err)
	}
}

// decisions returns the corrections, the rules and the studies as text.
func (c *clinic) decisions() string {
	var studies []admin.StudyLine
	c.decode(&studies, "study", "list")
	for i := range studies {
		studies[i].State = "" // the node seals by itself
	}
	return fmt.Sprint(studies, c.run("qc", "history"), c.run("retention", "list"), c.run("survive", "rules"))
}

func TestDryRuns(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	const jane, john = "P1^^^NORTH DOE^JANE 19700131 - 2", "P2 Doe^John 19800229 - 1"
	before := c.decisions()
	for command, want := range map[string][]string{
		"patient merge P1^^^NORTH P2 --why x":                        {"from " + jane, "to " + john, "change 2 studies"},
		"patient merge P2 P9 --new --why x":                          {"from " + john, "to (new) P9 Doe^John 19800229"},
		"patient correct P2 --set PatientSex=M --why x":              {"patient " + john, "PatientSex = M", "change 1 study"},
		"study move 2.25.1000002 --patient P2 --why x":               {"from " + jane, "to " + john, "change 1 study"},
		"study move 2.25.1000002 --into 2.25.1000004 --why x":        {"from " + jane, "to " + john, "change 2 studies"},
		"study correct 2.25.1000004 --set AccessionNumber=B --why x": {"patient " + john, "change 1 study"},
		"retention set ct --years 10 --modality ct":                  {"matches 2 studies. Expired today with this rule: 0."},
		"survive set none":                         {"applies to 5 studies"},
		"survive set none --modality mr":           {"applies to 1 study"},
		"survive set none --ae TEST --modality CT": {"applies to 2 studies"},
		"survive set none --ae OTHER":              {"applies to 0 studies"},
	} {
		c.says(command+" --dry-run", append(want, "nothing was changed")...)
		var result struct {
			DryRun  bool `json:"dry_run"`
			Touched map[string]any
		}
		if c.decode(&result, strings.Fields(command+" --dry-run")...); !result.DryRun || len(result.Touched) == 0 {
			t.Errorf("osteon %s --dry-run --json: got %+v", command, result)
		}
	}
	if after := c.decisions(); after != before {
		t.Fatalf("dry runs changed\n%s\nto\n%s", before, after)
	}

	c.says("patient merge P2 P1^^^NORTH --why x", "from "+john, "to "+jane, "Changed 1 study")
	c.says("patient correct P1^^^NORTH --set PatientName=ROE^JANE --why x", "Changed 3 studies")
	c.says("study move 2.25.1000005 --patient P1^^^NORTH --why x --dry-run", "to P1^^^NORTH ROE^JANE 19700131 - 3")
	c.says("retention set mr --years 30 --modality MR", "Rule mr is set", "matches 1 study")
	c.says("survive set none --modality CT", "applies to 2 studies")
	c.says("survive set none --dry-run", "applies to 3 studies") // the CT studies have their own rule now

	for _, command := range []string{
		"patient merge P3 P3 --why x", "patient merge P3 P2 --new --why x", "patient merge P3 P9 --why x", "patient merge P9 P3 --why x",
		"patient correct P9 --set PatientSex=M --why x", "patient correct P3 --set PatientBirthDate=soon --why x",
		"study move 1.2.3 --patient P3 --why x", "study correct 2.25.1000001 --series 1.2 --set SeriesDescription=x --why x",
		"retention set a/b --years 1", "retention set long --years 201", "survive set two-sites", "survive set none --site nowhere",
	} {
		dry, actual := c.run(strings.Fields(command+" --dry-run")...), c.run(strings.Fields(command)...)
		if dry != actual || dry.code == exitOK {
			t.Errorf("osteon %s: got %+v with --dry-run and %+v without; want the same refusal", command, dry, actual)
		}
	}

	c.says("study seal 2.25.1000003", "sealed")
	effect, err := admin.Dial(c.dir).CountSurvive(t.Context(), setting.SurviveRule{Modality: "CT", Survive: place.SurviveSite})
	if want := (curate.SurviveCount{Matched: 2, Weaker: 1}); effect.SurviveCount != want || err != nil {
		t.Errorf("studies to reseal for a site: got %+v, %v; want %+v", effect, err, want)
	}

	// Two years later, a rule of one year expires all but the MR study, which its own rule keeps.
	if got := c.run("study", "hold", "2.25.1000001", "--reason", "lawsuit"); got.code != exitOK {
		t.Fatal(got.err)
	}
	c.ahead.Store(int64(2 * 366 * 24 * time.Hour))
	c.says("retention set all --years 1 --dry-run", "matches 5 studies. Expired today with this rule: 4, of which a hold keeps 1.")
}

// Where approvers must agree to a rule, a dry run says so, and asks nobody.
func TestRetentionDryRunWithApprovers(t *testing.T) {
	t.Parallel()
	c := newEmptyClinic(t)
	for i := range 2 {
		key, _, err := ed25519.GenerateKey(nil)
		if err != nil {
			t.Fatal(err)
		}
		add := admin.Request{ID: fmt.Sprintf("%032x", i+1), Kind: "add approver", Approver: fmt.Sprint("approver", i), Key: hex.EncodeToString(key), Why: "x"}
		if _, err := admin.Dial(c.dir).Request(t.Context(), add); err != nil {
			t.Fatal(err)
		}
	}
	before := c.run("erase", "list", "--json")
	if got := c.run("retention", "set", "all", "--years", "1", "--dry-run"); got.code != exitFailed || !strings.Contains(got.err, "--reason") {
		t.Errorf("without a reason: exit code %d, %s%s", got.code, got.out, got.err)
	}
	c.failsWith(exitNotFound, "study release 2.25.1 --reason x", "no hold")
	c.says("retention set all --years 1 --reason x --dry-run", "matches 0 studies", "nothing was changed")
	if after := c.run("erase", "list", "--json"); after != before || after.code != exitOK {
		t.Errorf("the requests changed from %+v to %+v", before, after)
	}
}

// A node of an older release ignores fields and parameters that it does not know. It must never see
// a dry run or a filter on one of its routes.
func TestOlderNodeRefusesDryRunsAndFilters(t *testing.T) {
	c := &clinic{t: t, dir: t.TempDir()}
	mux := http.NewServeMux()
	for _, route := range []string{"POST /v1/corrections", "POST /v1/retention", "POST /v1/survive/rules", "POST /v1/requests"} {
		mux.HandleFunc(route, func(http.ResponseWriter, *http.Request) { t.Errorf("a dry run called %s", route) })
	}
	mux.HandleFunc("GET /v1/studies", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `[{"study":"1.2.3"}]`) })
	listener, err := net.Listen("unix", listen.AdminSocket(c.dir))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: mux}
	go server.Serve(listener) // ends with Close
	defer server.Close()
	for _, command := range []string{
		"patient merge P1 P2 --why x --dry-run", "retention set r --years 1 --dry-run", "retention set r --years 1 --reason x --dry-run",
		"survive set none --dry-run", "study list --name doe", "patient list",
	} {
		if got := c.run(strings.Fields(command)...); got.code != exitFailed || !strings.Contains(got.err, "older release") {
			t.Errorf("osteon %s: exit code %d, %s%s", command, got.code, got.out, got.err)
		}
	}
	c.says("study list", "1.2.3")
}
