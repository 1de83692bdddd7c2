package dicomweb

import (
	"bytes"
	"errors"
	"image"
	"image/png"
	"math/rand/v2"
	"mime"
	"os"
	"strings"
	"testing"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/wrap"
	"osteon/raft/catalog"
)

// TestOriginal stores wrapped files in a real archive, and downloads each as it was.
func TestOriginal(t *testing.T) {
	t.Parallel()
	s, archive := newRealService(t)
	read := func(name string) []byte {
		b, err := os.ReadFile("../wrap/testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	noise := image.NewGray(image.Rect(0, 0, 2100, 2100)) // its file is too long to stay in the header
	rand.NewChaCha8([32]byte{}).Read(noise.Pix)
	var large bytes.Buffer
	if err := (&png.Encoder{CompressionLevel: png.NoCompression}).Encode(&large, noise); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, saved, media, rendered string
		file                         []byte
	}{
		{`C:\Briefe\Überweisung "1".pdf`, `Überweisung "1".pdf`, "application/pdf", "application/pdf", []byte("%PDF-1.4\n%%EOF\n")},
		{"page.html", "page.html.xml", "text/xml", "text/xml", []byte(`<ClinicalDocument xmlns="urn:hl7-org:v3"/>`)},
		{"a.jpg", "a.jpg", "image/jpeg", "image/png", read("444.jpg")},
		{"b", "b.jpg", "image/jpeg", "image/png", read("progressive.jpg")},
		{"c.png", "c.png", "image/png", "image/jpeg", large.Bytes()},
		{"d.mp4", "d.mp4", "video/mp4", "video/mp4", read("h264.mp4")},
		{"e.mp4", "e.mp4", "video/mp4", "", read("vp9.mp4")},
		{"f.MOV", "f.MOV", "video/quicktime", "video/mp4", read("main10.mov")},
		{"g.tif", "g.tif", "image/tiff", "image/png", read("jpeg.tif")},
	} {
		o, err := wrap.New(wrap.Target{Patient: dicom.ItemWith(dicom.PatientID, "P1")}, c.name, bytes.NewReader(c.file), int64(len(c.file)))
		if err != nil {
			t.Fatal(err)
		}
		for n := range o.Pages() {
			object, err := o.Page(n + 1).Part10()
			if err != nil {
				t.Fatal(err)
			}
			s.do(t, "POST", "/studies", object, "Content-Type", mediaDICOM).want(t, 200)
		}
		url := instanceURL("", o.StudyInstanceUID, o.SeriesInstanceUID, o.Page(o.Pages()).SOPInstanceUID)
		got := s.get(t, url+"/original").want(t, 200)
		kind, params, _ := mime.ParseMediaType(got.Header.Get("Content-Disposition"))
		if !bytes.Equal(got.body, c.file) || got.Header.Get("Content-Type") != c.media || kind != "attachment" || params["filename"] != c.saved {
			t.Errorf("%s: %d bytes for %d, %v", c.name, len(got.body), len(c.file), got.Header)
		}
		if policy := got.Header.Get("Content-Security-Policy"); !strings.Contains(policy, "sandbox") {
			t.Errorf("%s: the policy %q lets a browser run the file", c.name, policy)
		}
		if end := s.get(t, url+"/original", "Range", "bytes=-5").want(t, 206).body; !bytes.Equal(end, c.file[len(c.file)-5:]) {
			t.Errorf("%s: the last bytes are %q", c.name, end)
		}
		if c.rendered != "" {
			s.get(t, url+"/rendered", "Accept", c.rendered).want(t, 200)
		}
		if o.Pages() > 1 { // the file must not bring a rejected page back
			admin := catalog.Principal{Kind: catalog.PrincipalPerson, Name: "admin socket"}
			page := curate.Removal{
				Study: o.StudyInstanceUID, Series: o.SeriesInstanceUID,
				Instances: []string{o.Page(2).SOPInstanceUID},
			}
			if err := archive.Curation().Reject(t.Context(), admin, page, "113037"); !errors.Is(err, status.ErrConflict) {
				t.Errorf("rejecting only the page of another patient: got %v, want a conflict", err)
			}
			if err := archive.Curation().Delete(t.Context(), admin, page, "misfiled", true); !errors.Is(err, status.ErrConflict) {
				t.Fatalf("deleting one page: got %v, want a conflict", err)
			}
			if err := archive.Curation().Reject(t.Context(), admin, page, "113001"); err != nil {
				t.Fatal(err)
			}
			s.get(t, url+"/original").want(t, 404)
			s.get(t, instanceURL("", page.Study, page.Series, o.SOPInstanceUID)+"/original").want(t, 404)
			page.Instances = append(page.Instances, o.SOPInstanceUID)
			if err := archive.Curation().Delete(t.Context(), admin, page, "misfiled", true); err != nil {
				t.Errorf("deleting a page with the first: %v", err)
			}
		}
	}
}

func TestOriginalOfOtherInstances(t *testing.T) {
	s := newService(t, nil)
	url := urlOf(s.load(t, fileCT1)[0])
	s.get(t, url+"/original").want(t, 404)
	s.get(t, url+"9/original").want(t, 404)
}
