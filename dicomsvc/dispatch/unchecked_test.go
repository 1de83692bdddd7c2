package dispatch_test

import (
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dispatch"
)

func TestARouteCountsUncheckedImagesOverItsAttempts(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.store("CT", study, 1, 2)
		w.store("CT", study, 3, 3, dicom.BurnedInAnnotation, "NO")
		w.store("CT", study, 4, 4, dicom.SeriesDescription, "Dose Report")
		w.register("AE")
		w.post("routes", `{"name":"ai","when":"true","to":"AE","profile":"basic"}`)
		for late := range 2 {
			w.store("CT", study, 5+late, 5+late)
			e := w.await(w.add(dispatch.Item{Study: study, To: "AE", Profile: "basic", Route: "ai", Change: uint64(1 + late)}), is(dispatch.Sent))
			if e.Sent != 4+late || e.Unchecked != 3+late || e.HeldBack != 1 {
				w.Errorf("with %d late images: %+v", late, e)
			}
		}
	})
}
