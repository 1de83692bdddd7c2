//go:build full

package main

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	"osteon/dicomsvc/dicomtest"
	"osteon/node/admin"
)

// TestStudiesAreDelivered: an AE whose record asks for it gets every study, and is asked to take charge of it. Orthanc reports that to another node than
// the one that asked. DCMTK's storescp takes the study, but charge of nothing: it is owed until nobody asks for that any more.
func TestStudiesAreDelivered(t *testing.T) {
	t.Parallel()
	vna := newOrthanc(t, "VNA")
	plain := startStorescp(t, "PLAIN")
	r := startRing(t, 2, 1, "--seal-quiet", "3s")
	vna.start([]*testNode{r.nodes[1]})
	must(t, nil, "ae", "add", vna.title, "--address", vna.address, "--notify", "studies,commitment", "--dir", r.nodes[0].Dir)
	must(t, nil, "ae", "add", plain.title, "--address", plain.address, "--notify", "studies,commitment", "--dir", r.nodes[0].Dir)
	r.awaitApplied(r.nodes...)
	in, err := fileInstance(dicomtest.File(t, "ct-small.dcm"))
	if err != nil {
		t.Fatal(err)
	}
	r.mustStore(r.nodes[0], in)
	var studies []string
	r.eventually("the other archive has the study", func() bool {
		vna.must(&studies, http.MethodGet, "/studies", nil)
		return len(studies) == 1
	})
	var owed []admin.OwedStudy
	r.eventually("it has taken charge of it, and the other one has not", func() bool {
		must(t, &owed, "ae", "owed", "--dir", r.nodes[1].Dir)
		return len(owed) == 1 && owed[0].State == "failing"
	})
	if o := owed[0]; o.AE != plain.title || o.Study != in.study || !strings.Contains(o.Why, "refuses Storage Commitment requests") {
		t.Errorf("owed: %+v", o)
	}
	got, err := plain.take()
	if err != nil || len(got) != 1 || !bytes.Equal(got[in.uid].data, in.data) {
		t.Errorf("storescp got %d instances, %v", len(got), err)
	}
	must(t, nil, "ae", "add", plain.title, "--replace", "--address", plain.address, "--notify", "studies", "--dir", r.nodes[0].Dir)
	r.eventually("nothing is owed", func() bool {
		must(t, &owed, "ae", "owed", "--dir", r.nodes[1].Dir)
		return len(owed) == 0
	})
}
