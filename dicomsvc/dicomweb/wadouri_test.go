package dicomweb

import (
	"bytes"
	"fmt"
	"image/png"
	"net/http"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
)

// Behaviour 53.
func TestWADOURI(t *testing.T) {
	s := newService(t, nil)
	j2k := s.load(t, fileOther)[0]
	stored := []*retrieve.Instance{s.load(t, fileCT1)[0], j2k, s.load(t, filePDF)[0], s.load(t, fileReport)[0], s.load(t, fileState)[0], s.load(t, fileSmallCT)[0]}
	state := "&presentationSeriesUID=" + stored[4].SeriesInstanceUID + "&presentationUID=" + stored[4].SOPInstanceUID
	at := func(i int) string {
		in := stored[i]
		return fmt.Sprintf("/wado?requestType=WADO&studyUID=%s&seriesUID=%s&objectUID=%s", in.StudyInstanceUID, in.SeriesInstanceUID, in.SOPInstanceUID)
	}
	for _, tt := range []struct {
		path, media, syntax string
		status              int
	}{
		{at(0) + "&contentType=application%2Fdicom", "application/dicom; transfer-syntax=1.2.840.10008.1.2.1", dicom.ExplicitVRLittleEndian, 200},
		{at(1) + "&contentType=application/dicom", "application/dicom; transfer-syntax=" + j2k.TransferSyntaxUID, j2k.TransferSyntaxUID, 200},
		{at(1) + "&contentType=application/dicom&transferSyntax=" + j2k.TransferSyntaxUID, "application/dicom; transfer-syntax=" + j2k.TransferSyntaxUID, j2k.TransferSyntaxUID, 200},
		{at(1) + "&contentType=application/dicom&transferSyntax=1.2.840.10008.1.2.1", "", "", 406},
		{at(0) + "&transferSyntax=1.2.840.10008.1.2.1", "application/dicom; transfer-syntax=1.2.840.10008.1.2.1", dicom.ExplicitVRLittleEndian, 200},
		{at(2) + "&contentType=application/dicom", "application/dicom; transfer-syntax=1.2.840.10008.1.2.1", dicom.ExplicitVRLittleEndian, 200},
		{at(2), "application/pdf", "", 200},
		{at(2) + "&contentType=image/jpeg", "", "", 406},
		{at(3), "text/html; charset=utf-8", "", 200},
		{at(3) + "&contentType=text/plain", "text/plain; charset=utf-8", "", 200},
		{at(0), "image/jpeg", "", 200},
		{at(0) + "&contentType=image/png&windowCenter=40&windowWidth=400&rows=64&frameNumber=1", "image/png", "", 200},
		{at(0) + "&contentType=image/jpeg&imageQuality=50", "image/jpeg", "", 200},
		{at(0) + "&contentType=image/jpeg&frameNumber=2", "", "", 404},
		{at(0) + "&contentType=image/jpeg&frameNumber=1,1", "", "", 400},
		{at(0) + "&contentType=image/jpeg&windowCenter=40", "", "", 400},
		{at(0) + "&contentType=image/jpeg&region=0,0,1,1", "image/jpeg", "", 200},
		{at(0) + "&contentType=image/png&rows=64&region=0.25,0.5,0.75,1", "image/png", "", 200},
		{at(0) + "&contentType=image/jpeg&region=0.5,0,0.5,1", "", "", 400},
		{at(0) + "&contentType=text/html", "", "", 406},
		{at(0) + "&anonymize=yes", "", "", 400}, // nothing leaves that its reader believes to be de-identified
		{at(0) + "&presentationUID=1.2", "", "", 400},
		{at(0) + "&presentationUID=1.2&presentationSeriesUID=1.2", "", "", 404},
		{at(5) + state, "image/jpeg", "", 200},
		{at(5) + state + "&contentType=image/png&rows=64", "image/png", "", 200},
		{at(5) + state + "&contentType=image/png&windowCenter=40&windowWidth=400", "", "", 400},
		{at(4), "image/jpeg", "", 200},
		{at(0) + "&charset=iso-8859-1", "", "", 406},
		{"/wado", "", "", 400},
		{"/wado?requestType=WADO&studyUID=1.2&seriesUID=1.2", "", "", 400},
		{"/wado?requestType=WADO&studyUID=1.2&seriesUID=1.2&objectUID=..%2Fx", "", "", 400},
		{"/wado?requestType=WADO&studyUID=1.2&seriesUID=1.2&objectUID=1.2", "", "", 404},
		{"/wado/x", "", "", 404},
	} {
		r := s.get(t, tt.path, "Accept", "text/html").want(t, tt.status)
		if tt.status != 200 {
			continue
		}
		if got := r.Header.Get("Content-Type"); got != tt.media {
			t.Errorf("%s: %q, want %q", tt.path, got, tt.media)
		}
		if tt.syntax != "" {
			if _, syntax := dataset(t, r.body); syntax != tt.syntax {
				t.Errorf("%s: file in %s", tt.path, syntax)
			}
		}
		if tt.media == "image/png" {
			if m, err := png.Decode(bytes.NewReader(r.body)); err != nil || m.Bounds().Dy() != 64 {
				t.Errorf("%s: %v", tt.path, err)
			}
		}
		if head := s.do(t, http.MethodHead, tt.path, nil).want(t, 200); len(head.body) != 0 || head.Header.Get("Content-Type") != tt.media {
			t.Errorf("HEAD %s: %v", tt.path, head.Header)
		}
		s.get(t, tt.path, "If-None-Match", r.Header.Get("ETag")).want(t, 304)
	}
	s.do(t, http.MethodPost, "/wado", nil).want(t, 405)
}
