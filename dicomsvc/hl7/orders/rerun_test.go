package orders

import (
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/raft/catalog"
)

// control returns a message about one order. The day of March and the study may be empty.
func (w *ward) control(code, day, study string) inbox.Received {
	segments := []string{pid, seg("ORC", 1, code, 2, "PL1")}
	if day != "" {
		segments = append(segments, seg("OBR", 4, "CT1^Head", 18, "A1", 24, "CT", 27, "^^^202603"+day+"0900"))
	}
	if study != "" {
		segments = append(segments, "ZDS|"+study)
	}
	return w.message(orm, segments...)
}

func TestALateSecondRunLeavesTheWorklistAlone(t *testing.T) {
	for name, c := range map[string]struct {
		later [][3]string
		want  string
	}{
		"moved":         {[][3]string{{"XO", "03"}, {"XO", "04"}}, "2.25.1|20260304"},
		"cancelled":     {[][3]string{{"CA"}}, ""},
		"ordered anew":  {[][3]string{{"CA"}, {"NW", "03", "2.25.1"}}, "2.25.1|20260303"},
		"replaced":      {[][3]string{{"CA"}, {"NW", "03", "2.25.2"}}, "2.25.2|20260303"},
		"new Study UID": {[][3]string{{"XO", "03", "2.25.2"}}, "2.25.2|20260303"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWard(t)
			messages := []inbox.Received{w.control("NW", "02", "2.25.1")}
			for _, m := range c.later {
				messages = append(messages, w.control(m[0], m[1], m[2]))
			}
			for _, m := range messages {
				w.apply(m)
			}
			w.want(c.want, dicom.StudyInstanceUID, dicom.ScheduledProcedureStepStartDate)
			for _, m := range messages {
				w.apply(m)
				w.want(c.want, dicom.StudyInstanceUID, dicom.ScheduledProcedureStepStartDate)
			}
		})
	}
}

func TestASecondRunCancelsNoReorderedStepOfEdition5(t *testing.T) {
	w := newWard(t)
	w.edition = catalog.EditionHL7
	w.apply(w.control("NW", "02", "2.25.1"))
	cancel := w.control("CA", "", "")
	w.apply(cancel)
	w.apply(w.control("NW", "03", "2.25.1"))
	for _, w.edition = range []int{catalog.EditionHL7, catalog.EditionIdentity} {
		w.apply(cancel)
		w.want("20260303", dicom.ScheduledProcedureStepStartDate)
	}
	w.apply(w.control("CA", "", ""))
	w.want("", dicom.ScheduledProcedureStepStartDate)
}

func TestAnOvertakenRunBringsBackNoCancelledEntry(t *testing.T) {
	w := newWard(t)
	order := w.control("NW", "02", "2.25.1")
	w.apply(order)
	slow := newBook(w.svc.cfg.Catalog.Reader)
	_, _, err := w.svc.enter(w.Context(), slow, order)
	w.must(err)
	w.apply(w.control("CA", "", ""))
	w.must(w.svc.publish(w.Context(), system, slow))
	w.want("", dicom.StudyInstanceUID)
}
