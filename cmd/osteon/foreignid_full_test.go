//go:build full

package main

import (
	"bytes"
	"maps"
	"net/http"
	"testing"
)

func TestOrthancFilesAnotherHospitalsStudyUnderItsOwnPatient(t *testing.T) {
	t.Parallel()
	c, pacs := newEmptyClinic(t), newOrthanc(t, "ORTHANC")
	pacs.start(nil)
	const man = "6002 EAST HAZEL^HUGO 19800808 M"
	for i, who := range []string{man, "6002 WEST GINKGO^GRETA 19430506 F", "6001 EAST GINKGO^GRETA 19430506 F", "6001 WEST ELM^EDNA 19550607 F"} {
		c.examine(i+1, who)
	}
	c.says("patient link 6001^^^EAST 6002^^^WEST --reason one", "")
	for _, tt := range []struct {
		title, flags string
		want         map[string]int // studies by Patient ID
	}{
		{"BARE", "--keep-foreign-ids", map[string]int{"6001": 2, "6002": 2}},
		{"DEFAULT", "", map[string]int{"6001": 2, "6002": 1, "XWEST-6001": 1}},
		{"PREFIXED", "--foreign-prefix EXT.", map[string]int{"6001": 2, "6002": 1, "EXT.WEST-6001": 1}},
	} {
		pacs.clear()
		c.says("ae add "+tt.title+" --issuer EAST --address "+pacs.address+" "+tt.flags, "")
		c.says("study send 2.25.1000001 2.25.1000002 2.25.1000003 2.25.1000004 --to "+tt.title, "")
		(&testRing{t: t}).eventually("Orthanc has the studies", func() bool { return len(pacs.files()) == 4 })
		var patients []struct {
			MainDicomTags struct{ PatientID string }
			Studies       []string
		}
		pacs.must(&patients, http.MethodGet, "/patients?expand", nil)
		got := map[string]int{}
		for _, p := range patients {
			got[p.MainDicomTags.PatientID] = len(p.Studies)
		}
		if !maps.Equal(got, tt.want) {
			t.Errorf("%s: Orthanc has %v, want %v", tt.flags, got, tt.want)
		}
	}
	own, files := examOf(t, 1, man), pacs.files()
	if got := files[own.uid]; !bytes.Equal(got.data, own.data) {
		t.Error("the hospital's own study has changed")
	}
	if got := files[examOf(t, 2, man).uid]; !bytes.Contains(got.data, []byte("6002")) || !bytes.Contains(got.data, []byte("WEST")) {
		t.Error("her study has lost its former ID")
	}
}
