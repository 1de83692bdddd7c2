package orders

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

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

func asksAnew(err error) bool { return strings.Contains(fmt.Sprint(err), "send it as a new message") }

func (w *ward) wantAskedAnew(m inbox.Received) {
	w.Helper()
	if _, err := w.svc.Apply(w.Context(), m); !asksAnew(err) {
		w.Errorf("edition %d: got %v, want a refusal", w.edition, err)
	}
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
		w.apply(w.control("XO", "03", "2.25.1"))
		w.wantAskedAnew(cancel)
		w.want("20260303", dicom.ScheduledProcedureStepStartDate)
	}
	w.apply(w.control("CA", "", ""))
	w.want("", dicom.ScheduledProcedureStepStartDate)
}

func TestNoSecondRunChangesAStep(t *testing.T) {
	w := newWard(t)
	var extend func(codes []string, messages []inbox.Received)
	extend = func(codes []string, messages []inbox.Received) {
		b := newBook(w.svc.cfg.Catalog.Reader)
		run := func(m inbox.Received, isSecond bool) (steps string) {
			_, _, err := w.svc.enter(w.Context(), b, m)
			for _, s := range b.changed {
				if s.ordered() {
					steps += fmt.Sprintln(s.State, s.Start)
				}
			}
			if w.edition == catalog.EditionHL7 && asksAnew(err) && isSecond {
				return steps
			}
			w.must(err)
			return steps
		}
		var want string
		for _, m := range messages {
			want = run(m, false)
		}
		for i, m := range messages {
			if got := run(m, true); got != want {
				t.Fatalf("edition %d, %s, number %d again: got %s, want %s", w.edition, codes, i+1, got, want)
			}
		}
		if len(codes) == 5 {
			return
		}
		day := fmt.Sprint(10 + len(codes))
		for _, m := range [][2]string{{"NW", day}, {"XO", day}, {"CA"}, {"DC"}, {"HD"}} {
			extend(append(codes, m[0]), append(messages, w.control(m[0], m[1], "")))
		}
	}
	for _, w.edition = range []int{catalog.EditionIdentity, catalog.EditionHL7} {
		extend(nil, nil)
	}
}

func TestAStepOfEdition5OutlastsAnyNumberOfReorders(t *testing.T) {
	w := newWard(t)
	w.edition = catalog.EditionHL7
	var cancel inbox.Received
	for day := 10; day <= 31; day++ {
		if day > 10 {
			cancel = w.control("CA", "", "")
			w.apply(cancel)
		}
		w.apply(w.control("NW", fmt.Sprint(day), "2.25.1"))
	}
	w.wantAskedAnew(cancel)
	w.want("20260331", dicom.ScheduledProcedureStepStartDate)
}

func TestACancelThatAnOlderReleaseMayHaveUndoneIsRefused(t *testing.T) {
	w := newWard(t)
	w.edition = catalog.EditionHL7
	b := newBook(w.svc.cfg.Catalog.Reader)
	run := func(m inbox.Received) error {
		_, _, err := w.svc.enter(w.Context(), b, m)
		return err
	}
	w.must(run(w.control("NW", "02", "")))
	cancel := w.control("CA", "", "")
	w.must(run(cancel))
	hold := w.control("HD", "", "")
	w.must(run(hold))
	w.must(run(w.control("NW", "03", "")))
	s := b.changed[0]
	if len(s.Starts) != 2 || !s.Reordered.IsZero() {
		t.Errorf("version 1 holds more than the two appointments: %v, %v", s.Starts, s.Reordered)
	}
	s.Starts, s.StateAt = []time.Time{s.Starts[0], s.Start}, cancel.At // as release 5f0cbb5 leaves them
	for _, w.edition = range []int{catalog.EditionHL7, catalog.EditionIdentity} {
		w.must(run(w.control("XO", "03", "")))
		for _, m := range []inbox.Received{hold, cancel} {
			if err := run(m); !asksAnew(err) || s.State != scheduled {
				t.Errorf("edition %d: got %s, %v; want a refusal", w.edition, s.State, err)
			}
		}
	}
	if w.must(run(w.control("CA", "", ""))); slices.ContainsFunc(b.changed, (*step).listed) {
		t.Error("a new cancellation left the step on the worklist")
	}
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
