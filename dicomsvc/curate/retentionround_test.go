package curate

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

func TestARetentionRoundJudgesEachStudyOnceInBoundedSteps(t *testing.T) {
	must := func(b []byte, err error) []byte {
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	mac := func(label string, parts ...[]byte) [32]byte { return sha256.Sum256(fmt.Append(nil, label, parts)) }
	c, err := catalog.Open(catalog.Config{FS: vfs.NewMem(), Dir: "catalog", MAC: mac, CacheBytes: 1})
	must(nil, err)
	defer c.Close()
	var add catalog.Add
	stored, syntax := time.Date(2010, 1, 1, 0, 0, 0, 0, time.UTC), dicom.ExplicitVRLittleEndian
	for i := range 90 {
		uid, date := fmt.Sprint("1.2.", i), stored.AddDate(0, 0, -i/3).Format(dicomDate)
		in := catalog.Instance{
			StudyInstanceUID: uid, SeriesInstanceUID: uid + ".1", SOPInstanceUID: uid + ".1.1", Size: 100,
			SOPClassUID: "1.2.840.10008.5.1.4.1.1.2", TransferSyntaxUID: syntax, ReceivedAt: stored,
			StudyAttributes:  must(dicom.ItemWith(dicom.StudyDate, date).Encode(nil, syntax)),
			SeriesAttributes: must(dicom.ItemWith(dicom.Modality, "CT").Encode(nil, syntax)),
		}
		in.Version = catalog.VersionOf(in.SOPInstanceUID, syntax, in.Digest)
		add.Items = append(add.Items, catalog.AddItem{Instance: in, Holders: []place.NodeID{{1}, {2}}})
	}
	c.Apply([]ring.Entry{{Index: 1, Term: 1, Data: must(catalog.Encode(catalog.Batch{Time: stored, Commands: []catalog.Command{add}}))}})
	view := cluster.New(cluster.Config{Catalog: c, Now: time.Now})
	round, found := &retentionRound{service: New(Config{Catalog: c, Ring: view}), most: 5}, map[string]bool{}
	for step := range 15 { // of two days each
		before := catalog.RowsRead(c)
		for e, err := range round.expired(t.Context(), []RetentionRule{{Name: "all", Years: 10}}, stored.AddDate(11, 0, 0)) {
			must(nil, err)
			found[e.Study] = true
		}
		if rows := catalog.RowsRead(c) - before; rows >= 90 || len(found) != 6*(step+1) || round.day.IsZero() != (step == 14) {
			t.Fatalf("step %d read %d rows, has found %d studies, and goes on at %v", step, rows, len(found), round.day)
		}
	}
	for _, tick := range []struct{ hour, years, want int }{{0, 10, 90}, {1, 10, 6}, {2, 9, 90}, {3, 9, 6}, {24, 9, 90}} {
		got, at := 0, stored.AddDate(11, 0, 0).Add(time.Duration(tick.hour)*time.Hour)
		for _, err := range round.due(t.Context(), []RetentionRule{{Name: "all", Years: tick.years}}, at) {
			must(nil, err)
			got++
		}
		if got != tick.want {
			t.Errorf("%+v: got %d studies", tick, got)
		}
	}
}
