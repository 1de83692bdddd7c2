package inbox_test

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
)

func TestAMessageThatALoneNodeRejectsHasNoEffect(t *testing.T) {
	inWorld(t, threeSites, func(w *world) {
		w.ring.Net.Isolate("c")
		c := w.connect("c1")
		time.Sleep(20 * time.Second)
		c.send(message("1", "P"), "AR|1")
		c.send(message("2", "P"), "AR|2")
		check := func(node string) {
			w.Helper()
			if waiting, err := w.inbox(node).Waiting(w.Context(), "ZZZ"); len(waiting) > 0 || err != nil {
				w.Fatalf("%d messages wait at %s, %v", len(waiting), node, err)
			}
			for _, id := range []string{"1", "2"} {
				w.await(node, id, inbox.Refused)
				if found := w.log(node, inbox.Filter{ControlID: id}); len(found) != 1 || found[0].Ack != "AR" {
					w.Errorf("the log at %s has %+v, want one AR", node, found)
				}
			}
		}
		check("c1")
		w.ring.Node("c1").PowerCut(0)
		w.ring.Node("c1").Start()
		w.inbox("c1").Handle(w, "ZZZ")
		check("c1")

		w.ring.Net.Heal()
		check("a1")
		time.Sleep(time.Minute) // until the nodes agree on who applies messages
		if got := w.doneIDs(); len(got) > 0 {
			w.Fatalf("applied the rejected messages %q", got)
		}
		w.connect("a1").send(message("1", "P"), "AA|1")
		w.await("a1", "1", inbox.Applied)
		if got := w.doneIDs(); !slices.Equal(got, []string{"1"}) {
			w.Errorf("applied %q, want only the message that was sent again", got)
		}
	})
}

func TestAMessageThatMayBeAppliedIsNotRejected(t *testing.T) {
	inWorld(t, threeSites, func(w *world) {
		wantNoAnswer := func(when string) {
			c := w.connect("c1")
			if err := hl7.WriteFrame(c, []byte(message("1", "P"))); err != nil {
				w.Fatal(err)
			}
			if ack, err := hl7.ReadFrame(c.r, 1<<20); !errors.Is(err, io.EOF) {
				w.Errorf("%s: got %q, %v; want a closed connection", when, ack, err)
			}
		}
		w.ring.Net.CutOneWay("a1", "c1") // a copy can leave, but no confirmation can return
		w.ring.Net.CutOneWay("b1", "c1")
		wantNoAnswer("as the link breaks")
		w.ring.Net.Isolate("c")
		time.Sleep(20 * time.Second)
		wantNoAnswer("a repeat")
		w.ring.Node("c1").PowerCut(0)
		w.ring.Node("c1").Start()
		w.inbox("c1").Handle(w, "ZZZ")
		time.Sleep(20 * time.Second)
		wantNoAnswer("a repeat after a restart")
		w.connect("c1").send(message("2", "P"), "AR|2")

		w.ring.Net.Heal()
		w.await("c1", "1", inbox.Applied)
		w.connect("c1").send(message("1", "P"), "AA|1")
		w.await("a1", "2", inbox.Refused)
		if found := w.log("a1", inbox.Filter{ControlID: "1"}); len(found) != 1 {
			w.Errorf("the log has the message %d times, want once", len(found))
		}
		// A handler is idempotent, and may run twice while the applier changes its node.
		if got := slices.Compact(w.doneIDs()); !slices.Equal(got, []string{"1"}) {
			w.Errorf("applied %q, want only the unanswered message", got)
		}
	})
}

func TestASenderThatTakesSilenceForSuccessKeepsItsConnection(t *testing.T) {
	inWorld(t, threeSites, func(w *world) {
		asking := func(id, acks string) string {
			return strings.Replace(message(id, "P"), "2.5.1", "2.5.1|||"+acks, 1)
		}
		onError, never := w.connect("c1"), w.connect("c1")
		w.ring.Net.Isolate("c")
		if err := hl7.WriteFrame(never, []byte(asking("1", "NE|NE"))); err != nil {
			w.Fatal(err)
		}
		if ack := onError.send(asking("2", "ER|NE"), "CR|2"); !strings.Contains(ack, "may still be applied") {
			w.Errorf("%q does not say that the outcome is unknown", ack)
		}
		w.ring.Net.Heal()
		w.await("c1", "1", inbox.Applied)
		time.Sleep(20 * time.Second)
		if err := hl7.WriteFrame(never, []byte(asking("3", "NE|NE"))); err != nil {
			w.Fatal(err)
		}
		w.await("c1", "3", inbox.Applied)
	})
}
