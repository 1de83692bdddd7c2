package dispatch_test

import (
	"testing"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dispatch"
)

func TestAnAEsDuplicateCountsAsSent(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.store("CT", study, 1, 2)
		d := w.register("AE")
		d.set(func() { d.status = dimse.StatusDuplicateInstance })
		if e := w.await(w.add(dispatch.Item{Study: study, To: "AE"}), is(dispatch.Sent)); e.Sent != 2 || e.Duplicates != 2 {
			w.Errorf("got %+v, want two duplicates", e)
		}
	})
}
