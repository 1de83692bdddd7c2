//go:build full && linux

package main

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/webhook"
)

// A stallingRelay forwards loopback connections to one server. It stops reading from the first
// client that has sent a number of bytes, so that a test can kill the client in mid-transfer.
type stallingRelay struct {
	address string
	stalled chan int // gets the port of that client
	resume  func()   // ends the stalled connection
}

func startStallingRelay(t *testing.T, server string, after int64) *stallingRelay {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	stall, resume := context.WithCancel(t.Context())
	relay := &stallingRelay{address: listener.Addr().String(), stalled: make(chan int, 1), resume: resume}
	var once sync.Once
	forward := func(client net.Conn) {
		defer client.Close()
		to, err := net.Dial("tcp", server)
		if err != nil {
			return
		}
		defer to.Close()
		go func() { io.Copy(client, to); client.Close() }()
		if _, err := io.CopyN(to, client, after); err != nil {
			return
		}
		first := false
		if once.Do(func() { first = true }); first {
			relay.stalled <- client.RemoteAddr().(*net.TCPAddr).Port
			<-stall.Done()
			return
		}
		io.Copy(to, client)
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go forward(client)
		}
	}()
	return relay
}

// holderOf returns the node that has a TCP socket with a local port. It reads each node's own table
// of sockets, because other tests move threads of this process into network namespaces. It reads
// again if need be, because the kernel can skip a row while the table changes.
func (r *testRing) holderOf(port int) *testNode {
	r.t.Helper()
	i := -1
	r.eventually(fmt.Sprint("a node has a socket with port ", port), func() bool {
		i = slices.IndexFunc(r.nodes, func(n *testNode) bool { return hasSocket(r.t, n.PID, port) })
		return i >= 0
	})
	return r.nodes[i]
}

func hasSocket(t testing.TB, pid, port int) bool {
	sockets, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/tcp", pid))
	if err != nil {
		t.Fatal(err)
	}
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for line := range strings.Lines(string(sockets)) {
		fields := strings.Fields(line)
		if len(fields) < 10 || !strings.HasSuffix(fields[1], fmt.Sprintf(":%04X", port)) {
			continue
		}
		if slices.ContainsFunc(files, func(f string) bool { to, _ := os.Readlink(f); return to == "socket:["+fields[9]+"]" }) {
			return true
		}
	}
	return false
}

// routedCT returns the slices of an original CT series.
func routedCT(t *testing.T, study, count int) (list []instance) {
	const side = 128
	for i := range count {
		in := noiseInstance(study, 1, i+1, 2*side*side, 27)
		d := setOf(t, received{syntax: in.syntax, data: in.data})
		d.SetStrings(dicom.ImageType, "ORIGINAL", "PRIMARY", "AXIAL")
		d.SetStrings(dicom.PatientBirthDate, "19610203")
		d.SetStrings(dicom.PhotometricInterpretation, "MONOCHROME2")
		for tag, n := range map[dicom.Tag]int{
			dicom.SamplesPerPixel: 1, dicom.Rows: side, dicom.Columns: side, dicom.BitsAllocated: 16, dicom.BitsStored: 16,
			dicom.HighBit: 15, dicom.PixelRepresentation: 0,
		} {
			d.SetInt(tag, n)
		}
		list = append(list, instanceOfSet(t, d))
	}
	return list
}

func setOf(t *testing.T, r received) *dicom.Dataset {
	t.Helper()
	d, err := dicom.Decode(r.data, r.syntax, dicom.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func instanceOfSet(t *testing.T, d *dicom.Dataset) instance {
	t.Helper()
	data, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	return instance{
		class: d.String(dicom.SOPClassUID), uid: d.String(dicom.SOPInstanceUID), study: d.String(dicom.StudyInstanceUID),
		series: d.String(dicom.SeriesInstanceUID), syntax: dicom.ExplicitVRLittleEndian, data: data, digest: sha256.Sum256(data),
	}
}

// resultFor returns what a service makes of a de-identified image: an object in a series of its own
// that refers to the image. padding makes its header long.
func resultFor(t *testing.T, image *dicom.Dataset, class, modality, uid string, padding int) instance {
	d := dicom.ItemWith(dicom.SOPClassUID, class, dicom.SOPInstanceUID, uid, dicom.SeriesInstanceUID, uid+".1", dicom.Modality, modality)
	for _, tag := range []dicom.Tag{dicom.PatientName, dicom.PatientID, dicom.StudyInstanceUID, dicom.StudyDate, dicom.PatientIdentityRemoved} {
		d.SetStrings(tag, image.String(tag))
	}
	series := dicom.ItemWith(dicom.SeriesInstanceUID, image.String(dicom.SeriesInstanceUID))
	dicom.SetItems(series, dicom.ReferencedInstanceSequence,
		dicom.ItemWith(dicom.ReferencedSOPClassUID, image.String(dicom.SOPClassUID), dicom.ReferencedSOPInstanceUID, image.String(dicom.SOPInstanceUID)))
	dicom.SetItems(d, dicom.ReferencedSeriesSequence, series)
	d.SetStrings(dicom.TextValue, "nodule"+strings.Repeat(".", padding))
	if modality == "SEG" {
		d.Set(*image.Get(dicom.PixelData))
	}
	return instanceOfSet(t, d)
}

// TestRouteToOrthancAndBack routes a CT de-identified to Orthanc, and kills the node that sends it.
// Results then come back from Orthanc, and must appear with the original patient and study.
func TestRouteToOrthancAndBack(t *testing.T) {
	t.Parallel()
	const count = 12
	ai := newOrthanc(t, "AI")
	relay := startStallingRelay(t, ai.address, 150<<10) // in the fifth image
	r := startRing(t, 3, 1, "--seal-quiet", "1s", "--ae", ai.title+"="+relay.address)
	ai.start(r.nodes)
	at := r.nodes[0]
	command := func(into any, args ...string) {
		t.Helper()
		var out, stderr bytes.Buffer
		if code := run(append(args, "--json", "--dir", at.Dir), &out, &stderr); code != exitOK || into != nil && json.Unmarshal(out.Bytes(), into) != nil {
			t.Fatalf("osteon %v: exit code %d\n%s%s", args, code, &out, &stderr)
		}
	}
	entryOf := func(route, study string) (e dispatch.Entry) {
		var list struct{ Entries []dispatch.Entry }
		if command(&list, "route", "queue", "--route", route, "--study", study); len(list.Entries) > 0 {
			e = list.Entries[0]
		}
		return e
	}

	type event struct {
		header http.Header
		body   []byte
	}
	events := make(chan event, 100)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		events <- event{req.Header, body}
	}))
	defer receiver.Close()
	addHook := []string{"route", "add", "told", "--when", "true", "--webhook", receiver.URL + "/hook"}
	if early := osteon(t, append(addHook, "--dir", at.Dir)...); early.code == exitOK || !strings.Contains(early.err, "route host allow") {
		t.Fatalf("a route to a host that is not allowed: exit code %d\n%s", early.code, early.err)
	}
	var host webhook.Allowance
	command(&host, "route", "host", "allow", receiver.URL)
	command(nil, addHook...)
	// The count keeps a slow machine from routing half of a study.
	command(nil, "route", "add", "ai", "--when", fmt.Sprint(`"CT" in modalities && instances >= `, count), "--to", ai.title, "--deidentify")

	ct := routedCT(t, 2701, count)
	study := ct[0].study
	for _, in := range ct {
		r.mustStore(at, in)
	}
	r.eventually("a node sends the CT", func() bool { return len(relay.stalled) > 0 })
	victim := r.holderOf(<-relay.stalled)
	r.kill(victim)
	relay.resume()
	if n := len(ai.files()); n >= count {
		t.Fatalf("Orthanc had %d of %d images when the sender died", n, count)
	}
	alive := r.without([]*testNode{victim})
	at = alive[0]
	r.eventually("another node completes the send", func() bool { return entryOf("ai", study).State == dispatch.Sent })

	sent := ai.files()
	if len(sent) != count {
		t.Fatalf("Orthanc has %d images, want %d", len(sent), count)
	}
	var image *dicom.Dataset
	for _, file := range sent {
		for _, secret := range []string{"P2701", "Study2701", "A2701", "19610203", study} {
			if bytes.Contains(file.data, []byte(secret)) {
				t.Errorf("Orthanc has learned %q", secret)
			}
		}
		if d := setOf(t, file); d.String(dicom.InstanceNumber) == "1" {
			image = d
		}
	}

	// Orthanc returns a report by C-STORE to one node, and a segmentation by STOW-RS to another.
	report := resultFor(t, image, "1.2.840.10008.5.1.4.1.1.88.33", "SR", "2.25.270101", 0)
	mask := resultFor(t, image, "1.2.840.10008.5.1.4.1.1.66.4", "SEG", "2.25.270102", 2<<20)
	var kept [2]struct{ ID string }
	ai.must(&kept[0], http.MethodPost, "/instances", part10Of(report))
	ai.must(&kept[1], http.MethodPost, "/instances", part10Of(mask))
	for range 2 { // a repeat is a duplicate
		ai.must(nil, http.MethodPost, "/modalities/"+alive[0].ID+"/store", []string{kept[0].ID})
	}
	ai.must(nil, http.MethodPost, "/dicom-web/servers/"+alive[1].ID+"/stow", map[string]any{"Resources": []string{kept[1].ID}})
	r.mustStore(alive[1], report)

	var got map[string]received
	r.eventually("the original study has both results", func() bool {
		got, _ = wadoStudy(t.Context(), alive[1], study)
		return len(got) == count+2
	})
	for _, result := range []instance{report, mask} {
		d := setOf(t, got[result.uid])
		for tag, want := range map[dicom.Tag]string{
			dicom.PatientID: "P2701", dicom.PatientName: "Test^Study2701", dicom.PatientBirthDate: "19610203", dicom.StudyInstanceUID: study,
			dicom.StudyDate: "20250102", dicom.AccessionNumber: "A2701", dicom.SeriesInstanceUID: result.series, dicom.PatientIdentityRemoved: "",
		} {
			if d.String(tag) != want {
				t.Errorf("result %s has %v %q, want %q", result.uid, tag, d.String(tag), want)
			}
		}
		series := dicom.ItemsOf(d, dicom.ReferencedSeriesSequence)[0]
		if uid := dicom.ItemsOf(series, dicom.ReferencedInstanceSequence)[0].String(dicom.ReferencedSOPInstanceUID); uid != ct[0].uid || series.String(dicom.SeriesInstanceUID) != ct[0].series {
			t.Errorf("result %s refers to image %s, want %s", result.uid, uid, ct[0].uid)
		}
	}
	if !bytes.Equal(setOf(t, got[mask.uid]).Get(dicom.PixelData).Value, image.Get(dicom.PixelData).Value) {
		t.Error("the segmentation's pixels have changed")
	}
	if matches, err := find(t.Context(), at, "STUDY", map[dicom.Tag]string{dicom.PatientID: image.String(dicom.PatientID)}); err != nil || len(matches) > 0 {
		t.Errorf("%d studies are filed under the pseudonym, %v", len(matches), err)
	}

	// Routes take studies in the order in which they become stable. So they have passed the results
	// once they have sent a later study.
	before := entryOf("ai", study)
	later := routedCT(t, 2702, count)
	for _, in := range later {
		r.mustStore(at, in)
	}
	r.eventually("a later study is routed", func() bool {
		return entryOf("ai", later[0].study).State == dispatch.Sent && entryOf("told", study).State == dispatch.Sent
	})
	if after, n := entryOf("ai", study), len(ai.files()); after.Change != before.Change || n != 2*count+2 {
		t.Errorf("the results were routed again: Orthanc has %d objects, want %d; the entry was %+v and is %+v", n, 2*count+2, before, after)
	}

	e := <-events
	key, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(host.Secret, "whsec_"))
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%s.%s", e.header.Get("webhook-id"), e.header.Get("webhook-timestamp"), e.body)
	if e.header.Get("webhook-signature") != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) {
		t.Errorf("the webhook's signature is wrong: %v", e.header)
	}
	if !bytes.Contains(e.body, []byte(`"`+study+`"`)) || bytes.Contains(e.body, []byte("P2701")) {
		t.Errorf("the webhook must name the study and not the patient: %s", e.body)
	}
	if logs := r.logs(); strings.Contains(logs, strings.TrimPrefix(host.Secret, "whsec_")) || strings.Contains(logs, "P2701") {
		t.Error("the logs have the webhook's secret or the Patient ID")
	}
	command(nil, "route", "host", "remove", receiver.URL)
	var hosts []webhook.Host
	if command(&hosts, "route", "host", "list"); len(hosts) > 0 {
		t.Errorf("hosts after the removal: %v", hosts)
	}
}
