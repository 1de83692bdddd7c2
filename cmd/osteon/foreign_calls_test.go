//go:build full

package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/dicom"
)

// foreignCall is a service of the ring as a client has it that is not ours.
type foreignCall struct {
	service, client string
	want            []string // what run returns where it succeeds, in ascending order
	// run returns the files that were acknowledged, or the UIDs that came; nil where the client does not name them.
	run func(n *testNode, destination string) ([]string, error)
}

func (c foreignCall) String() string { return c.service + " by " + c.client }

// killMaterial is what clients store, search and retrieve while a node dies.
type killMaterial struct {
	*foreign
	studies int
	files   map[string]instance // by path
	found   []string            // studies of the patient that is searched for
	study   string              // that is retrieved
	taken   []string            // its instances
}

// wordy are the attributes that make answers to queries long.
var wordy = []dicom.Tag{dicom.StudyDescription, dicom.ReferringPhysicianName, dicom.PhysiciansOfRecord, dicom.NameOfPhysiciansReadingStudy, dicom.PatientComments}

func newKillMaterial(f *foreign) *killMaterial {
	m := &killMaterial{foreign: f, files: map[string]instance{}}
	for _, path := range m.newStudy() {
		in := m.files[path]
		f.mustStore(f.next(), in)
		m.study, m.taken = in.study, append(m.taken, in.uid)
	}
	for i := range 12 {
		in := noiseInstance(7900+i, 1, 1, 3750, 5)
		d, err := dicom.Decode(in.data, in.syntax, dicom.Limits{})
		if err != nil {
			f.t.Fatal(err)
		}
		noise := base64.StdEncoding.EncodeToString(d.Get(dicom.PixelData).Value)
		d.SetStrings(dicom.PatientID, "WORDY")
		for i, tag := range wordy {
			d.SetStrings(tag, noise[1000*i:][:1000])
		}
		f.mustStore(f.next(), encoded(in, d))
		m.found = append(m.found, in.study)
	}
	f.awaitApplied(f.nodes...)
	return m
}

// newStudy writes the files of another study and returns their paths.
func (m *killMaterial) newStudy() (paths []string) {
	dir := m.t.TempDir()
	m.studies++
	for i := range 4 {
		in := noiseInstance(7800+m.studies, 1, i+1, 24<<10, 7)
		path := filepath.Join(dir, fmt.Sprintf("%d.dcm", i))
		if err := os.WriteFile(path, append(dicom.AppendMeta(nil, in.class, in.uid, in.syntax, "2.25.1", "", ""), in.data...), 0o600); err != nil {
			m.t.Fatal(err)
		}
		paths, m.files[path] = append(paths, path), in
	}
	return paths
}

// calls returns every service by every client that has it.
func (m *killMaterial) calls(peer *orthanc) (list []foreignCall) {
	add := func(service, client string, want []string, run func(n *testNode, destination string) ([]string, error)) {
		list = append(list, foreignCall{service, client, want, run})
	}
	keys, include := []string{"PatientID=WORDY", "StudyInstanceUID="}, []string{}
	for _, tag := range wordy {
		keys, include = append(keys, tag.Keyword()+"="), append(include, tag.Keyword())
	}

	js := m.newStudy()
	add("C-STORE", "dcmjs-dimse", js, func(n *testNode, _ string) ([]string, error) { return named("file")(m.dimseAt(n, "store", js...)) })
	add("C-FIND", "dcmjs-dimse", m.found, func(n *testNode, _ string) ([]string, error) { return named("found")(m.dimseAt(n, "find", keys...)) })
	add("C-GET", "dcmjs-dimse", m.taken, func(n *testNode, _ string) ([]string, error) { return named("received")(m.dimseAt(n, "get", m.study)) })
	add("C-MOVE", "dcmjs-dimse", nil, func(n *testNode, to string) ([]string, error) { return named("")(m.dimseAt(n, "move", to, m.study)) })

	odil := m.newStudy() // its C-MOVE is left out: it waits for ever when the node is gone
	add("C-STORE", "odil", odil, func(n *testNode, _ string) ([]string, error) { return m.odilAt(n, "store", odil...) })
	add("C-FIND", "odil", m.found, func(n *testNode, _ string) ([]string, error) { return m.odilAt(n, "find", keys...) })
	add("C-GET", "odil", m.taken, func(n *testNode, _ string) ([]string, error) { return m.odilAt(n, "get", m.study) })

	dcmtk := m.newStudy()
	query := []string{"-v", "-S", "-k", "QueryRetrieveLevel=STUDY"}
	study := append(slices.Clip(query), "-k", "StudyInstanceUID="+m.study)
	for _, key := range keys {
		query = append(query, "-k", key)
	}
	add("C-STORE", "DCMTK", dcmtk, func(n *testNode, _ string) ([]string, error) {
		return matches(regexp.MustCompile(`Sending file: (\S+)(?:\n.*){1,5}Store Response \(Success\)`))(dcmtkAt(n, "storescu", []string{"-v", "-R"}, dcmtk...))
	})
	add("C-FIND", "DCMTK", m.found, func(n *testNode, _ string) ([]string, error) {
		return matches(regexp.MustCompile(`\(0020,000d\) UI \[([0-9.]+)`))(dcmtkAt(n, "findscu", query))
	})
	add("C-GET", "DCMTK", m.taken, func(n *testNode, _ string) ([]string, error) {
		dir := m.t.TempDir()
		if _, err := dcmtkAt(n, "getscu", append(slices.Clip(study), "-od", dir)); err != nil {
			return nil, err
		}
		return instancesIn(dir)
	})
	add("C-MOVE", "DCMTK", nil, func(n *testNode, to string) ([]string, error) {
		_, err := dcmtkAt(n, "movescu", append(slices.Clip(study), "-aem", to))
		return nil, err
	})

	web := m.newStudy()
	add("STOW-RS", "dicomweb-client", nil, func(n *testNode, _ string) ([]string, error) {
		answer, err := m.webAt(n, "store", web...)
		if err == nil && strings.Contains(fmt.Sprint(answer), "00081198") {
			err = fmt.Errorf("instances were refused: %v", answer)
		}
		return nil, err
	})
	add("QIDO-RS", "dicomweb-client", m.found, func(n *testNode, _ string) ([]string, error) {
		answer, err := m.webAt(n, "studies", "PatientID=WORDY", "includefield="+strings.Join(include, ","))
		if err == nil && answer == nil {
			err = errors.New("what came is no JSON")
		}
		return matches(regexp.MustCompile(`0020000D:map\[Value:\[([0-9.]+)`))(fmt.Sprint(answer), err)
	})
	add("WADO-RS", "dicomweb-client", m.taken, func(n *testNode, _ string) ([]string, error) {
		dir := m.t.TempDir()
		if _, err := m.webAt(n, "study", m.study, dir); err != nil {
			return nil, err
		}
		return instancesIn(dir)
	})
	return append(list, m.orthancCalls(peer, strings.Join(include, ","))...)
}

// orthancCalls are those of Orthanc, which names little of what it did.
func (m *killMaterial) orthancCalls(peer *orthanc, include string) []foreignCall {
	var uploaded struct{ ParentStudy string }
	for _, path := range m.newStudy() {
		file, err := os.ReadFile(path)
		if err != nil {
			m.t.Fatal(err)
		}
		peer.must(&uploaded, http.MethodPost, "/instances", file)
	}
	resources := map[string]any{"Resources": []string{uploaded.ParentStudy}, "Synchronous": true}
	// modality and server make a node known to Orthanc and return its path there.
	modality := func(n *testNode) (string, error) {
		host, port, _ := net.SplitHostPort(n.DIMSE)
		number, _ := strconv.Atoi(port)
		_, err := peer.ask(http.MethodPut, "/modalities/at"+port, map[string]any{"AET": n.AET, "Host": host, "Port": number})
		return "/modalities/at" + port, err
	}
	server := func(n *testNode) (string, error) {
		_, port, _ := net.SplitHostPort(n.HTTP)
		_, err := peer.ask(http.MethodPut, "/dicom-web/servers/at"+port, map[string]any{"Url": "http://" + n.HTTP + "/dicom-web/"})
		return "/dicom-web/servers/at" + port, err
	}
	find := func(n *testNode, query map[string]string) (path string, err error) {
		if path, err = modality(n); err != nil {
			return "", err
		}
		var made struct{ Path string }
		answer, err := peer.ask(http.MethodPost, path+"/query", map[string]any{"Level": "Study", "Query": query})
		if err == nil {
			err = json.Unmarshal(answer, &made)
		}
		return made.Path, err
	}
	ask := func(known func(*testNode) (string, error), action string, body any) func(*testNode, string) ([]string, error) {
		return func(n *testNode, _ string) ([]string, error) {
			path, err := known(n)
			if err == nil {
				_, err = peer.ask(http.MethodPost, path+action, body)
			}
			return nil, err
		}
	}
	return []foreignCall{
		{"C-STORE", "Orthanc", nil, ask(modality, "/store", resources)},
		{"STOW-RS", "Orthanc", nil, ask(server, "/stow", resources)},
		{"WADO-RS", "Orthanc", nil, ask(server, "/retrieve", map[string]any{"Resources": []any{map[string]string{"Study": m.study}}, "Synchronous": true})},
		{"C-FIND", "Orthanc", m.found, func(n *testNode, _ string) ([]string, error) {
			query := map[string]string{"PatientID": "WORDY", "StudyInstanceUID": ""}
			for _, tag := range wordy {
				query[tag.Keyword()] = ""
			}
			path, err := find(n, query)
			if err != nil {
				return nil, err
			}
			answers, err := peer.ask(http.MethodGet, path+"/answers?expand&simplify", nil)
			return matches(regexp.MustCompile(`"StudyInstanceUID" : "([0-9.]+)`))(string(answers), err)
		}},
		{"C-MOVE", "Orthanc", nil, func(n *testNode, to string) ([]string, error) {
			path, err := find(n, map[string]string{"StudyInstanceUID": m.study})
			if err == nil {
				_, err = peer.ask(http.MethodPost, path+"/retrieve", map[string]any{"TargetAet": to, "Synchronous": true})
			}
			return nil, err
		}},
		{"QIDO-RS", "Orthanc", m.found, func(n *testNode, _ string) ([]string, error) {
			path, err := server(n)
			if err != nil {
				return nil, err
			}
			answer, err := peer.ask(http.MethodPost, path+"/qido", map[string]any{"Uri": "/studies", "Arguments": map[string]string{"PatientID": "WORDY", "includefield": include}})
			return matches(regexp.MustCompile(`"StudyInstanceUID",\s*"Value" : "([0-9.]+)`))(string(answer), err)
		}},
	}
}

// dcmtkAt runs a program of DCMTK and returns what it said.
func dcmtkAt(n *testNode, program string, options []string, files ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), ringPatience)
	defer cancel()
	out, err := n.run(ctx, program, append(append(slices.Clip(options), n.target()...), files...)...)
	if err == nil && strings.Contains(string(out), "\nE: ") { // its exit code may be 0 all the same
		err = errors.New("it told of an error")
	}
	if err != nil {
		err = fmt.Errorf("%s at %s: %w\n%s", program, n.ID, err, out)
	}
	return string(out), err
}

// matches picks the first group of each match out of a text.
func matches(pattern *regexp.Regexp) func(string, error) ([]string, error) {
	return func(text string, err error) (list []string, _ error) {
		for _, m := range pattern.FindAllStringSubmatch(text, -1) {
			list = append(list, m[1])
		}
		return list, err
	}
}

// instancesIn returns the UIDs of the files in a directory.
func instancesIn(dir string) ([]string, error) {
	got, err := (&storescp{dir: dir}).take()
	return slices.Collect(maps.Keys(got)), err
}

// named picks one member out of the answers of dcmjs-dimse.
func named(member string) func([]map[string]any, error) ([]string, error) {
	return func(answers []map[string]any, err error) (list []string, _ error) {
		for _, a := range answers {
			value := a[member]
			if found, ok := value.(map[string]any); ok {
				value = found["StudyInstanceUID"]
			}
			if text, ok := value.(string); ok {
				list = append(list, text)
			}
		}
		return list, err
	}
}
