//go:build full

package main

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"osteon/cmd/osteon/devring"
	"osteon/dicomsvc/dimse"
)

// startTold runs an AE of dcmjs-dimse that is told things, until the end of the test, and returns its address and the lines of JSON that it prints.
func (f *foreign) startTold() (address string, heard func() []map[string]any) {
	t := f.t
	t.Helper()
	port, err := devring.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("node", "testdata/clients/told.js", strconv.Itoa(port))
	cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(f.js, "node_modules"))
	said := speaks(t, cmd)
	heard = func() (list []map[string]any) {
		for line := range strings.Lines(string(said.bytes())) {
			var answer map[string]any
			if json.Unmarshal([]byte(line), &answer) == nil {
				list = append(list, answer)
			}
		}
		return list
	}
	f.eventually("told.js listens", func() bool { return len(heard()) > 0 })
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), heard
}

// told has the ring tell an AE that is not ours: which instances are available once their study is quiet, and by a rejection note what somebody
// rejected by command.
func (f *foreign) told() {
	t := f.t
	address, heard := f.startTold()
	must(t, nil, "ae", "add", "TOLD", "--address", address, "--notify", "ian,rejection", "--dir", f.next().Dir)
	known := func(key string, value any) bool {
		return slices.ContainsFunc(heard(), func(said map[string]any) bool { return fmt.Sprint(said[key]) == fmt.Sprint(value) })
	}
	// The ring begins to tell it a moment after it is registered, and of what comes from then on.
	var in instance
	polls := 0
	f.eventually("the AE has heard of a study", func() bool {
		if polls%250 == 0 {
			in = noiseInstance(300+polls, 1, 1, 1000, 3)
			f.mustStore(f.next(), in)
		}
		polls++
		return known("study", in.study)
	})
	for _, said := range heard() {
		if said["study"] == in.study && (said["class"] != dimse.InstanceAvailability || fmt.Sprint(said["available"]) != "["+in.uid+" ONLINE]") {
			t.Errorf("the AE heard %v", said)
		}
	}
	must(t, nil, "study", "reject", in.study, "--for", "safety", "--dir", f.next().Dir)
	f.eventually("the AE has a rejection note", func() bool { return known("title", "113037") })
	must(t, nil, "ae", "remove", "TOLD", "--dir", f.next().Dir)
}

// toldOfWork has a WebSocket client that is not ours hear at one node what happens to a workitem at others (PS3.18 §11.10, §11.13).
func (f *foreign) toldOfWork() {
	t := f.t
	var roots []string
	for range 3 {
		roots = append(roots, "http://"+f.next().HTTP+"/dicom-web")
	}
	out, err := python("events_client.py", roots...)
	event := func(kind int, rest string, number int) string {
		return fmt.Sprintf(`{"00000002":{"vr":"UI","Value":["1.2.840.10008.5.1.4.34.6.1"]},"00000110":{"vr":"US","Value":[%d]},"00001000":{"vr":"UI","Value":["2.25.9100"]},`+
			`"00001002":{"vr":"US","Value":[%d]},%s}`, number, kind, rest)
	}
	state := `"00404041":{"vr":"CS","Value":["READY"]},"00741000":{"vr":"CS","Value":["%s"]}`
	want := strings.Join([]string{
		`{"channel": "ws` + strings.TrimPrefix(roots[0], "http") + `/subscribers/FOLLOWER"}`,
		event(1, fmt.Sprintf(state, "SCHEDULED"), 1), event(1, fmt.Sprintf(state, "IN PROGRESS"), 2), event(2, `"00741236":{"vr":"AE","Value":["PLANNER"]},"00741238":{"vr":"LT","Value":["not needed"]}`, 3), "",
	}, "\n")
	if err != nil || out != want {
		t.Errorf("Python's websockets heard\n%swant\n%s%v", out, want, err)
	}
}
