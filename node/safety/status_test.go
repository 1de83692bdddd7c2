package safety_test

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/erasure/place"
	"osteon/node/nodetest"
	"osteon/node/safety"
	"osteon/raft/catalog"
)

// The status of a large archive comes from the last count, says so, and never passes off as true what was counted with other nodes.
func TestStatusDoesNotGoThroughALargeArchive(t *testing.T) {
	t.Parallel()
	synctest.Test(t, statusOfALargeArchive)
}

func statusOfALargeArchive(t *testing.T) {
	r := nodetest.New(t, nodetest.Config{})
	defer r.Close()
	first := r.Found("a1", "a")
	r.AwaitReady()
	n := first.Node()
	as := n.Assessor()
	status := func() seen {
		got, err := n.Health().Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return seen{got.Survives, got.Counted, got.Ready}
	}
	store := func(from, to int) {
		for i := from; i <= to; i++ {
			if err := put(t.Context(), first, i); err != nil {
				t.Fatal(err)
			}
		}
		r.Await("applied", func() bool { return n.Archive().Backlog().Waiting() == 0 })
	}
	bytes := func() float64 { return as.BytesThatSurvive(place.SurviveNone) }
	as.SetFew(3)

	store(1, 3)
	if s := status(); s.Survives.Data != place.SurviveNone || !s.Counted.IsZero() {
		t.Fatalf("small: the data survive %q, counted %v", s.Survives.Data, s.Counted)
	}
	small := bytes()

	store(4, 4)
	if s := status(); s.Survives.Data != safety.SurviveUnknown || !s.Counted.IsZero() || !s.Ready {
		t.Errorf("large, not counted yet: the data survive %q, counted %v, ready %t", s.Survives.Data, s.Counted, s.Ready)
	}
	r.Await("counted", func() bool { return !status().Counted.IsZero() })
	if s := status(); s.Survives.Data != place.SurviveNone || !(bytes() > small) {
		t.Errorf("large: the data survive %q; %v bytes, %v before", s.Survives.Data, bytes(), small)
	}

	as.CountWithOtherNodes(place.SurviveSite)
	r.Await("counted anew", func() bool {
		s := status()
		if s.Survives.Data == place.SurviveSite {
			t.Fatal("what was counted with other nodes is given as true")
		}
		return s.Survives.Data == place.SurviveNone
	})
}

// seen is the part of a node's status that comes from the Assessor.
type seen struct {
	Survives safety.Survival
	Counted  time.Time
	Ready    bool
}

func put(ctx context.Context, at *nodetest.Node, number int) error {
	d := new(dicom.Dataset)
	d.SetStrings(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.7")
	d.SetStrings(dicom.SOPInstanceUID, fmt.Sprintf("2.25.1.1.%d", number))
	d.SetStrings(dicom.StudyInstanceUID, "2.25.1")
	d.SetStrings(dicom.SeriesInstanceUID, "2.25.1.1")
	data, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		return err
	}
	_, err = at.Node().Archive().Put(ctx, ingest.PutRequest{
		Principal:         catalog.Principal{Kind: catalog.PrincipalAE, Name: "TEST"},
		TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data),
	})
	return err
}
