package life

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"osteon/node/admin"
	"osteon/raft/catalog"
)

var (
	firstFlag  = flag.Uint64("first", 1, "the first seed")
	seedsFlag  = flag.Uint64("seeds", 4, "how many seeds to run")
	shrinkFlag = flag.Int("shrink", 300, "how many shorter stories to try after a failure")
)

const actsOfStory = 200

// A step is an act with its own dice, so it stays the same when other steps are dropped.
type step struct {
	act
	dice uint64
}

func draw(seed uint64) (steps []step) {
	var pool []act
	for _, a := range acts {
		if a.name != "cut off a site" || seed%4 == 1 { // it needs a fourth node, which slows the whole story
			pool = append(pool, slices.Repeat([]act{a}, a.weight)...)
		}
	}
	r := rand.New(rand.NewPCG(seed, 38))
	for range 10 * actsOfStory { // some do not fit when their turn comes
		steps = append(steps, step{pool[r.IntN(len(pool))], r.Uint64()})
	}
	if disaster, ok := disasters[seed%4]; ok {
		steps = slices.Insert(steps, actsOfStory/4+r.IntN(actsOfStory/2), step{disaster, r.Uint64()})
	}
	return steps
}

type outcome struct {
	*failure
	played []step
	story  []string
	seen   map[string]bool
	routes []admin.Route
	log    bytes.Buffer
}

func play(t *testing.T, seed uint64, steps []step) *outcome {
	o := new(outcome)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, seed)
		o.routes = w.desk.Node().Admin().Routes()
		o.failure = attempt(func() {
			w.setUp()
			for i := 0; i < len(steps) && len(o.played) < actsOfStory; i++ {
				if o.played = append(o.played, steps[i]); !w.step(steps[i]) {
					o.played = o.played[:len(o.played)-1]
				}
			}
			w.end()
			if seed == 1 {
				w.useMobile()
				w.await("the route has sent a study", func() bool { w.deliver(); return w.seen["a routed study"] })
				w.noteDoors()
			}
		})
		if o.failure != nil {
			attempt(func() { w.explain(o.failure) })
		}
		o.story, o.seen = w.story, w.seen
		must(0, w.ring.WriteLog(&o.log))
	})
	return o
}

// explain adds to a failure what the archive thinks of the studies and the images that it names.
func (w *world) explain(f *failure) {
	uids := studyUID.FindAllString(f.detail, -1)
	if strings.Contains(f.detail, "the clinic") {
		f.detail += "\n" + w.ask(root, "POST /api/v1/search/sends", object{}).text
	}
	for _, mark := range token.FindAllString(f.detail, -1) {
		uids = append(uids, w.items[mark].study.uid)
	}
	for _, uid := range slices.Compact(slices.Sorted(slices.Values(uids))) {
		if c, err := w.desk.Node().Catalog().Claim(w.ctx, uid); err == nil {
			f.detail += fmt.Sprintf("\n%s came as %v %v, is filed as %v %v, and has the doubt %v", uid, c.Named, c.Own, c.Patient, c.Filed, c.Doubt.Kind)
			for _, r := range must(w.desk.Node().Catalog().PatientCorrections(w.ctx, c.Named)) {
				f.detail += fmt.Sprintf("; %v to %v %v", r.Kind, r.To, catalog.TraitsOf(r.PatientAttributes))
			}
		}
	}
}

// step plays one act, unless it does not fit, and looks at what came of it.
func (w *world) step(next step) (played bool) {
	time.Sleep(10 * time.Millisecond)
	w.upsetClocks(rand.New(rand.NewPCG(next.dice, 1)))
	w.dice = rand.New(rand.NewPCG(next.dice, 0))
	var s *study
	if failed := attempt(func() { s = next.play(w) }); failed == notNow {
		return false
	} else if failed != nil {
		panic(failed)
	}
	if all := w.stored(local); s == nil && len(all) > 0 {
		s = one(w, all)
	}
	w.settle(w.desk)
	w.triage()
	if w.seen[next.name] = true; s != nil {
		w.look(s)
	}
	w.noteKinds()
	if n := w.dice.IntN(6 * len(rounds)); n < len(rounds) {
		w.eventually(func() { rounds[n](w) })
	}
	return true
}

func (w *world) end() {
	w.triage()
	w.dice = rand.New(rand.NewPCG(0, 0))
	for _, s := range w.stored(every) {
		w.read(curator, root, "", s, webDoors[0])
	}
	w.eventually(w.checkViewer)
	w.eventually(w.checkAccessReport)
	for _, g := range w.links {
		w.checkLink(g)
	}
	w.eventually(w.checkStatistics)
	for _, round := range rounds {
		w.eventually(func() { round(w) })
	}
}

// shrink drops ever smaller parts of a story, as long as it breaks the same rule.
func shrink(t *testing.T, seed uint64, o *outcome) *outcome {
	tries := *shrinkFlag
	for size := len(o.played) / 2; size > 0; size /= 2 {
		for at := len(o.played) - size; at >= 0 && tries > 0; at, tries = min(at, len(o.played))-size, tries-1 {
			if shorter := play(t, seed, slices.Delete(slices.Clone(o.played), at, at+size)); shorter.failure != nil && shorter.rule == o.rule {
				o = shorter
			}
		}
	}
	return o
}

func TestHospitalLife(t *testing.T) {
	var mu sync.Mutex
	var shrinking sync.Once
	var routes []admin.Route
	seen := map[string]bool{}
	t.Run("seeds", func(t *testing.T) {
		for seed := *firstFlag; seed < *firstFlag+*seedsFlag; seed++ {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				t.Parallel()
				o := play(t, seed, draw(seed))
				if o.failure != nil {
					shrinking.Do(func() { o = shrink(t, seed, o) })
					if testing.Verbose() {
						t.Log(o.log.String())
					}
					// The rule follows the story, so that the tail of a log has it.
					t.Fatalf("%s\n%s: %s\nmake life FIRST=%d SEEDS=1", strings.Join(o.story, "\n"), o.rule, o.detail, seed)
				}
				mu.Lock()
				defer mu.Unlock()
				routes = o.routes
				maps.Copy(seen, o.seen)
			})
		}
	})
	if !t.Failed() && *firstFlag == 1 && *seedsFlag >= 4 {
		checkCoverage(t, seen, routes)
	}
}
