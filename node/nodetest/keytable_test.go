package nodetest

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/rescue"
	"osteon/node/health"
	"osteon/raft/catalog"
)

// The key of one pack does not open any more. A backup has all others, and says which is missing; so does the doctor.
func TestKeyTableWithoutOneKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 71, 3, 1, nil)
		a1, ctx := s.node("a1"), t.Context()
		for range 3 {
			o := s.store("a1", false)
			s.ring.Await("it is sealed", func() bool { return a1.Node().Archive().Sealer().SealNow(ctx, o.study) == nil })
		}
		var packs []*catalog.NumberedPack
		for p, err := range a1.Node().Catalog().NumberedPacks(ctx) {
			if err != nil {
				t.Fatal(err)
			}
			packs = append(packs, p)
		}
		bad := packs[1]
		wrapped := bytes.Clone(bad.WrappedKey)
		wrapped[4] = 2 // its epoch
		damage := catalog.Rewrap{Keys: []catalog.PackKey{{Pack: bad.ID, Encode: bad.Encode, Wrapped: wrapped}}}
		if _, _, err := a1.Node().Catalog().Do(ctx, catalog.Principal{}, damage); err != nil {
			t.Fatal(err)
		}

		var keys bytes.Buffer
		if err := a1.Node().Keys().WriteTable(ctx, &keys); err != nil {
			t.Fatal(err)
		}
		out := vfs.NewMem()
		var dirs []string
		for _, name := range []string{"a1", "b1", "c1"} {
			if ok, err := vfs.Clone(s.node(name).Env().FS, out, s.node(name).Config().Dir+"/shards", name); !ok || err != nil {
				t.Fatal(ok, err)
			}
			dirs = append(dirs, name)
		}
		report, err := rescue.Run(ctx, rescue.Config{FS: out, Table: bytes.NewReader(keys.Bytes()), Shards: dirs, Out: "out"})
		if err != nil || report.Instances != len(packs)-1 || report.Whole() || len(report.Lost) != 1 || report.Lost[0].Pack != bad.ID || report.DamagedShards > 0 {
			t.Errorf("rescue: got %+v, %v; want all but the instance of pack %s", report, err, bad.ID)
		}
		check, err := a1.Node().Keys().CheckTable(ctx, bytes.NewReader(keys.Bytes()))
		if err != nil || check.Opened != len(packs)-1 || check.Closed != 1 || check.Instances != 1 {
			t.Errorf("check of the table: got %+v, %v", check, err)
		}
		named := false
		for _, f := range a1.Node().Health().Doctor(ctx).Findings {
			named = named || f.Health == health.HealthBad && strings.Contains(f.Found, bad.ID.String())
		}
		if !named {
			t.Errorf("the doctor does not name pack %s", bad.ID)
		}
	})
}
