package nodetest

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/rescue"
	"osteon/node"
	"osteon/node/config"
	"osteon/raft/catalog"
)

func moveTo(study, id string) curate.Decision {
	return curate.Decision{
		Kind: catalog.MoveStudy, Study: wreckStudy(study), To: catalog.PatientKey{ID: id, Issuer: "N"},
		New: true, Values: map[string]string{"PatientName": "ELM^EDNA"},
	}
}

func TestARescueTakesCorrectionsFromACatalogThatIsNewerThanItsKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &wreck{scenario: newDenseRing(t, 721, 1, withCopy)}
		a := w.node("a1")
		key := a.BeginBackups()
		w.put("1.1", "A", "N")
		w.put("2.1", "B", "N")
		w.seal()
		w.correct(moveTo("2", "WRONG"))
		table := w.backup()
		w.correct(moveTo("1", "RIGHT"))
		sure(a.Node().Archive().Curation().UndoCorrection(w.Context(), personPrincipal, 1, "test"))
		w.seal()
		_, out := w.rescueFromTheCopy(key, rescue.Config{Table: bytes.NewReader(table), WithIssuer: true})
		if got, _ := w.rescued(out); strings.Join(got, ", ") != "1.1 in 1 of RIGHT@N, 2.1 in 2 of B@N" {
			t.Errorf("the rescue gives %q", got)
		}
	})
}

func TestARescueTakesTheCorrectionsAfterTheBackupFromADeadNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &wreck{scenario: newDenseRing(t, 721, 1, withCopy)}
		a, ctx := w.node("a1"), w.Context()
		key := a.BeginBackups()
		w.put("1.1", "A", "N")
		w.seal()
		w.stopBackups()
		w.correct(moveTo("1", "RIGHT"))
		time.Sleep(time.Second)
		a.Kill()
		died := time.Now()
		time.Sleep(time.Hour)
		for source, want := range map[string]string{"backup": "A", "backup and log": "RIGHT", "root key": "RIGHT"} {
			disk, dirs := vfs.NewMem(), []string{"/osteon"}
			sure(vfs.Clone(a.Disk.Mount(), disk, "/", "/"))
			left, faults := node.OpenBackupRemains(ctx, config.Env{FS: disk}, key, "/scratch", dirs, nil)
			w.ring.must(errors.Join(faults...))
			switch source {
			case "backup and log":
				w.ring.must(disk.Remove("/osteon/root.key"))
				w.ring.must(left.CatchUp(ctx, dirs))
			case "root key":
				w.ring.must(left.Close())
				left = sure(node.OpenRemains("/osteon", config.Env{FS: disk}))
			}
			var table bytes.Buffer
			w.ring.must(left.WriteKeyTable(ctx, &table))
			cfg := rescue.Config{FS: disk, Table: &table, Shards: dirs, Out: "/out", WithIssuer: true}
			node.PrepareRescue(ctx, &cfg, []*node.Remains{left})
			r := sure(rescue.Run(ctx, cfg))
			w.ring.must(left.Close())
			if got, _ := w.rescued(disk); strings.Join(got, "") != "1.1 in 1 of "+want+"@N" || r.Made.After(died) {
				t.Errorf("with the %s, the rescue gives %q as of %s; the node died at %s", source, got, r.Made, died)
			}
		}
	})
}
