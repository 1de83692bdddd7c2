//go:build full

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"osteon/cmd/osteon/devring"
	"osteon/dicomsvc/dicom"
)

// dcmqrscp is DCMTK's archive.
type dcmqrscp struct {
	title, address, dir string
}

func newDcmqrscp(t *testing.T, title string) *dcmqrscp {
	t.Helper()
	port, err := devring.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	return &dcmqrscp{title: title, address: net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), dir: t.TempDir()}
}

// start runs dcmqrscp, to which one node is known by the title of the ring, until the end of the test.
func (p *dcmqrscp) start(t *testing.T, n *testNode, options ...string) {
	t.Helper()
	_, port, _ := net.SplitHostPort(p.address)
	host, nodePort, _ := net.SplitHostPort(n.DIMSE)
	config := fmt.Sprintf("NetworkTCPPort = %s\nMaxPDUSize = 16384\nMaxAssociations = 16\n\nHostTable BEGIN\nring = (%s, %s, %s)\nHostTable END\n\nVendorTable BEGIN\nVendorTable END\n\n"+
		"AETable BEGIN\n%s %s RW (200, 1024mb) ANY\nAETable END\n", port, n.AET, host, nodePort, p.title, p.dir)
	file := filepath.Join(t.TempDir(), "dcmqrscp.cfg")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	said := speaks(t, exec.Command(dcmtkPath(t, "dcmqrscp"), append(options, "--config", file)...))
	for deadline := time.Now().Add(ringPatience); ; time.Sleep(10 * time.Millisecond) {
		conn, err := net.Dial("tcp", p.address)
		if err == nil {
			conn.Close()
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("dcmqrscp does not listen: %v\n%s", err, said.bytes())
		}
	}
}

// fetched runs `osteon ae fetch` at a node.
func fetched(t *testing.T, n *testNode, want int, args ...string) (f fetching) {
	t.Helper()
	var out, stderr bytes.Buffer
	if code := run(append([]string{"ae", "fetch", "--json", "--dir", n.Dir}, args...), &out, &stderr); code != want {
		t.Fatalf("ae fetch %v: exit code %d, want %d\n%s%s", args, code, want, out.Bytes(), stderr.Bytes())
	}
	if err := json.Unmarshal(out.Bytes(), &f); err != nil {
		t.Fatal(err)
	}
	return f
}

// TestFetchFromOtherArchives brings studies of Orthanc and of DCMTK's archive into a ring, by C-GET and by C-MOVE to another node of it.
func TestFetchFromOtherArchives(t *testing.T) {
	t.Parallel()
	samples := realSamples(t)
	old, dcmtk := newOrthanc(t, "ORTHANC"), newDcmqrscp(t, "DCMQRSCP")
	r := startRing(t, 2, 1, "--seal-quiet", "1h", "--ae", old.title+"="+old.address, "--ae", dcmtk.title+"="+dcmtk.address)
	n, other := r.nodes[0], r.nodes[1]
	old.start([]*testNode{other})
	dcmtk.start(t, other)
	byName := map[string]devring.Sample{}
	for _, s := range samples {
		byName[filepath.Base(s.Path)] = s
	}
	keep := func(names ...string) {
		for _, name := range names {
			file, err := os.ReadFile(byName[name].Path)
			if err != nil {
				t.Fatal(err)
			}
			old.must(nil, http.MethodPost, "/instances", file)
		}
	}
	counts := func(what string, f fetching, studies, listed, here, received, failed int) {
		t.Helper()
		if got, want := []int{f.Studies, f.Listed, f.Here, f.Received, len(f.Failed)}, []int{studies, listed, here, received, failed}; !slices.Equal(got, want) {
			t.Errorf("%s: studies, instances listed, here, received, failed: %v, want %v\n%+v", what, got, want, f)
		}
	}

	// By days, in steps: what is here is not asked for again.
	keep("mr-epi-001.dcm", "mr-epi-002.dcm")
	counts("by date", fetched(t, n, exitOK, old.title, "--date", "20180916-20180919"), 1, 2, 0, 2, 0)
	keep("mr-epi-003.dcm", "mr-epi-004.dcm", "ct-small.dcm")
	counts("the same days", fetched(t, n, exitOK, old.title, "--date", "20180916-20180919"), 1, 4, 2, 2, 0)
	counts("once more", fetched(t, n, exitOK, old.title, "--date", "20180916-20180919"), 1, 4, 4, 0, 0)
	r.awaitApplied(r.nodes...)
	for _, name := range []string{"mr-epi-001.dcm", "mr-epi-004.dcm"} {
		in, err := fileInstance(byName[name].Path)
		if err != nil {
			t.Fatal(err)
		}
		r.checkReadable(other, in)
	}

	// By C-MOVE, which sends to the other node; what Orthanc cannot send is named.
	brain, odd := byName["mr-brain-002.dcm"], byName["ct-htj2k.dcm"]
	keep("mr-brain-002.dcm", "mr-brain-003.dcm", "mr-brain-004.dcm", "ct-htj2k.dcm")
	counts("by C-MOVE", fetched(t, n, exitOK, old.title, "--by", "move", brain.Study), 1, 3, 0, 3, 0)
	f := fetched(t, n, exitPartly, old.title, odd.Study, brain.Study)
	counts("of which one cannot be sent", f, 2, 4, 3, 0, 1)
	if f.Failed[0].SOPInstanceUID != odd.Instance || f.Failed[0].Study != odd.Study || f.Failed[0].Why == "" {
		t.Errorf("failed: %+v", f.Failed)
	}

	// DCMTK's archive.
	host, port, _ := net.SplitHostPort(dcmtk.address)
	for _, name := range []string{"dx.dcm", "mr-implicit.dcm", "sr-basic.dcm"} {
		dcmtkRun(t, nil, "storescu", "-aec", dcmtk.title, host, port, byName[name].Path)
	}
	counts("by C-GET of dcmqrscp", fetched(t, n, exitOK, dcmtk.title, "--by", "get", "--patient", "123456"), 2, 2, 0, 2, 0)
	counts("by C-MOVE of dcmqrscp", fetched(t, n, exitOK, dcmtk.title, "--by", "move", byName["sr-basic.dcm"].Study), 1, 1, 0, 1, 0)

	var out, stderr bytes.Buffer
	if code := run([]string{"ae", "find", dcmtk.title, "--modality", "CT", "--dir", n.Dir}, &out, &stderr); code != exitFailed || !strings.Contains(stderr.String(), "does not search by ModalitiesInStudy") {
		t.Errorf("a search for what dcmqrscp does not search by: exit code %d, %s%s", code, out.Bytes(), stderr.Bytes())
	}
	out.Reset()
	if code := run([]string{"ae", "find", old.title, "--modality", "MR", "--patients", "--dir", n.Dir}, &out, &stderr); code != exitOK || !strings.Contains(out.String(), brain.Study) || strings.Contains(out.String(), odd.Study) {
		t.Errorf("MR studies of Orthanc: exit code %d\n%s%s", code, out.Bytes(), stderr.Bytes())
	}

	// Over HTTP, as an admin's page does.
	response, err := http.Post("http://"+n.HTTP+"/admin/v1/ae/"+old.title+"/fetch", "application/json", strings.NewReader(`{"study":"`+byName["ct-small.dcm"].Study+`"}`))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK || !strings.Contains(string(answer), `"received":1`) {
		t.Errorf("over HTTP: %s, %v\n%s", response.Status, err, answer)
	}
}

// Orthanc gives 5 matches at most. It has 12 studies of one day, and the ring has 6 of the 8
// instances of the first.
func TestFetchFromOrthancWithALimit(t *testing.T) {
	t.Parallel()
	old := newOrthanc(t, "ORTHANC")
	old.findLimit = 5
	r := startRing(t, 1, 1, "--seal-quiet", "1h", "--ae", old.title+"="+old.address)
	n := r.nodes[0]
	old.start(r.nodes)
	keep := func(in instance) {
		meta := dicom.AppendMeta(nil, in.class, in.uid, in.syntax, "1.2.3", "TEST", "")
		old.must(nil, http.MethodPost, "/instances", append(meta, in.data...))
	}
	for i := range 8 {
		in := noiseInstance(0, 1, i, 64, 1)
		if keep(in); i < 6 {
			r.mustStore(n, in)
		}
	}
	for study := 1; study < 12; study++ {
		keep(noiseInstance(study, 1, 1, 64, 1))
	}
	for _, here := range []int{6, 19} {
		var f fetching
		if must(t, &f, "ae", "fetch", old.title, "--date", "20250102", "--modality", "ct", "--dir", n.Dir); f.Studies != 12 || f.Here != here || f.Received != 19-here {
			t.Errorf("got %+v, want 12 studies and %d of 19 instances here before", f, here)
		}
	}
}
