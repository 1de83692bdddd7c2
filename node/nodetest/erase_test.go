package nodetest

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/status"
	"osteon/node/admin"
	"osteon/raft/catalog"
)

// approverKey is the key of the n-th approver.
func approverKey(n int) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{byte(n) + 1}, ed25519.SeedSize))
}

// request asks for something at a node and has both approvers approve it.
func (s *scenario) request(at string, r catalog.Request) error {
	n := s.node(at).Node()
	if err := n.Archive().Request(s.Context(), personPrincipal, r); err != nil {
		return err
	}
	for i := range 2 {
		a := catalog.AnswerRequest{ID: r.ID, Approver: fmt.Sprint("approver ", i)}
		copy(a.Signature[:], ed25519.Sign(approverKey(i), catalog.SignedBytes(r.Text(n.Catalog().RingTag()))))
		if err := n.Archive().AnswerRequest(s.Context(), personPrincipal, a); err != nil {
			return err
		}
	}
	return nil
}

// guard gives a ring without studies two approvers, and erasures another delay.
func (s *scenario) guard(at string, delay time.Duration) {
	s.Helper()
	for i := range 2 {
		admit := catalog.Request{ID: [16]byte{0xA0, byte(i)}, Kind: catalog.AdmitApprover, Approver: catalog.Approver{Name: fmt.Sprint("approver ", i)}, Why: "test"}
		copy(admit.Approver.Key[:], approverKey(i).Public().(ed25519.PublicKey))
		if err := s.node(at).Node().Archive().Request(s.Context(), personPrincipal, admit); err != nil {
			s.Fatal(err)
		}
	}
	if err := s.request(at, catalog.Request{ID: [16]byte{0xA1}, Kind: catalog.SetLimits, Limits: catalog.Limits{Delay: delay, PerDay: 1000}, Why: "test"}); err != nil {
		s.Fatal(err)
	}
}

// What can be done to a study, and what may come of it.
type (
	wish struct {
		study string
		does  string // hold, release, expire, erase
	}
	standing struct{ held, gone bool }
)

// wishModel is one study that holds keep: nothing removes it while there is one, and nothing holds it once it is gone.
var wishModel = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		of := map[string][]porcupine.Operation{}
		for _, o := range history {
			of[o.Input.(wish).study] = append(of[o.Input.(wish).study], o)
		}
		var out [][]porcupine.Operation
		for _, ops := range of {
			out = append(out, ops)
		}
		return out
	},
	Init: func() any { return standing{} },
	Step: func(state, input, output any) (bool, any) {
		now, done := state.(standing), output.(bool)
		switch input.(wish).does {
		case "hold":
			return done != now.gone, standing{now.held || done, now.gone}
		case "release":
			return done && now.held, standing{false, now.gone}
		default:
			return done != now.held, standing{now.held, now.gone || done}
		}
	},
}

// A legal hold, the end of a retention and an erasure meet at several nodes: whatever the order, a held study is there, and whoever was
// told that it is held was told the truth.
func TestF59HoldAgainstExpiryAndErasure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 59, 3, 1, nil)
		s.guard("a1", 0)
		var mu sync.Mutex
		var ops []porcupine.Operation
		do := func(client int, study, does string, act func() (bool, error)) (done bool) {
			began := s.load.history.now()
			done, err := act()
			ended := int64(s.load.history.now())
			if err != nil {
				t.Errorf("%s %s: %v", does, study, err)
				ended = math.MaxInt64
			}
			mu.Lock()
			defer mu.Unlock()
			ops = append(ops, porcupine.Operation{ClientId: client, Input: wish{study, does}, Output: done, Call: int64(began), Return: ended})
			return done
		}
		var all sync.WaitGroup
		for i := range 12 {
			r, err := s.load.newRemoved()
			if err != nil {
				t.Fatal(err)
			}
			for _, o := range r.objects {
				if !s.load.put(s.node("b1"), o) {
					t.Fatal("not stored")
				}
			}
			s.ring.Await("all know the study", func() bool {
				for _, n := range s.ring.Nodes() {
					if known, err := n.Node().Catalog().Study(t.Context(), r.study); err != nil || known.Versions < len(r.objects) {
						return false
					}
				}
				return true
			})
			within := func() { time.Sleep(time.Duration(s.load.draw(int(20 * time.Second)))) }
			all.Go(func() {
				within()
				a := s.node("a1").Node().Archive()
				if do(3*i, r.study, "hold", func() (bool, error) {
					_, err := a.Hold(t.Context(), personPrincipal, r.study, "lawsuit")
					return err == nil, unless(err, status.ErrNotFound)
				}) && i%2 == 0 {
					within()
					do(3*i, r.study, "release", func() (bool, error) {
						err := s.request("a1", catalog.Request{ID: [16]byte{0xB0, byte(i)}, Kind: catalog.ReleaseHolds, Studies: []string{r.study}, Why: "test"})
						return err == nil, err
					})
				}
			})
			all.Go(func() {
				within()
				do(3*i+1, r.study, "expire", func() (bool, error) {
					system := catalog.Principal{Kind: catalog.PrincipalSystem}
					err := s.node("b1").Node().Archive().Delete(t.Context(), system, curate.Removal{Study: r.study}, "its retention is over", true)
					return err == nil, unless(err, status.ErrConflict)
				})
			})
			all.Go(func() {
				within()
				q := catalog.Request{ID: [16]byte{1, byte(i)}, Kind: catalog.EraseStudies, Studies: []string{r.study}, Why: "asked for"}
				do(3*i+2, r.study, "erase", func() (bool, error) {
					if err := s.request("c1", q); err != nil {
						return false, err
					}
					end := s.outcome("c1", q.ID)
					return end.Kept == 0, nil
				})
			})
		}
		all.Wait()
		if result, info := porcupine.CheckOperationsVerbose(wishModel, ops, 0); result != porcupine.Ok {
			t.Errorf("holds and erasures are not linearizable: %v\n%+v\n%+v", result, info, ops)
		}
		s.ring.Close()
	})
}

// unless returns nil for an expected refusal.
func unless(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}

// outcome waits until a request was carried out.
func (s *scenario) outcome(at string, id [16]byte) (r *catalog.RequestRecord) {
	s.Helper()
	s.ring.Await("the request is carried out", func() (done bool) {
		var err error
		if r, err = s.node(at).Node().Catalog().Request(context.Background(), id); err != nil {
			s.Fatal(err)
		}
		return r.State == catalog.RequestDone
	})
	return r
}

// The delay of an erasure is over when most clocks say so: one that is wrong shortens nothing, and a freeze stops it.
func TestErasureWaitsForMostClocks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const delay = 7 * 24 * time.Hour
		s := newScenario(t, 60, 3, 1, nil)
		s.guard("a1", delay)
		o := s.store("a1", false)
		s.ring.Await("the ring knows it", func() bool { return !waiting(s.ring) })
		q := catalog.Request{ID: [16]byte{1}, Kind: catalog.EraseStudies, Studies: []string{o.study}, Why: "asked for"}
		if err := s.request("b1", q); err != nil {
			t.Fatal(err)
		}
		state := func(want catalog.RequestState, when string) {
			t.Helper()
			time.Sleep(time.Minute) // each node looks at its clock some times
			if r, err := s.node("a1").Node().Catalog().Request(t.Context(), q.ID); err != nil || r.State != want {
				t.Errorf("%s: %+v, %v; want %s", when, r, err, want)
			}
		}
		state(catalog.RequestApproved, "at first")
		s.node("a1").Clock.Set(10 * delay)
		state(catalog.RequestApproved, "after one clock was set")
		if err := s.node("c1").Node().Archive().Freeze(t.Context(), personPrincipal, "ransomware"); err != nil {
			t.Fatal(err)
		}
		s.ring.SetClocks(delay)
		state(catalog.RequestApproved, "while it is frozen")
		if err := s.request("c1", catalog.Request{ID: [16]byte{2}, Kind: catalog.Unfreeze, Why: "all clear"}); err != nil {
			t.Fatal(err)
		}
		state(catalog.RequestApproved, "after the freeze")
		s.wantReadable("c1", o)
		s.node("b1").Clock.Set(2 * delay)
		s.node("c1").Clock.Set(2 * delay)
		state(catalog.RequestApproved, "after most clocks have jumped")
		s.ring.SetClocks(2 * delay)
		state(catalog.RequestDone, "after an admin has confirmed the time")
		if got := s.readable("c1", o); got != "not found" {
			t.Errorf("what was erased: %s", got)
		}
		s.ring.Close()
	})
}

// Whoever asks for an erasure at one node finds it at all others at once, and its certificate as soon as it is carried out.
func TestErasureIsKnownEverywhere(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 61, 3, 1, nil)
		s.guard("a1", 0)
		for i, at := range []string{"a1", "b1", "c1"} {
			o := s.store(at, false)
			s.ring.Await("the ring knows it", func() bool { return !waiting(s.ring) })
			q := catalog.Request{ID: [16]byte{1, byte(i)}, Kind: catalog.EraseStudies, Studies: []string{o.study}, Why: "asked for"}
			id := hex.EncodeToString(q.ID[:])
			if err := s.request(at, q); err != nil {
				t.Fatal(err)
			}
			for _, n := range s.ring.Nodes() {
				known, err := n.Node().Admin().Safeguards(t.Context(), socketCaller)
				if err != nil || !slices.ContainsFunc(known.Requests, func(r admin.RequestRecord) bool { return r.ID == id && len(r.Approvals) == 2 }) {
					t.Errorf("asked for at %s, not known at %s: %v", at, n.Name, err)
				}
			}
			for r := new(catalog.RequestRecord); r.State != catalog.RequestDone; time.Sleep(100 * time.Microsecond) {
				var err error
				if r, err = s.node(at).Node().Catalog().Request(t.Context(), q.ID); err != nil {
					t.Fatal(err)
				}
			}
			for _, n := range s.ring.Nodes() {
				if _, err := n.Node().Keys().Certificate(t.Context(), id, ""); err != nil {
					t.Errorf("erased as %s knows, not as %s does: %v", at, n.Name, err)
				}
			}
		}
	})
}

// Whoever erases all studies of a patient means those as well that another node took a moment ago.
func TestStudiesOfPatientAreKnownEverywhere(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 62, 3, 1, nil)
		for i, at := range s.ring.Nodes() {
			for j, n := range s.ring.Nodes() {
				word := fmt.Sprintf("P%d%d", i, j)
				o := marked(t, 6000+10*i+j, 1, word)
				if _, err := putObject(t.Context(), at.Node(), o); err != nil {
					t.Fatal(err)
				}
				if uids, err := n.Node().Admin().PatientStudies(t.Context(), socketCaller, word); err != nil || !slices.Equal(uids, []string{o.study}) {
					t.Errorf("stored at %s: %s knows %q, %v", at.Name, n.Name, uids, err)
				}
			}
		}
	})
}
