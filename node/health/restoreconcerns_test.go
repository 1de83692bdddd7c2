package health_test

import (
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	"osteon/node/nodetest"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

func TestAFailedTrialRestoreOutlastsItsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := nodetest.New(t, nodetest.Config{})
		defer r.Close()
		a, b := r.Found("a1", "a"), r.Join("b1", "b")
		r.AwaitReady()
		//lint:ignore SA1019 The recovery keys of all releases are X25519 keys.
		key, err := age.GenerateX25519Identity()
		if err != nil {
			t.Fatal(err)
		}
		failed := setting.Proof{Version: 1, At: time.Now(), Trials: []setting.Trial{{Failure: "torn"}}}
		m := a.Node().Member()
		for _, put := range []catalog.PutSetting{
			setting.Escrow.Put([]string{key.Recipient().String()}),
			setting.Proofs.Key(b.Node().Member().Self().Node.String()).Put(failed),
		} {
			if err := m.Do(t.Context(), m.System(), put); err != nil {
				t.Fatal(err)
			}
		}
		b.Kill()
		time.Sleep(20 * time.Second)
		if found := findingsByKey(t, a); found["restore proof/b1"].Found == "" {
			t.Errorf("the failure is not among %v", found)
		}
	})
}
