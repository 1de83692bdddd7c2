//go:build full

package peer_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/peer"
	"osteon/dicomsvc/peer/webclient"
	"osteon/dicomsvc/remote"
	"osteon/raft/setting"
)

// startOrthanc runs an Orthanc that needs a password and caps its answers at 20.
func startOrthanc(t *testing.T) (setting.WebPeer, *webclient.Client) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	dir, port := t.TempDir(), l.Addr().(*net.TCPAddr).Port
	file := filepath.Join(dir, "orthanc.json")
	config := fmt.Sprintf(`{"StorageDirectory": %q, "HttpPort": %d, "DicomServerEnabled": false, "RemoteAccessAllowed": false,
		"Plugins": ["/usr/share/orthanc/plugins/libOrthancDicomWeb.so"], "SyncStorageArea": false, "LimitFindResults": 20,
		"LimitFindInstances": 20, "AuthenticationEnabled": true, "RegisteredUsers": {"u": "p"}}`, dir, port)
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	process := exec.Command("Orthanc", file)
	if err := process.Start(); err != nil {
		t.Fatalf("Orthanc is needed: run .ci/deps: %v", err)
	}
	t.Cleanup(func() { process.Process.Kill(); process.Wait() })
	server := setting.WebPeer{URL: fmt.Sprintf("http://127.0.0.1:%d/dicom-web/", port), User: "u", Password: "p"}
	client := webclient.New(server, new(net.Dialer).DialContext)
	t.Cleanup(client.Close)
	for tries := 0; ; tries++ {
		if err = client.Ping(t.Context()); err == nil {
			return server, client
		} else if tries == 600 {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func TestDICOMwebOfOrthanc(t *testing.T) {
	server, client := startOrthanc(t)
	const studies, instances = 33, 26 // of the first study
	var files []webclient.File
	add := func(study, n int) {
		_, _, uid := uids(study, n)
		_, file := object(study, n)
		files = append(files, webclient.File{SOPInstanceUID: uid, Write: func(w io.Writer) error { _, err := w.Write(file); return err }})
	}
	for study := 1; study < studies; study++ {
		add(study, 0)
	}
	for n := range instances {
		add(0, n)
	}
	if refused, err := client.Send(t.Context(), files); err != nil || len(refused) > 0 {
		t.Fatalf("STOW-RS: %v, %v", refused, err)
	}

	source, listed := openWeb(t, server), 0
	keys := dicom.ItemWith(dicom.StudyInstanceUID, "", dicom.PatientID, "")
	report, err := source.Studies(t.Context(), keys, func(*dicom.Dataset) error { listed++; return nil })
	if err != nil || listed != studies || len(report.Gaps) > 0 {
		t.Errorf("listed %d of %d studies: %+v, %v", listed, studies, report, err)
	}
	study, _, _ := uids(0, 0)
	for _, want := range []int{instances, 0} {
		got, err := source.Fetch(t.Context(), peer.FetchRequest{Study: study}, nil)
		if err != nil || got.Received != want || got.Listed != instances || len(got.Failed) > 0 || got.Unproven != "" {
			t.Errorf("fetched %+v (%v), want %d new instances", got, err, want)
		}
	}
	expectRead(t, source, 7)
	if _, err := source.Contents(t.Context(), "2.25.9"); !errors.Is(err, remote.ErrNoStudy) {
		t.Errorf("an unknown study: %v", err)
	}
}
