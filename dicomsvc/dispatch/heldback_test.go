package dispatch_test

import (
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dispatch"
)

func TestARouteFailsWhileItHoldsBackImagesOfTheExam(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.store("CT", study, 1, 2)
		w.store("CT", study, 3, 3, dicom.ImageType, `DERIVED\SECONDARY\SCREEN SAVE`, dicom.StationName, "CT2")
		ai := w.register("AE")
		w.post("deidentify/profiles", `{"name":"trial"}`)
		w.post("routes", `{"name":"ai","when":"true","to":"AE","profile":"trial"}`)
		item := dispatch.Item{Study: study, To: "AE", Profile: "trial", Route: "ai", Change: 1}
		if e := w.await(w.add(item), is(dispatch.Sent)); e.HeldBack != 1 {
			w.Errorf("with a dose page: %+v", e)
		}
		w.store("CT", study, 4, 4, dicom.ImageType, `DERIVED\PRIMARY\MPR`, dicom.StationName, "CT2")
		item.Change++
		id := w.add(item)
		w.await(id, endsAs(dispatch.Failed, "held back 2 of 4"))
		w.ask(officer, 200, `PUT /deidentify/profiles/trial {"trusted":[{"station":"ct2"}]}`)
		w.wantChanged(1)(w.queue().Retry(w.Context(), officer, dispatch.Filter{Route: "ai"}))
		if e := w.await(id, is(dispatch.Sent)); e.HeldBack != 1 || len(ai.got()) != 3 {
			w.Errorf("with a trusted device: %+v, and the receiver has %q", e, ai.got())
		}
	})
}
