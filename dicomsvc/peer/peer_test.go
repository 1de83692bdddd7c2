package peer_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/peer"
	"osteon/dicomsvc/status"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const secondaryCapture = "1.2.840.10008.5.1.4.1.1.7"

func uids(study, n int) (studyUID, series, instance string) {
	studyUID = fmt.Sprint("2.25.", 1000+study)
	return studyUID, studyUID + ".1", fmt.Sprint(studyUID, ".1.", n+1)
}

// object returns a data set and its Part 10 file.
func object(study, n int) (data, file []byte) {
	studyUID, series, instance := uids(study, n)
	data, err := dicom.ItemWith(dicom.SOPClassUID, secondaryCapture, dicom.SOPInstanceUID, instance, dicom.StudyInstanceUID, studyUID,
		dicom.SeriesInstanceUID, series, dicom.PatientID, fmt.Sprint("P", study), dicom.Modality, "OT", dicom.ImageComments, "last",
	).Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		panic(err)
	}
	return data, append(dicom.AppendMeta(nil, secondaryCapture, instance, dicom.ExplicitVRLittleEndian, "2.25.1", "TEST", ""), data...)
}

// openWeb founds a ring, registers a DICOMweb server in it and opens that server.
func openWeb(t *testing.T, server setting.WebPeer) peer.Archive {
	t.Helper()
	ring := nodetest.New(t, nodetest.Config{})
	t.Cleanup(ring.Close)
	n := ring.Found("a", "north").Node()
	record := catalog.PutAE{AE: catalog.AE{Title: "OLD", Services: catalog.ServiceStore}}
	if err := n.Member().Do(t.Context(), catalog.Principal{}, setting.WebPeers.Key("OLD").Put(server), record); err != nil {
		t.Fatal(err)
	}
	opener := peer.NewOpener(peer.Config{Guard: n.Archive().Guard(), Fetcher: n.Archive().Fetcher(), Settings: n.Catalog(), Dial: new(net.Dialer).DialContext})
	if _, err := opener.Open(t.Context(), "OTHER"); !errors.Is(err, status.ErrNotFound) {
		t.Errorf("an unknown title: %v", err)
	}
	source, err := opener.Open(t.Context(), "OLD")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { source.Close(t.Context()) })
	return source
}

// expectRead checks that the first instance of a study is read byte for byte.
func expectRead(t *testing.T, source peer.Archive, number int) {
	t.Helper()
	study, series, instance := uids(number, 0)
	var got []byte
	err := source.Read(t.Context(), study, series, instance, func(_ string, body io.Reader) (err error) {
		got, err = io.ReadAll(body)
		return err
	})
	if want, _ := object(number, 0); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %q (%v), want %q", got, err, want)
	}
}

// The server breaks off the second of three instances between two elements, where it looks whole.
func TestABrokenInstanceIsNamedAndFetchedLater(t *testing.T) {
	var mended atomic.Bool
	study, series, broken := uids(0, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		match := func(tag, uid string) string { return fmt.Sprintf(`{"%s":{"vr":"UI","Value":["%s"]}}`, tag, uid) }
		switch path := r.URL.Path; {
		case path == "/studies":
			fmt.Fprintf(w, `[{"0020000D":{"vr":"UI","Value":["%s"]},"00201208":{"vr":"IS","Value":[3]}}]`, study)
		case strings.HasSuffix(path, "/series"):
			fmt.Fprintf(w, "[%s]", match("0020000E", series))
		case strings.HasSuffix(path, "/instances"):
			fmt.Fprintf(w, "[%s,%s,%s]", match("00080018", series+".1"), match("00080018", series+".2"), match("00080018", series+".3"))
		default:
			w.Header().Set("Content-Type", "multipart/related; type=application/dicom; boundary=b")
			for n := range 3 {
				_, _, instance := uids(0, n)
				if strings.Contains(path, "/instances/") && !strings.HasSuffix(path, instance) {
					continue
				}
				_, file := object(0, n)
				if instance == broken && !mended.Load() {
					fmt.Fprintf(w, "--b\r\n\r\n%s", file[:len(file)-12])
					return
				}
				fmt.Fprintf(w, "--b\r\n\r\n%s\r\n", file)
			}
			fmt.Fprint(w, "--b--\r\n")
		}
	}))
	defer server.Close()
	source := openWeb(t, setting.WebPeer{URL: server.URL})
	got, err := source.Fetch(t.Context(), peer.FetchRequest{Study: study}, nil)
	if err != nil || got.Received != 2 || len(got.Failed) != 1 || got.Failed[0].SOPInstanceUID != broken {
		t.Fatalf("first fetch: %+v, %v", got, err)
	}
	mended.Store(true)
	var paced int64
	got, err = source.Fetch(t.Context(), peer.FetchRequest{Study: study, Pace: func(n int64) { paced += n }}, nil)
	if data, _ := object(0, 1); err != nil || got.Here != 2 || got.Received != 1 || paced != int64(len(data)) {
		t.Errorf("second fetch: %+v, %d bytes, %v", got, paced, err)
	}
	expectRead(t, source, 0)
}
