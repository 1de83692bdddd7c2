package commitment

import (
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"osteon/dicomsvc/dimse"
	"osteon/erasure/journal"
	"osteon/erasure/place"
)

func commitmentSample(n int) *commitmentRecord {
	r := &commitmentRecord{AE: "CT1", CalledAE: "OSTEON", Node: place.NodeID{1, 2}, At: time.Unix(1_800_000_000, 5).UTC()}
	r.TransactionUID = "1.2.3.4"
	for i := range n {
		r.Instances = append(r.Instances, dimse.Reference{
			SOPClass: []string{"1.2.840.10008.5.1.4.1.1.2", "1.2.840.10008.5.1.4.1.1.88.67"}[i%2], SOPInstance: fmt.Sprintf("1.2.826.0.1.3680043.9.7433.1.%d", i),
		})
	}
	return r
}

// commitmentGolden is a record of version 1: commitmentSample(2).
const commitmentGolden = "0103435431064f5354454f4e07312e322e332e34010200000000000000000000000000008580d09de9ceb8fd187cc9b11184300c44d13b77410025fcd9b5842cfa" +
	"6f8c197288dfd8cca453585273621263e6fe26ddd41abfe3f1590813d55206172b2330fa7fbbef000000ffff"

func TestCommitmentRecord(t *testing.T) {
	for _, n := range []int{1, 3, 20_000} {
		want := commitmentSample(n)
		b, err := want.encode()
		if err != nil {
			t.Fatal(err)
		}
		got, err := decodeCommitmentRecord(b)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%d instances: got %+v, %v", n, got, err)
		}
		if len(b) > journal.NoteBytesMax {
			t.Errorf("%d instances take %d bytes", n, len(b))
		}
	}
	golden, err := hex.DecodeString(commitmentGolden)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decodeCommitmentRecord(golden); err != nil || !reflect.DeepEqual(got, commitmentSample(2)) {
		t.Errorf("the golden record is %+v, %v", got, err)
	}
}

func FuzzCommitmentRecord(f *testing.F) {
	b, err := commitmentSample(3).encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := decodeCommitmentRecord(b)
		if err != nil {
			if !errors.Is(err, errCommitmentRecord) {
				t.Fatal(err)
			}
			return
		}
		again, err := r.encode()
		if err != nil {
			t.Fatal(err)
		}
		if back, err := decodeCommitmentRecord(again); err != nil || !reflect.DeepEqual(back, r) {
			t.Fatalf("got %+v, %v, want %+v", back, err, r)
		}
	})
}
