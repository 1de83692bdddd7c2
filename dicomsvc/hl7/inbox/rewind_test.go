package inbox_test

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) rows(c *catalog.Catalog, take catalog.RowFunc) error {
	f, err := c.Freeze()
	w.check(err)
	return errors.Join(f.Rows(w.Context(), take), f.Close())
}

func (w *world) copyCatalog() *catalog.Catalog {
	m := w.ring.Node("a1").Node().Member()
	c, err := catalog.Open(catalog.Config{FS: vfs.NewMem(), Dir: "catalog", MAC: m.Vault().MAC})
	w.check(err)
	w.Cleanup(func() { w.check(c.Close()) })
	w.check(c.Load(func(take catalog.RowFunc) error { return w.rows(m.Catalog(), take) }))
	return c
}

func (w *world) erasePerson(p catalog.PatientKey) {
	m := w.ring.Node("a1").Node().Member()
	limits, erasure := catalog.Request{ID: [16]byte{8}, Kind: catalog.SetLimits}, catalog.Request{ID: [16]byte{9}, Kind: catalog.EraseStudies, Patient: p}
	limits.Limits.PerDay = 9
	hash := setting.PersonHash(m.Catalog(), p)
	commands := []catalog.Command{setting.ErasedPerson(erasure.ID).Put(hash[:]), catalog.PutRequest{Request: limits}, catalog.PutRequest{Request: erasure}}
	for n := range byte(2) {
		key := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{n}, ed25519.SeedSize))
		a := catalog.Approver{Name: fmt.Sprint(n), Key: [32]byte(key[32:])}
		commands = append(commands, catalog.PutRequest{Request: catalog.Request{ID: [16]byte{1, n}, Kind: catalog.AdmitApprover, Approver: a}})
		for _, r := range []catalog.Request{limits, erasure} {
			signature := ed25519.Sign(key, catalog.SignedBytes(r.Text(m.Catalog().RingTag())))
			commands = append(commands, catalog.AnswerRequest{ID: r.ID, Approver: a.Name, Signature: [64]byte(signature)})
		}
	}
	w.check(m.Do(w.Context(), operator, commands...))
	w.ring.Await("the erasure", func() bool {
		r, err := m.Catalog().Request(w.Context(), erasure.ID)
		notes, _ := m.Catalog().ErasedStudies(w.Context())
		return err == nil && r.Forgotten && len(notes) == 0
	})
}

func TestARewindKeepsMessagesAndErasures(t *testing.T) {
	inWorld(t, oneNode, func(w *world) {
		ctx, c := w.Context(), w.connect("a1")
		send := func(kind, id, patient string, more ...string) string {
			c.send(strings.Replace(message(id, patient, more...), "ZZZ^Z01", kind, 1), "AA")
			return w.await("a1", id, inbox.Applied).ID
		}
		send("ADT^A08", "1", "FORMER||Gone^Gina")
		send("ORM^O01", "2", "FORMER||Gone^Gina", "ORC|NW|P1|F1", "OBR|1|P1|F1|CT^Head||||||||||||||A1||||||CT")
		send("ADT^A08", "3", "HERS||Gone^Gina")
		before := send("ADT^A08", "4", "OTHER||Stays^Sam")
		earlier := w.copyCatalog()
		send("ADT^A40", "5", "HERS||Gone^Gina", "MRG|FORMER")
		w.erasePerson(catalog.PatientKey{ID: "HERS", Issuer: "H"})
		time.Sleep(time.Minute)
		since := send("ADT^A08", "6", "HERS||Returned^Rita")

		w.check(catalog.RewindTo(earlier, w.copyCatalog(), time.Now(), func(r *catalog.Rewind) error {
			erased, err1 := identity.ErasedSince(ctx, r)
			for id, want := range map[string]bool{"HERS": true, "OTHER": false} {
				if got := r.RequestsAbout(catalog.PatientKey{ID: id, Issuer: "H"}); (len(got) > 0) != want {
					w.Errorf("the requests about %s are %v", id, got)
				}
			}
			_, err2 := r.Keep(ctx, erased)
			_, err3 := inbox.Rewind(ctx, r, time.Now())
			return errors.Join(err1, err2, err3, identity.EraseAgain(ctx, r, erased))
		}))
		var rows []byte
		w.check(w.rows(earlier, func(key, value []byte) error { rows = append(append(rows, key...), value...); return nil }))
		for text, want := range map[string]int{"FORMER": 0, "Gone^Gina": 0, "Returned^Rita": 1, "Stays^Sam": 2} {
			if got := bytes.Count(rows, []byte(text)); got != want {
				w.Errorf("the catalog has %s %d times, want %d", text, got, want)
			}
		}
		for id, want := range map[string]inbox.State{before: inbox.Applied, since: inbox.Failed} {
			var e inbox.Entry
			stored, err1 := earlier.Work(ctx, catalog.WorkHL7Message, id)
			ticket, err2 := earlier.Work(ctx, catalog.WorkHL7Seen, id)
			if w.check(errors.Join(err1, err2, json.Unmarshal(stored.Body, &e))); e.State != want || ticket.Index[0] != 'd' {
				w.Errorf("got %+v with the ticket %s, want it %s", e, ticket.Index, want)
			}
		}
	})
}

func TestAMessageFromAnUndonePeriodWaitsForItsReplay(t *testing.T) {
	inWorld(t, oneNode, func(w *world) {
		period := setting.Period{Version: 1, From: time.Now().Add(-time.Hour), Until: time.Now().Add(time.Minute)}
		w.check(w.ring.Node("a1").Node().Member().Do(w.Context(), operator, setting.Rewound.Put(period)))
		c := w.connect("a1")
		c.send(message("held", "1"), "AA")
		held := w.await("a1", "held", inbox.Failed)
		time.Sleep(time.Minute)
		c.send(message("later", "1"), "AA")
		w.await("a1", "later", inbox.Applied)
		w.check(w.inbox("a1").Prune(w.Context(), time.Now().Add(inbox.Keep)))
		_, err := w.inbox("a1").Replay(w.Context(), operator, held.ID)
		if got := w.doneIDs(); err != nil || !slices.Equal(got, []string{"later", "held"}) {
			w.Errorf("applied %v, %v", got, err)
		}
	})
}
