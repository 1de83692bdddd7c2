package nodetest

import (
	"context"
	"testing"
	"testing/synctest"
)

// interrupting calls act at one call of Err, which each read of the catalog begins with.
type interrupting struct {
	context.Context
	left int
	act  func()
}

func (c *interrupting) Err() error {
	if c.left--; c.left == 0 {
		c.act()
	}
	return c.Context.Err()
}

func TestAStudyIsReportedWhileItsPackIsReplaced(t *testing.T) {
	t.Parallel()
	for read := 2; read <= 5; read++ {
		synctest.Test(t, func(t *testing.T) {
			s := newDenseRing(t, 4471, 1, sealByHand)
			study := s.sealImages()[0].study
			ctx := &interrupting{t.Context(), read, func() { s.awaitDense(study) }}
			r, err := s.node("a1").Node().Health().Study(ctx, study)
			if err != nil || len(r.Packs) != 1 || ctx.left > 0 {
				t.Fatalf("replaced at read %d, %d left: got %+v, %v", read, ctx.left, r.Packs, err)
			}
			if got, want := r.Versions[0].Pack, r.Packs[0].Pack.String(); got != want {
				t.Errorf("replaced at read %d: a version is in pack %s, but the study has %s", read, got, want)
			}
		})
	}
}
