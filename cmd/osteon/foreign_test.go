//go:build full

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"testing"

	"osteon/cmd/osteon/devring"
	"osteon/dicomsvc/dicom"
)

// foreign runs programs that are not ours against the nodes of a ring, each operation at another node than the last.
type foreign struct {
	*testRing
	t    *testing.T
	turn int
	js   string // where the clients from npm are
}

// next returns the node whose turn it is.
func (f *foreign) next() *testNode {
	f.turn++
	return f.nodes[f.turn%len(f.nodes)]
}

// clientsDir is where .ci/deps installs clients from npm.
func clientsDir(t *testing.T) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(cache, "osteon-test-clients")
	want, err := os.ReadFile("testdata/clients/package.json")
	if err != nil {
		t.Fatal(err)
	}
	if have, err := os.ReadFile(filepath.Join(dir, "installed.json")); err != nil || !bytes.Equal(have, want) {
		t.Fatalf("the clients of testdata/clients/package.json are not in %s: run .ci/deps", dir)
	}
	return dir
}

// node runs a script of testdata/clients and returns the lines of JSON that it prints.
func (f *foreign) node(script string, args ...string) (answers []map[string]any, err error) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), ringPatience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "node", append([]string{"testdata/clients/" + script}, args...)...)
	cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(f.js, "node_modules"))
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	for line := range strings.Lines(string(out)) {
		var answer any
		if json.Unmarshal([]byte(line), &answer) != nil {
			continue // the library's own log
		}
		object, ok := answer.(map[string]any)
		if !ok {
			object = map[string]any{"answer": answer}
		}
		answers = append(answers, object)
	}
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s%s", script, strings.Join(args, " "), err, out, stderr.Bytes())
	}
	return answers, err
}

// dimse runs one operation of dcmjs-dimse at the next node.
func (f *foreign) dimse(operation string, args ...string) []map[string]any {
	f.t.Helper()
	answers, err := f.dimseAt(f.next(), operation, args...)
	if err != nil {
		f.t.Fatal(err)
	}
	return answers
}

// dimseAt runs one operation of dcmjs-dimse, whose last answer has to be a success.
func (f *foreign) dimseAt(n *testNode, operation string, args ...string) ([]map[string]any, error) {
	host, port, _ := net.SplitHostPort(n.DIMSE)
	answers, err := f.node("dimse.js", append([]string{host, port, n.AET, operation}, args...)...)
	if err == nil && (len(answers) == 0 || answers[len(answers)-1]["status"] != float64(0)) {
		err = fmt.Errorf("no success at the end of %v", answers)
	}
	if err != nil {
		err = fmt.Errorf("dcmjs-dimse, %s at %s: %w", operation, n.ID, err)
	}
	return answers, err
}

// web runs one transaction of dicomweb-client at the next node.
func (f *foreign) web(operation string, args ...string) any {
	f.t.Helper()
	answer, err := f.webAt(f.next(), operation, args...)
	if err != nil {
		f.t.Fatal(err)
	}
	return answer
}

func (f *foreign) webAt(n *testNode, operation string, args ...string) (any, error) {
	answers, err := f.node("web.js", append([]string{"http://" + n.HTTP + "/dicom-web", operation}, args...)...)
	if err != nil || len(answers) != 1 {
		return nil, fmt.Errorf("dicomweb-client, %s at %s: %d answers, %w", operation, n.ID, len(answers), err)
	}
	if answer, ok := answers[0]["answer"]; ok {
		return answer, nil
	}
	return answers[0], nil
}

// odilAt runs one operation of odil and returns the lines that it prints.
func (f *foreign) odilAt(n *testNode, operation string, args ...string) ([]string, error) {
	host, port, _ := net.SplitHostPort(n.DIMSE)
	out, err := python("odil_client.py", append([]string{host, port, n.AET, operation}, args...)...)
	if err != nil {
		err = fmt.Errorf("odil, %s at %s: %w", operation, n.ID, err)
	}
	return strings.Fields(out), err
}

// python runs a script of testdata/clients and returns what it prints.
func python(script string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), ringPatience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/usr/bin/python3", append([]string{"testdata/clients/" + script}, args...)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%w\n%s", err, stderr.Bytes())
	}
	return string(out), err
}

// TestForeignClients works a ring with clients and archives that are neither ours nor DCMTK: Orthanc stores, finds, is a C-MOVE destination
// and a DICOMweb client; dcmjs-dimse, dicomweb-client, odil and pynetdicom do what they can; dciodvfy looks at what comes out. Nodes are killed under them.
// Behaviours 12, 14, 33, 35.
func TestForeignClients(t *testing.T) {
	t.Parallel()
	samples := realSamples(t)
	peer := newOrthanc(t, "ORTHANC")
	f := &foreign{t: t, js: clientsDir(t)}
	f.testRing = startRing(t, 3, 1, "--seal-quiet", "2s", "--ae", peer.title+"="+peer.address)
	peer.start(f.nodes)
	byName := map[string]devring.Sample{}
	for _, s := range samples {
		byName[filepath.Base(s.Path)] = s
	}
	for _, c := range []struct {
		name string
		work func()
	}{
		{"Orthanc", func() { f.orthanc(peer, byName) }},
		{"dcmjs-dimse", func() { f.dcmjs(peer, byName) }},
		{"dicomweb-client", func() { f.dicomweb(byName) }},
		{"odil", func() { f.odil(byName) }},
		{"pynetdicom", func() { f.pynetdicom(byName) }},
		{"dciodvfy", func() { f.dciodvfy(samples) }},
		{"told of studies", f.told},
		{"told of workitems", f.toldOfWork},
		{"node killed under them", func() { f.killed(peer) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			f.t, f.testRing.t, peer.t = t, t, t
			c.work()
		})
	}
	f.testRing.t, peer.t = t, t
}

// sameObjects wants the instances of samples and no others among what came, with every standard value as it was: programs that are
// not ours drop group lengths and padding, name another character set, and write private elements anew.
func sameObjects(t *testing.T, what string, got map[string]received, want ...devring.Sample) {
	t.Helper()
	if len(got) != len(want) {
		t.Errorf("%s: %d instances, want %d", what, len(got), len(want))
	}
	for _, s := range want {
		in, err := fileInstance(s.Path)
		if err != nil {
			t.Fatal(err)
		}
		g, ok := got[s.Instance]
		if !ok {
			t.Errorf("%s: %s did not come", what, s.Path)
			continue
		}
		before, err1 := dicom.Decode(in.data, in.syntax, dicom.Limits{})
		after, err2 := dicom.Decode(g.data, g.syntax, dicom.Limits{})
		if err := errors.Join(err1, err2); err != nil {
			t.Errorf("%s: %s: %v", what, s.Path, err)
		} else if tag, ok := sameValues(before, after); !ok {
			t.Errorf("%s: %v of %s is another", what, tag, s.Path)
		}
	}
}

// sameValues returns the first element of a that b lacks or has with another value.
func sameValues(a, b *dicom.Dataset) (dicom.Tag, bool) {
	for i := range a.Elements {
		x := &a.Elements[i]
		if x.Tag.IsGroupLength() || x.Tag.IsPrivate() || x.Tag == dicom.DataSetTrailingPadding || x.Tag == dicom.SpecificCharacterSet {
			continue
		}
		y := b.Get(x.Tag)
		if y == nil {
			return x.Tag, false
		}
		if x.VR == dicom.UN || y.VR == dicom.UN { // a sequence to one of them, perhaps
			continue
		}
		if len(x.Items) != len(y.Items) || !bytes.Equal(bytes.TrimRight(x.Value, " \x00"), bytes.TrimRight(y.Value, " \x00")) {
			return x.Tag, false
		}
		for n := range x.Items {
			if tag, ok := sameValues(x.Items[n], y.Items[n]); !ok {
				return tag, false
			}
		}
	}
	return 0, true
}

func (f *foreign) orthanc(peer *orthanc, samples map[string]devring.Sample) {
	t := f.t
	sent := []devring.Sample{samples["mr-brain-002.dcm"], samples["mr-brain-003.dcm"], samples["mr-brain-004.dcm"]}
	for _, s := range sent {
		file, err := os.ReadFile(s.Path)
		if err != nil {
			t.Fatal(err)
		}
		peer.must(nil, http.MethodPost, "/instances", file)
	}
	var studies []string
	peer.must(&studies, http.MethodGet, "/studies", nil)
	peer.must(nil, http.MethodPost, "/modalities/"+f.next().ID+"/echo", map[string]any{})
	peer.must(nil, http.MethodPost, "/modalities/"+f.next().ID+"/store", map[string]any{"Resources": studies, "Synchronous": true})
	f.awaitApplied(f.nodes...)
	peer.clear()

	// C-FIND at one node, C-MOVE to Orthanc itself at the same, as its interface has it.
	var query struct{ ID string }
	peer.must(&query, http.MethodPost, "/modalities/"+f.next().ID+"/query", map[string]any{"Level": "Study", "Query": map[string]string{"StudyInstanceUID": sent[0].Study, "PatientName": ""}})
	var answers []string
	if peer.must(&answers, http.MethodGet, "/queries/"+query.ID+"/answers", nil); len(answers) != 1 {
		t.Fatalf("Orthanc found %d studies, want 1", len(answers))
	}
	peer.must(nil, http.MethodPost, "/queries/"+query.ID+"/retrieve", map[string]any{"TargetAet": peer.title, "Synchronous": true})
	sameObjects(t, "C-MOVE to Orthanc", peer.files(), sent...)
	peer.clear()

	// DICOMweb: it retrieves a study from one node and stores it to another.
	peer.must(nil, http.MethodPost, "/dicom-web/servers/"+f.next().ID+"/retrieve", map[string]any{
		"Resources": []any{map[string]string{"Study": sent[0].Study}}, "Synchronous": true})
	sameObjects(t, "WADO-RS to Orthanc", peer.files(), sent...)
	peer.must(&studies, http.MethodGet, "/studies", nil)
	peer.must(nil, http.MethodPost, "/dicom-web/servers/"+f.next().ID+"/stow", map[string]any{"Resources": studies, "Synchronous": true})
	var list []map[string]any
	peer.must(&list, http.MethodPost, "/dicom-web/servers/"+f.next().ID+"/qido", map[string]any{"Uri": "/studies", "Arguments": map[string]string{"StudyInstanceUID": sent[0].Study}})
	if len(list) != 1 {
		t.Errorf("QIDO-RS by Orthanc: %d studies, want 1", len(list))
	}
	peer.clear()
}

func (f *foreign) dcmjs(peer *orthanc, samples map[string]devring.Sample) {
	t := f.t
	mr, sr, ct := samples["mr-implicit.dcm"], samples["sr-basic.dcm"], samples["ct-small.dcm"]
	f.dimse("echo")
	if answers := f.dimse("store", mr.Path, sr.Path, ct.Path); len(answers) != 3 {
		t.Errorf("store: %v", answers)
	}
	f.awaitApplied(f.nodes...)
	found := f.dimse("find", "StudyInstanceUID="+ct.Study, "PatientName=", "ModalitiesInStudy=", "NumberOfStudyRelatedInstances=")
	if len(found) != 2 || !strings.Contains(fmt.Sprint(found[0]), "CompressedSamples^CT1") {
		t.Errorf("find: %v", found)
	}
	if got := f.dimse("get", ct.Study); len(got) < 2 || got[0]["received"] != ct.Instance || got[0]["bytes"] != float64(128*128*2) {
		t.Errorf("get: %v", got)
	}
	f.dimse("move", peer.title, mr.Study)
	sameObjects(t, "C-MOVE asked for by dcmjs-dimse", peer.files(), mr)
	peer.clear()
}

func (f *foreign) dicomweb(samples map[string]devring.Sample) {
	t := f.t
	us, epi := samples["us-multiframe-jpeg.dcm"], samples["mr-epi-001.dcm"]
	if answer := fmt.Sprint(f.web("store", us.Path, epi.Path)); strings.Contains(answer, "00081198") || !strings.Contains(answer, "00081199") {
		t.Errorf("store: %s", answer)
	}
	f.awaitApplied(f.nodes...)
	count := func(answer any) int {
		list, _ := answer.([]any)
		return len(list)
	}
	if n := count(f.web("studies", "StudyInstanceUID="+us.Study)); n != 1 {
		t.Errorf("%d studies, want 1", n)
	}
	if n := count(f.web("series", us.Study)); n != 1 {
		t.Errorf("%d series, want 1", n)
	}
	if n := count(f.web("instances", us.Study)); n != 1 {
		t.Errorf("%d instances, want 1", n)
	}
	if n := count(f.web("metadata", us.Study, us.Series)); n != 1 {
		t.Errorf("metadata of %d instances, want 1", n)
	}
	if n := count(f.web("frames", us.Study, us.Series, us.Instance, "1,2")); n != 2 {
		t.Errorf("%d frames, want 2", n)
	}
	if image := f.web("rendered", epi.Study, epi.Series, epi.Instance); image != "PNG" {
		t.Errorf("rendered: %v", image)
	}
	dir := t.TempDir()
	f.web("study", epi.Study, dir)
	got, err := (&storescp{dir: dir}).take()
	if err != nil {
		t.Fatal(err)
	}
	sameObjects(t, "study by dicomweb-client", got, epi)
}

func (f *foreign) odil(samples map[string]devring.Sample) {
	t := f.t
	dx := samples["dx.dcm"]
	run := func(operation string, args ...string) string {
		lines, err := f.odilAt(f.next(), operation, args...)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(lines, " ")
	}
	run("echo")
	run("store", dx.Path)
	f.awaitApplied(f.nodes...)
	if got := run("find", "StudyInstanceUID="+dx.Study); got != dx.Study {
		t.Errorf("find: %q", got)
	}
	if got := run("get", dx.Study); got != dx.Instance {
		t.Errorf("get: %q", got)
	}
}

// pynetdicom has as many stores in flight on one association as the window lets, and finds what they brought by names that sound alike and
// by the time of another zone, with extended negotiation and by QIDO-RS.
func (f *foreign) pynetdicom(samples map[string]devring.Sample) {
	t := f.t
	const python = "../../build/pynetdicom/bin/python" // .ci/deps puts it there
	if _, err := os.Stat(python); err != nil {
		t.Fatalf("pynetdicom is needed: run make deps where micromamba is installed: %v", err)
	}
	run := func(operation string, args ...string) (answer struct {
		Agreed   any
		Flying   int
		Statuses []int
		Found    []map[string]string
	}) {
		t.Helper()
		n := f.next()
		host, port, _ := net.SplitHostPort(n.DIMSE)
		ctx, cancel := context.WithTimeout(context.Background(), ringPatience)
		defer cancel()
		cmd := exec.CommandContext(ctx, python, append([]string{"testdata/clients/pynetdicom_client.py", host, port, n.AET, operation}, args...)...)
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err == nil {
			err = json.Unmarshal(out, &answer)
		}
		if err != nil {
			t.Fatalf("pynetdicom, %s at %s: %v\n%s%s", operation, n.ID, err, out, stderr.Bytes())
		}
		return answer
	}
	const clock = ",StudyDate=20260302,StudyTime=003000,TimezoneOffsetFromUTC=+0100"
	stores := []string{samples["ct-small.dcm"].Path}
	for i := range 10 {
		stores = append(stores, fmt.Sprintf("PatientName=%s^Ann,PatientID=PY%d%s", []string{"Meyer", "Schmidt"}[i%2], i, clock))
	}
	if got := run("store", stores...); got.Flying != 8 || len(got.Statuses) != 1 || got.Statuses[0] != 0 {
		t.Errorf("10 stores: %d in flight at most, statuses %v, want 8 and 0", got.Flying, got.Statuses)
	}
	f.awaitApplied(f.nodes...)
	keys := []string{"PatientID=PY*", "PatientName=An Maier", "TimezoneOffsetFromUTC=+0000", "StudyDate=20260301", "StudyTime="}
	got := run("find", append([]string{"00000101"}, keys...)...)
	if got.Agreed != "00000101" || len(got.Found) != 5 || got.Found[0]["StudyTime"] != "233000" {
		t.Errorf("find: agreed to %v, %v, want 5 studies at 23:30", got.Agreed, got.Found)
	}
	if got := run("find", append([]string{"00000000"}, keys...)...); len(got.Found) != 0 {
		t.Errorf("find without negotiation: %v", got.Found)
	}
	if list, _ := f.web("studies", append(keys[:4:4], "fuzzymatching=true")...).([]any); len(list) != 5 {
		t.Errorf("QIDO-RS: %d studies, want 5", len(list))
	}
}

// dciodvfy holds what leaves the ring, as stored and rewritten, against the modules of the standard: it may find no fault that the file did not
// have when it came.
func (f *foreign) dciodvfy(samples []devring.Sample) {
	t := f.t
	faults := func(path string) []string {
		out, _ := exec.Command("dciodvfy", path).CombinedOutput()
		var list []string
		for line := range strings.Lines(string(out)) {
			if strings.HasPrefix(line, "Error") {
				list = append(list, line)
			}
		}
		sort.Strings(list)
		return slices.Compact(list)
	}
	if _, err := exec.LookPath("dciodvfy"); err != nil {
		t.Fatalf("dciodvfy is needed: run .ci/deps (apt-get install dicom3tools): %v", err)
	}
	for _, s := range samples {
		stored, err := find(context.Background(), f.nodes[0], "IMAGE", map[dicom.Tag]string{dicom.StudyInstanceUID: s.Study, dicom.SeriesInstanceUID: s.Series, dicom.SOPInstanceUID: s.Instance})
		if err != nil || len(stored) == 0 {
			continue // none of the clients took it
		}
		before := faults(s.Path)
		for _, syntax := range []string{"*", dicom.ExplicitVRLittleEndian} {
			n := f.next()
			req, _ := http.NewRequest(http.MethodGet, "http://"+n.HTTP+"/dicom-web/studies/"+s.Study+"/series/"+s.Series+"/instances/"+s.Instance, nil)
			req.Header.Set("Accept", "application/dicom; transfer-syntax="+syntax)
			response, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			if response.StatusCode == http.StatusNotAcceptable {
				response.Body.Close()
				continue
			}
			path := filepath.Join(t.TempDir(), "out.dcm")
			file, err := os.Create(path)
			if err == nil {
				_, err = file.ReadFrom(response.Body)
			}
			response.Body.Close()
			file.Close()
			if err != nil || response.StatusCode != http.StatusOK {
				t.Fatalf("%s at %s: %s, %v", s.Path, n.ID, response.Status, err)
			}
			for _, fault := range faults(path) {
				if !slices.Contains(before, fault) {
					t.Errorf("%s in %s: %s", s.Path, syntax, fault)
				}
			}
		}
	}
}
