package inbox_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

func TestHL7Behaviour03ConnectionsStayOpen(t *testing.T) {
	inWorld(t, oneNode, func(w *world) {
		port := w.listen("a1")
		c := w.dial(port)
		c.send(message("1", "P"), "AA|1")
		io.WriteString(c, "\r\x00") // padding must not start the time limit of a frame
		time.Sleep(6 * time.Minute)

		go io.WriteString(c, "\x0b"+message("2", "P")+"\x1c\r\x00\x0b"+message("3", "P")+"\x1c\r")
		c.answer("AA|2")
		c.answer("AA|3")

		first := w.dial(port)
		for range inbox.ConnectionsMax - 1 {
			w.dial(port)
		}
		if _, err := first.r.ReadByte(); err != io.EOF {
			w.Errorf("the oldest silent connection at the limit: got %v, want EOF", err)
		}
		c.send(message("4", "P"), "AA|4")
	})
}

func TestHL7Behaviour04RepeatsAreKnownAtEveryNode(t *testing.T) {
	inWorld(t, threeSites, func(w *world) {
		a, b, c := w.connect("a1"), w.connect("b1"), w.connect("c1")
		a.send(message("1", "P"), "AA|1")
		b.send(message("1", "P"), "AA|1") // before the catalog has it
		w.await("c1", "1", inbox.Applied)
		c.send(strings.Replace(message("1", "P"), "030405", "030509", 1), "AA|1")
		c.send(message("1", "Q"), "AA|1") // a reused control ID is another message
		time.Sleep(5 * time.Second)
		if got := w.doneIDs(); len(got) != 2 {
			w.Errorf("applied %q, want the two different messages", got)
		}
		if got := w.log("b1", inbox.Filter{}); len(got) != 2 {
			w.Errorf("the log has %d entries, want 2", len(got))
		}
	})
}

func TestHL7Behaviour06ErrorsAndRejections(t *testing.T) {
	inWorld(t, oneNode, func(w *world) {
		c := w.connect("a1")
		cases := []struct{ text, code, reason string }{
			{message("1", ""), "AE", "no patient ID"},
			{message("2", "P^^^ELSEWHERE"), "AE", "trusted assigning authority"},
			{strings.Replace(message("3", "P"), "ZZZ^", "QQQ^", 1), "AR", "not supported"},
			{strings.Replace(message("4", "P"), "|P|2", "|T|2", 1), "AR", "processing ID"},
			{strings.Replace(message("5", "P"), "2.5.1", "3.0", 1), "AR", "version"},
			{strings.Replace(message("6", "P"), "RIS", "LAB", 1), "AR", "not registered"},
			{message("7", "P", "ZZZ|panic"), "AR", "a bug in Osteon"},
			{message("8", "P", "ZZZ|"+strings.Repeat("x", inbox.MessageBytesMax)), "AE", "larger than 32 MiB"},
		}
		for i, tc := range cases {
			if _, errs, _ := strings.Cut(c.send(tc.text, tc.code), "\rERR|"); !strings.Contains(errs, tc.reason) {
				w.Errorf("message %d: ERR is %q, want %q in it", i+1, errs, tc.reason)
			}
			if e := w.await("a1", strconv.Itoa(i+1), inbox.Refused); e.Ack != tc.code || !strings.Contains(e.Error, tc.reason) {
				w.Errorf("message %d is logged as %+v", i+1, e)
			}
		}
		c.send("hello", "A")

		disk := w.ring.Node("a1").Disk
		disk.SetFree(0, 0)
		w.ring.Await("a full disk", func() bool { return w.ring.Node("a1").Node().Archive().Backlog().Ready() != nil })
		c.send(message("9", "P"), "AR|9")
		disk.SetFree(1<<39, 0)
		w.ring.AwaitReady()
		c.send(message("9", "P"), "AA|9")
		w.await("a1", "9", inbox.Applied)
		if got := w.doneIDs(); !slices.Equal(got, []string{"9"}) {
			w.Errorf("applied %q, want only 9", got)
		}

		io.WriteString(c, "GET / HTTP/1.1\r\n")
		if _, err := c.r.ReadByte(); err != io.EOF {
			w.Errorf("a peer without MLLP: got %v, want EOF", err)
		}
		if e := w.log("a1", inbox.Filter{})[0]; !strings.Contains(e.Error, "MLLP") {
			w.Errorf("a peer without MLLP is logged as %+v", e)
		}
	})
}

func TestAcknowledgedMessagesSurviveAnIslandAndACrash(t *testing.T) {
	inWorld(t, []string{"a1", "b1", "c1", "c2"}, func(w *world) {
		w.ring.Net.Isolate("c")
		time.Sleep(20 * time.Second)
		c := w.connect("c1")
		want := []string{"1", "2", "3", "4", "5"}
		for _, id := range want {
			c.send(message(id, "P"), "AA|"+id)
		}
		for _, node := range []string{"c1", "c2"} {
			waiting, err := w.inbox(node).Waiting(w.Context(), "ZZZ")
			if err != nil || len(waiting) != len(want) || waiting[0].Message.ControlID() != "1" || waiting[0].Sender.Issuer != "H" {
				w.Fatalf("Waiting at %s: got %d messages, %v", node, len(waiting), err)
			}
		}
		e := w.await("c1", "5", inbox.Waiting)
		if d, err := w.inbox("c1").Message(w.Context(), operator, e.ID); err != nil || !strings.Contains(d.Text, "\nPID|||P") {
			w.Errorf("Message on the island: got %q, %v", d.Text, err)
		}

		w.ring.Node("c1").Wipe()
		w.ring.Node("c2").PowerCut(0)
		w.ring.Node("c2").Start()
		w.inbox("c2").Handle(w, "ZZZ")
		w.ring.Net.Heal()
		w.await("a1", "5", inbox.Applied)
		if got := w.doneIDs(); !slices.Equal(got, want) {
			w.Errorf("applied %q, want %q", got, want)
		}
		w.ring.Await("nothing waits", func() bool {
			waiting, err := w.inbox("c2").Waiting(w.Context(), "ZZZ")
			return err == nil && len(waiting) == 0
		})
	})
}

// Seeded messages go to all nodes, and their handler fails at random.
func TestMessagesOfOnePatientKeepTheirOrder(t *testing.T) {
	inWorld(t, threeSites, func(w *world) {
		failures, choice := rand.New(rand.NewPCG(25, 1)), rand.New(rand.NewPCG(25, 2))
		w.setOutcome(func(inbox.Received) error {
			if failures.IntN(5) == 0 {
				return status.ErrUnavailable
			}
			return nil
		})
		clients := []*client{w.connect("a1"), w.connect("b1"), w.connect("c1")}
		const count = 90
		for i := range count {
			clients[choice.IntN(3)].send(message(strconv.Itoa(i), fmt.Sprint("P", choice.IntN(4))), "AA")
		}
		w.ring.Await("all are applied", func() bool { return len(w.done()) >= count })
		last := map[string]int{}
		lastAt := map[string]time.Time{}
		for _, r := range w.done() {
			i, _ := strconv.Atoi(r.Message.ControlID())
			patient := r.Message.Get("PID-3").Text()
			if before, ok := last[patient]; ok && before >= i {
				w.Errorf("patient %s: message %d of %v was applied after %d of %v", patient, i, r.At, before, lastAt[patient])
			}
			last[patient], lastAt[patient] = i, r.At
		}
	})
}

func TestFailuresAndReplays(t *testing.T) {
	inWorld(t, oneNode, func(w *world) {
		in, c := w.inbox("a1"), w.connect("a1")
		attempts := 0
		w.setOutcome(func(r inbox.Received) error {
			switch r.Message.ControlID() {
			case "fault":
				return hl7.Faultf(hl7.CodeUnknownKey, "PID-3", "no such order")
			case "stuck":
				attempts++
				return errors.New("broken")
			}
			return nil
		})
		for _, m := range [][2]string{{"fault", "P"}, {"stuck", "P"}, {"merge", "Q"}, {"behind", "Q"}, {"other", "R"}} {
			mrg := map[string]string{"merge": "MRG|P"}[m[0]]
			c.send(message(m[0], m[1], mrg), "AA")
		}
		w.await("a1", "other", inbox.Applied)
		if e := w.await("a1", "stuck", inbox.Waiting); e.Error != "broken" {
			w.Errorf("a waiting entry has the error %q", e.Error)
		}
		if oldest, err := in.OldestWaiting(w.Context()); oldest.IsZero() || err != nil {
			w.Errorf("OldestWaiting: got %v, %v", oldest, err)
		}
		w.await("a1", "behind", inbox.Applied)
		w.await("a1", "stuck", inbox.Failed)
		w.setOutcome(nil)
		if got := w.doneIDs(); !slices.Equal(got, []string{"other", "merge", "behind"}) || attempts != inbox.AttemptsMax {
			w.Errorf("applied %q after %d attempts", got, attempts)
		}

		failed := w.await("a1", "fault", inbox.Failed)
		wantQuestion := func(want bool) {
			question := identity.Unfiled{Catalog: w.ring.Node("a1").Node().Catalog().Reader, Kind: identity.FailedMessage, Key: failed.ID}
			if got, _, err := question.State(w.Context()); got != want || err != nil {
				w.Errorf("a person is asked about the message: %t, %v; want %t", got, err, want)
			}
		}
		wantQuestion(true)
		archive := w.ring.Node("a1").Node().Archive()
		asBefore, err := identity.Unfiled{Catalog: archive.Ring().Records().Reader(), Kind: identity.FailedMessage, Key: failed.ID}.End(w.Context())
		w.check(errors.Join(err, archive.Ring().Records().Apply(w.Context(), asBefore...))) // an earlier release asked nobody
		time.Sleep(2 * time.Minute)
		wantQuestion(true)
		e, err := in.Replay(w.Context(), operator, failed.ID)
		wantQuestion(false)
		if err != nil || e.State != inbox.Applied || e.Error != "" || e.Effect != "Did fault." || e.Replays != 1 || e.ID != failed.ID {
			w.Errorf("Replay: got %+v, %v", e, err)
		}
		if r := w.done()[3]; !r.Replayed || !r.At.Equal(failed.Received) {
			w.Errorf("the handler got a replay at %v (%t), want %v", r.At, r.Replayed, failed.Received)
		}

		early := strings.Replace(message("early", "P"), "RIS", "LAB", 1)
		c.send(early, "AR")
		refused := w.await("a1", "early", inbox.Refused)
		if _, err := in.Replay(w.Context(), operator, refused.ID); !errors.Is(err, status.ErrConflict) || !refused.Unknown {
			w.Errorf("replay of an unknown sender's message: got %v", err)
		}
		w.register(inbox.Sender{Name: "lab", Application: "LAB"})
		if e, err := in.Replay(w.Context(), operator, refused.ID); err != nil || e.State != inbox.Applied || e.Sender != "lab" {
			w.Errorf("replay after the registration: got %+v, %v", e, err)
		}
		c.send(early, "AA")
		time.Sleep(time.Second)
		if got := w.doneIDs(); len(got) != 5 {
			w.Errorf("applied %q, want early once", got)
		}
	})
}

func TestLog(t *testing.T) {
	inWorld(t, oneNode, func(w *world) {
		in, c := w.inbox("a1"), w.connect("a1")
		large := make([]byte, 3<<20)
		rand.NewChaCha8([32]byte{25}).Read(large)
		text := fmt.Sprintf("ZZZ|%x", large)
		c.send(message("0", "P0", text), "AA")
		for i := 1; i < 7; i++ {
			c.send(message(strconv.Itoa(i), fmt.Sprint("P", i%2)), "AA")
		}
		first, middle := w.await("a1", "0", inbox.Applied), w.await("a1", "5", inbox.Applied)
		w.await("a1", "6", inbox.Applied)
		if d, err := in.Message(w.Context(), operator, first.ID); err != nil || !strings.HasSuffix(d.Text, text+"\n") {
			w.Errorf("a large message came back with %d bytes, %v", len(d.Text), err)
		}
		for want, f := range map[string]inbox.Filter{
			"6543210": {Sender: "RIS", Type: "z01"}, "531": {Patient: "P1^^^H"}, "": {Patient: "P1^^^G"},
			"65": {Since: middle.Received}, "43210": {Until: middle.Received},
		} {
			got := ""
			for f.Limit = 2; ; {
				entries, next, err := in.Log(w.Context(), operator, f)
				if err != nil {
					w.Fatal(err)
				}
				for _, e := range entries {
					got += e.ControlID
				}
				if f.After = next; next == "" {
					break
				}
			}
			if got != want {
				w.Errorf("%+v: got %q, want %q", f, got, want)
			}
		}
		nobody := catalog.Principal{Kind: catalog.PrincipalToken, Name: "revoked"}
		_, _, listErr := in.Log(w.Context(), nobody, inbox.Filter{})
		_, readErr := in.Message(w.Context(), nobody, first.ID)
		_, replayErr := in.Replay(w.Context(), nobody, first.ID)
		for _, err := range []error{listErr, readErr, replayErr} {
			if !errors.Is(err, status.ErrDenied) {
				w.Errorf("a caller without a role: got %v", err)
			}
		}

		w.setOutcome(func(inbox.Received) error { return status.ErrUnavailable })
		c.send(message("7", "P1"), "AA")
		time.Sleep(time.Second)
		w.ring.Node("a1").Clock.Set(10 * time.Minute)
		time.Sleep(5 * time.Second) // until the node sees that it has missed nothing in those minutes
		if found := fmt.Sprint(w.ring.Node("a1").Node().Health().Doctor(w.Context())); !strings.Contains(found, "HL7 message has waited 10m") {
			w.Errorf("the doctor does not report the waiting message: %s", found)
		}
		count := func(after time.Duration) (n [3]int) {
			if err := in.Prune(w.Context(), time.Now().Add(after)); err != nil {
				w.Fatal(err)
			}
			for i, kind := range []catalog.WorkKind{catalog.WorkHL7Message, catalog.WorkHL7Part, catalog.WorkHL7Seen} {
				for range w.ring.Node("a1").Node().Catalog().WorkBetween(w.Context(), kind, "", "") {
					n[i]++
				}
			}
			return n
		}
		got := [][3]int{count(inbox.Keep - time.Hour), count(inbox.Keep), count(inbox.KeepSeen)}
		if want := [][3]int{{8, 20, 8}, {1, 1, 8}, {1, 1, 1}}; !slices.Equal(got, want) {
			w.Errorf("entries, parts and tickets after pruning: got %v, want %v", got, want)
		}
	})
}

func TestStrangersCannotFillTheLog(t *testing.T) {
	inWorld(t, oneNode, func(w *world) {
		c := w.connect("a1")
		for i := range inbox.StrangersBurst + 20 {
			c.send(strings.Replace(message(strconv.Itoa(i), "P"), "RIS", "LAB", 1), "AR")
		}
		time.Sleep(time.Second)
		if got := len(w.log("a1", inbox.Filter{Limit: inbox.PageMax})); got < inbox.StrangersBurst || got > inbox.StrangersBurst+1 {
			w.Errorf("the log has %d entries, want %d", got, inbox.StrangersBurst)
		}
	})
}

func TestRetriesOfALargeRefusedMessageAreLoggedOnce(t *testing.T) {
	inWorld(t, oneNode, func(w *world) {
		c := w.connect("a1")
		for range 3 {
			c.send(message("1", "", "ZZZ|"+strings.Repeat("x", 100_000)), "AE")
			time.Sleep(time.Minute)
		}
		if got := len(w.log("a1", inbox.Filter{})); got != 1 {
			w.Errorf("the log has %d entries, want 1", got)
		}
	})
}

func TestAnOutageDoesNotUseUpTheAttempts(t *testing.T) {
	inWorld(t, oneNode, func(w *world) {
		attempts := 0
		w.setOutcome(func(inbox.Received) error {
			switch attempts++; {
			case attempts <= inbox.AttemptsMax:
				return status.ErrUnavailable
			case attempts == inbox.AttemptsMax+1:
				return status.ErrConflict
			}
			return nil
		})
		w.connect("a1").send(message("1", "P"), "AA")
		time.Sleep(3 * time.Minute)
		if e := w.log("a1", inbox.Filter{})[0]; e.State != inbox.Applied {
			w.Errorf("the message is %s: %s", e.State, e.Error)
		}
	})
}

func TestRejectedUntilTheRingIsUpgraded(t *testing.T) {
	inWorld(t, oneNode, func(w *world) {
		m, c := w.ring.Node("a1").Node().Member(), w.connect("a1")
		if err := m.Do(w.Context(), m.System(), setting.Edition.Put(catalog.EditionHL7-1)); err != nil {
			w.Fatal(err)
		}
		if ack := c.send(message("1", "P"), "AR|1"); !strings.Contains(ack, "upgrade") {
			w.Errorf("the rejection names no next step: %q", ack)
		}
		if got := w.log("a1", inbox.Filter{}); len(got) != 0 {
			w.Errorf("the journal has %d messages that an older node cannot read", len(got))
		}
	})
}

func TestMessageWithoutEffectIsLoggedAsIgnored(t *testing.T) {
	inWorld(t, oneNode, func(w *world) {
		w.connect("a1").send(message("1", "P1", "ZZZ|ignore"), "AA")
		w.await("a1", "1", inbox.Ignored)
		if got := w.log("a1", inbox.Filter{State: inbox.Applied}); len(got) > 0 {
			w.Errorf("listed as applied: %+v", got)
		}
	})
}

// The catalog of a node that is behind still lists a message that the ring has applied long ago.
func TestANodeThatIsBehindCallsNoMessageStuck(t *testing.T) {
	inWorld(t, threeSites, func(w *world) {
		w.setOutcome(func(inbox.Received) error { return status.ErrUnavailable })
		w.connect("a1").send(message("1", "P1"), "AA")
		time.Sleep(5 * time.Second)
		w.ring.Net.Isolate("c1")
		w.setOutcome(nil)
		time.Sleep(6 * time.Minute)
		if oldest, err := w.inbox("a1").OldestWaiting(w.Context()); err != nil || !oldest.IsZero() {
			w.Fatalf("the ring has not applied the message: %v", err)
		}
		if found := fmt.Sprint(w.ring.Node("c1").Node().Health().Doctor(w.Context())); strings.Contains(found, "HL7 message has waited") {
			w.Errorf("the doctor reports the message: %s", found)
		}
	})
}
