package health

import (
	"testing"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/audit/recorder"
)

// A damagedStore still takes records.
type damagedStore struct {
	recorder.Store
	damage error
}

func (damagedStore) Err() error      { return nil }
func (s damagedStore) Damage() error { return s.damage }

func TestAuditDamageIsReported(t *testing.T) {
	for damage, want := range map[error]Health{nil: HealthGood, audit.ErrDamaged: HealthBad, audit.ErrSetAside: HealthWarn} {
		rep := &Reporter{cfg: Config{Recorder: recorder.New(recorder.Config{Store: damagedStore{damage: damage}})}}
		if got := rep.recordConcerns()[0]; got.Health != want {
			t.Errorf("damage %v: %+v, want %s", damage, got, want)
		}
	}
}
