//go:build full

package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/node/health"
)

const geSyntax = "1.2.840.113619.5.2"

func ramp(order binary.AppendByteOrder) (pixels []byte) {
	for i := range 64 {
		pixels = order.AppendUint16(pixels, uint16(40*i))
	}
	return pixels
}

// writeRamp writes an image and its icon, which both have the values 0, 40, 80 and so on.
func writeRamp(t *testing.T, dir, study string, n int, syntax string, more ...any) string {
	t.Helper()
	picture := func() *dicom.Dataset {
		d, pixels := dicom.ItemWith(dicom.PhotometricInterpretation, "MONOCHROME2"), ramp(binary.LittleEndian)
		for tag, value := range map[dicom.Tag]int{
			dicom.Rows: 8, dicom.Columns: 8, dicom.SamplesPerPixel: 1, dicom.BitsAllocated: 16, dicom.BitsStored: 16, dicom.HighBit: 15, dicom.PixelRepresentation: 0,
		} {
			d.SetInt(tag, value)
		}
		if syntax == geSyntax {
			pixels = ramp(binary.BigEndian)
		}
		d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OW, Value: pixels})
		return d
	}
	d, uid := picture(), fmt.Sprint(study, ".", n, ".1")
	dicom.SetItems(d, dicom.IconImageSequence, picture())
	more = append(more, dicom.SOPClassUID, secondaryCapture, dicom.SOPInstanceUID, uid, dicom.StudyInstanceUID, study,
		dicom.SeriesInstanceUID, fmt.Sprint(study, ".", n), dicom.PatientID, "P1", dicom.PatientName, "RAMP^RITA", dicom.Modality, "OT")
	for pair := range slices.Chunk(more, 2) {
		d.SetStrings(pair[0].(dicom.Tag), pair[1].(string))
	}
	file, err := d.Encode(dicom.AppendMeta(nil, secondaryCapture, uid, syntax, "2.25.1", "TEST", ""), strings.Replace(syntax, geSyntax, dicom.ImplicitVRLittleEndian, 1))
	path := filepath.Join(dir, uid+".dcm")
	if err == nil {
		err = os.WriteFile(path, file, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// storeOffering sends files with storescu, which offers all syntaxes in one context.
func (c *clinic) storeOffering(files []string, syntaxes ...string) {
	c.t.Helper()
	text, profile := "[[TransferSyntaxes]]\n[S]\n", filepath.Join(c.t.TempDir(), "storescu.cfg")
	for i, uid := range syntaxes {
		text += fmt.Sprintf("TransferSyntax%d = %s\n", i+1, uid)
	}
	text += "[[PresentationContexts]]\n[C]\nPresentationContext1 = " + secondaryCapture + "\\S\n[[Profiles]]\n[P]\nPresentationContexts = C\n"
	if err := os.WriteFile(profile, []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
	dcmtkRun(c.t, []string{"TCP_NODELAY=1"}, "storescu", slices.Concat([]string{"-aet", "CT1", "-xf", profile, "P"}, c.node.target(), files)...)
	(&testRing{t: c.t}).awaitStatus(c.node, "has indexed every instance", func(s health.Status) bool { return s.Waiting == 0 })
}

func (c *clinic) fetch(path, accept string) []byte {
	c.t.Helper()
	request, _ := http.NewRequestWithContext(c.t.Context(), http.MethodGet, "http://"+c.node.HTTP+"/dicom-web"+path, nil)
	request.Header.Set("Accept", accept)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		c.t.Errorf("%s: %s, %.200q, %v", path, response.Status, body, err)
	}
	return body
}

func TestDCMTKSendsInGEsPrivateSyntax(t *testing.T) {
	t.Parallel()
	c, dir, little := newEmptyClinic(t), t.TempDir(), ramp(binary.LittleEndian)
	original := writeRamp(t, dir, "2.25.1", 1, geSyntax)
	file, err := os.ReadFile(original)
	if err != nil {
		t.Fatal(err)
	}
	const metaAt = 144 // behind the group length of the File Meta Information
	data := file[metaAt+binary.LittleEndian.Uint32(file[metaAt-4:]):]
	// DCMTK reads this syntax from a file, but cannot send in it.
	(&testRing{t: t}).mustStore(c.node, instance{class: secondaryCapture, uid: "2.25.1.1.1", syntax: geSyntax, data: data})
	c.says("ae add CT1 --from 127.0.0.1 --allow store,query,retrieve", "CT1")
	c.storeOffering([]string{original}, dicom.ExplicitVRLittleEndian)
	c.awaitQuestions(0) // DCMTK's converted copy is the same image
	c.storeOffering([]string{writeRamp(t, dir, "2.25.2", 1, geSyntax)}, geSyntax, dicom.ImplicitVRLittleEndian)
	c.storeOffering([]string{writeRamp(t, dir, "2.25.3", 1, dicom.ExplicitVRLittleEndian)}, dicom.JPEGBaseline8Bit, dicom.ExplicitVRLittleEndian)
	const private, standard = "/studies/2.25.1/series/2.25.1.1/instances/2.25.1.1.1", "/studies/2.25.2/series/2.25.2.1/instances/2.25.2.1.1"
	const asStored, octets = "application/dicom; transfer-syntax=*", `multipart/related; type="application/octet-stream"`
	if got := c.fetch(private, asStored); !bytes.Contains(got, []byte(geSyntax)) || bytes.Count(got, ramp(binary.BigEndian)) != 2 {
		t.Error("the private syntax was not stored as it came")
	}
	if bytes.Contains(c.fetch(standard, asStored), []byte(geSyntax)) {
		t.Error("the private syntax was preferred")
	}
	for _, tt := range []struct {
		path, accept string
		want         int
	}{
		{"", "application/dicom", 2}, {"/frames/1", octets, 1}, {"/bulkdata/7FE00010", octets, 1},
		{"", "application/dicom; transfer-syntax=" + dicom.ExplicitVRLittleEndian, 2},
	} {
		if got := bytes.Count(c.fetch(private+tt.path, tt.accept), little); got != tt.want {
			t.Errorf("%q as %s has the right pixels %d times, want %d", tt.path, tt.accept, got, tt.want)
		}
	}
	if !bytes.Equal(c.fetch(private+"/rendered", "image/png"), c.fetch(standard+"/rendered", "image/png")) {
		t.Error("the image is rendered with other pixels")
	}
	received := t.TempDir()
	dcmtkRun(t, nil, "getscu", slices.Concat([]string{"-S", "-aet", "CT1", "-od", received, "-k", "0008,0052=STUDY", "-k", "0020,000D=2.25.1"}, c.node.target())...)
	files, _ := filepath.Glob(filepath.Join(received, "*"))
	if len(files) != 1 {
		t.Fatalf("getscu received %d files", len(files))
	}
	if got, _ := os.ReadFile(files[0]); bytes.Count(got, little) != 2 {
		t.Error("getscu received other pixels")
	}
}

func TestDCMTKFindsImagesInManySeries(t *testing.T) {
	t.Parallel()
	c, dir := newEmptyClinic(t), t.TempDir()
	c.says("ae add CT1 --from 127.0.0.1 --allow store,query,retrieve", "CT1")
	var files []string
	for n := range 1050 { // more series than one batch of headers
		files = append(files, writeRamp(t, dir, "2.25.1", n+1, dicom.ExplicitVRLittleEndian, dicom.KVP, fmt.Sprint(100+n%50)))
	}
	c.storeOffering(files, dicom.ExplicitVRLittleEndian)
	got := dcmtkRun(t, nil, "findscu", slices.Concat([]string{"-v", "-S", "-aet", "CT1", "-k", "0008,0052=IMAGE", "-k", "0020,000D=2.25.1", "-k", "KVP=149"}, c.node.target())...)
	if n := strings.Count(got, "(Pending)"); n != 21 || strings.Contains(got, "Warning") {
		t.Errorf("%d answers, want 21: %.2000s", n, got)
	}
	if got := c.ask("/dicom-web/instances/count?PatientID=P1&KVP=149", ""); !strings.Contains(got, ":21}") {
		t.Errorf("the count is %s", got)
	}
	if got := c.ask("/dicom-web/instances?KVP=*&limit=1100", ""); strings.Count(got, `"00080018"`) != 1050 {
		t.Errorf("a key that excludes nothing gives %.300s", got)
	}
	if got := c.ask("/dicom-web/instances?PatientID=P1&KVP=149&offset=19&limit=5", ""); strings.Count(got, `"00080018"`) != 2 {
		t.Errorf("the last page is %s", got)
	}
	response, err := http.Get("http://" + c.node.HTTP + "/dicom-web/instances?KVP=149")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusBadRequest || !bytes.Contains(body, []byte("add a Patient ID")) {
		t.Errorf("a search of the whole archive: %s, %.300s", response.Status, body)
	}
}
