package nodetest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/commitment"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/erasure/place"
	"osteon/node/member"
	"osteon/raft/catalog"
)

// grow stores so many more images in a study. Those of a1 are too large for a thin line, so b1
// takes their second copies.
func (s *scenario) grow(at, study string, count int) {
	bytes := map[string]int{"a1": 200_000, "c1": 16}[at]
	for range count {
		s.load.next++
		sure(putObject(s.Context(), s.node(at).Node(), s.noiseIn(study, fmt.Sprintf("%s.1.%d", study, s.load.next), bytes)))
	}
}

// listed returns how many images a retrieval of a study gets.
func (s *scenario) listed(at, study string) (int, error) {
	return s.selected(at, query.Selection{StudyInstanceUIDs: []string{study}})
}

// selected returns the verdict as its error if the answer is a part.
func (s *scenario) selected(at string, what query.Selection) (count int, _ error) {
	var v verdict.Verdict
	for _, err := range verdict.Into(&v, s.node(at).Node().Archive().Instances(s.Context(), person("ann"), what)) {
		if err != nil {
			return count, err
		}
		count++
	}
	if v.IsPart() {
		return count, v
	}
	return count, nil
}

// wantNoSilentPart wants a retrieval to get all images of a study, or to end as a part.
func (s *scenario) wantNoSilentPart(t *testing.T, when, at, study string, all int) {
	t.Helper()
	if count, err := s.listed(at, study); !errors.Is(err, status.ErrUnavailable) && (count != all || err != nil) {
		t.Errorf("%s, study %s: %d of %d images, %v", when, study, count, all, err)
	}
}

// fetchedElsewhere is a study of an old archive that another node has just copied.
type fetchedElsewhere string

func (f fetchedElsewhere) Any(context.Context) (bool, error)   { return f != "", nil }
func (f fetchedElsewhere) Fetch(context.Context, string) error { return nil }

func (f fetchedElsewhere) Studies(context.Context, *catalog.Reader, query.Clues) iter.Seq2[*catalog.AbsentStudy, error] {
	return func(yield func(*catalog.AbsentStudy, error) bool) { yield(&catalog.AbsentStudy{UID: string(f)}, nil) }
}

// The line to c1 carries the leader's heartbeats, but not the log as fast as it grows.
func TestALaggingNodeServesNoPartOfAStudyAsTheWhole(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 1, 1<<30)
		const old, growing, own, unknown, shared = "2.25.81", "2.25.82", "2.25.83", "2.25.84", "2.25.85"
		s.ring.Net.Change(Everywhere, "c", func(p *Path) { p.Delay = 30 * time.Millisecond })
		s.grow("a1", old, 2)
		s.grow("a1", growing, 2)
		time.Sleep(10 * time.Second)
		s.ring.Net.Change(Everywhere, "c", func(p *Path) { p.Bandwidth = 30_000 })
		noise := make([]byte, 16<<10)
		for i := range 400 { // over three minutes of the line
			sure(rand.Read(noise))
			s.set(fmt.Sprint("filler.", i), string(noise))
		}
		time.Sleep(30 * time.Second)
		s.grow("a1", shared, 2)
		s.grow("c1", shared, 3)
		s.grow("a1", growing, 3)
		s.grow("a1", unknown, 1)
		s.grow("c1", own, 2)

		for _, study := range []string{growing, unknown, shared} {
			if count, err := s.listed("c1", study); !errors.Is(err, status.ErrUnavailable) {
				t.Errorf("study %s: %d images, %v; want a part or a refusal", study, count, err)
			}
		}
		for _, study := range []string{old, own} {
			count, err := s.listed("c1", study)
			for try := 0; study == own && errors.Is(err, status.ErrUnavailable) && try < 5; try++ {
				count, err = s.listed("c1", study) // the full line has dropped the others' answers
			}
			if count != 2 || err != nil {
				t.Errorf("study %s: %d images, %v; want both, because the node lacks none", study, count, err)
			}
		}
		if count, err := s.selected("c1", query.Selection{SeriesInstanceUIDs: []string{growing + ".1"}}); !errors.Is(err, status.ErrUnavailable) {
			t.Errorf("by series alone: %d images, %v; want a part or a refusal", count, err)
		}
		queries := s.node("c1").Node().Archive().Queries()
		queries.ReadThrough(fetchedElsewhere(unknown))
		var last error
		for _, last = range queries.Arrivals(s.Context(), person("ann"), query.Selection{StudyInstanceUIDs: []string{unknown}}) {
		}
		if !errors.Is(last, status.ErrUnavailable) {
			t.Errorf("a study that another node has fetched: %v; want a part or a refusal", last)
		}
		queries.ReadThrough(fetchedElsewhere(""))
		lag := s.node("c1").Node().Member().Lag
		if lag() < cluster.StaleAfter {
			t.Errorf("the node believes that it is %s behind, so its answers have no warning", lag())
		}

		s.ring.Net.Change(Everywhere, "c", func(p *Path) { p.Bandwidth = 0 })
		s.ring.Await("c1 has caught up", func() bool { return lag() < cluster.StaleAfter })
		if count, err := s.listed("c1", growing); count != 5 || err != nil {
			t.Errorf("afterwards: %d images, %v; want 5", count, err)
		}
		s.ring.Net.Isolate("c")
		time.Sleep(time.Minute)
		if count, err := s.selected("c1", query.Selection{SeriesInstanceUIDs: []string{growing + ".1"}}); count != 5 || !verdict.Is(err) {
			t.Errorf("by series alone, on an island: %d images, %v; want 5, in doubt", count, err)
		}
	})
}

// Site c took a study while it was cut off, and now copies it to another site over a thin line.
func TestAStudyOnItsWayFromAnIslandIsNotCalledUnknown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 2, 1<<30)
		s.ring.Net.Split("c1", "c2")
		time.Sleep(time.Minute)
		o := s.noise(2_000_000)
		if !s.put("c1", o).Spooled {
			t.Fatal("the image was not spooled")
		}
		s.ring.Net.Heal()
		s.ring.Net.Change("c", Everywhere, func(p *Path) { p.Delay, p.Bandwidth = 12*time.Millisecond, 150_000 })
		time.Sleep(2 * time.Second)

		err := s.node("a1").Node().Archive().Delete(s.Context(), personPrincipal, curate.Removal{Study: o.study}, "test", true)
		if err != nil && !errors.Is(err, status.ErrUnavailable) {
			t.Errorf("%v; want the deletion, or the advice to try again", err)
		}
	})
}

// Site c hands over what it took as an island, and its answers queue up behind the images.
func TestAStudyIsNotServedInPartWhileItsHolderAnswersLate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 2, 1<<30)
		const mixed, begun, fresh, sealed, unknown = "2.25.81", "2.25.82", "2.25.83", "2.25.84", "2.25.85"
		s.grow("a1", mixed, 2)
		s.grow("c1", begun, 2)
		s.grow("a1", fresh, 2)
		s.grow("c1", sealed, 2)
		time.Sleep(10 * time.Second)
		if err := s.node("a1").Node().Archive().Sealer().SealNow(t.Context(), sealed); err != nil {
			t.Fatal(err)
		}
		s.ring.Net.Split("c1", "c2")
		time.Sleep(time.Minute)
		for i := range 600 {
			s.put("c1", s.noiseIn("2.25.86", fmt.Sprint("2.25.86.1.", i), 8000))
		}
		for _, study := range []string{mixed, begun, unknown} {
			s.grow("c1", study, 1)
		}
		s.ring.Net.Heal()
		s.ring.Net.Change("c", Everywhere, func(p *Path) { p.Bandwidth = 20_000 })
		time.Sleep(10 * time.Second)
		check := func(when string, refused ...string) {
			for _, study := range refused {
				if count, err := s.listed("a1", study); !errors.Is(err, status.ErrUnavailable) {
					t.Errorf("%s, study %s: %d images, %v; want a part or a refusal", when, study, count, err)
				}
			}
			for _, study := range []string{fresh, sealed} {
				mayBeInDoubt := study == sealed && when == "no answers" // it is still open at site c
				if count, err := s.listed("a1", study); count != 2 || err != nil && !(mayBeInDoubt && verdict.Is(err)) {
					t.Errorf("%s, study %s: %d images, %v; want both", when, study, count, err)
				}
			}
		}
		// The delay changes step by step, as that of a queue does. Gossip takes a jump for an outage.
		delayBy := func(step time.Duration) {
			for range 22 {
				for _, site := range []string{"a", "b"} {
					s.ring.Net.Change("c", site, func(p *Path) { p.Delay += step })
				}
				time.Sleep(500 * time.Millisecond)
			}
		}
		delayBy(100 * time.Millisecond)
		check("late answers", mixed, begun, unknown)

		delayBy(-100 * time.Millisecond)
		for _, what := range []query.Selection{{StudyInstanceUIDs: []string{sealed, begun}}, {SeriesInstanceUIDs: []string{begun + ".1"}}} {
			if count, err := s.selected("a1", what); !errors.Is(err, status.ErrUnavailable) {
				t.Errorf("%+v: %d images, %v; want a part or a refusal", what, count, err)
			}
		}
		mute := func(call member.Call, names ...string) {
			for _, name := range names {
				s.node(name).Node().Member().Handle(call, func(ctx context.Context, _ place.NodeID, _ member.Request) ([]byte, error) {
					<-ctx.Done()
					return nil, ctx.Err()
				})
			}
		}
		mute(member.CallSight, "c1", "c2")
		check("no answers", begun, unknown)

		mute(member.CallApplied, "c1")
		mute(member.CallApplied, "b1")
		mute(member.CallSight, "b1")
		if count, err := s.listed("c1", unknown); count != 1 {
			t.Errorf("at the node that has received the study: %d images, %v; want its image", count, err)
		}
	})
}

// The line of site c changes at once, so gossip calls its nodes down and up in turn.
func TestAStudyThatASlowOrCutOffSiteHasAddedToEndsAsAPart(t *testing.T) {
	t.Parallel()
	for _, delay := range []time.Duration{2200 * time.Millisecond, 5200 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			s := priorsRing(t, 2, 1<<30)
			const growing, sealed = "2.25.81", "2.25.82"
			s.grow("c1", growing, 2)
			s.grow("c1", sealed, 2)
			time.Sleep(10 * time.Second)
			if err := s.node("a1").Node().Archive().Sealer().SealNow(t.Context(), sealed); err != nil {
				t.Fatal(err)
			}
			if count, err := s.selected("a1", query.Selection{StudyInstanceUIDs: []string{growing, sealed}}); count != 4 || err != nil {
				t.Errorf("a whole ring gives %d images, %v", count, err)
			}
			s.ring.Net.Split("c1", "c2")
			time.Sleep(time.Minute)
			for i := range 200 {
				s.put("c1", s.noiseIn("2.25.86", fmt.Sprint("2.25.86.1.", i), 8000))
			}
			s.grow("c1", growing, 1)
			s.grow("c1", sealed, 1)
			check := func(when string) {
				s.wantNoSilentPart(t, when, "a1", growing, 3)
				s.wantNoSilentPart(t, when, "a1", sealed, 3)
			}
			check("cut off")
			s.ring.Net.Heal()
			s.ring.Net.Change("c", Everywhere, func(p *Path) { p.Bandwidth = 20_000 })
			time.Sleep(10 * time.Second)
			for _, site := range []string{"a", "b"} {
				s.ring.Net.Change("c", site, func(p *Path) { p.Delay = delay })
			}
			for range 10 {
				check(fmt.Sprint("a delay of ", delay))
				time.Sleep(3 * time.Second)
			}
		})
	}
}

// The node that has received a study dies. The others have the second copies.
func TestANewStudyIsServedRightAfterItsReceiverDied(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 2, 1<<30)
		s.grow("c1", "2.25.81", 2)
		s.node("c1").Kill()
		began := time.Now()
		if count, err := s.listed("a1", "2.25.81"); count != 2 || err != nil || time.Since(began) > 5*time.Second {
			t.Errorf("%d images after %s of virtual time, %v; want both", count, time.Since(began), err)
		}
	})
}

// An island needs minutes to hand its images over. A scanner asks for their commitment meanwhile,
// at the island or at another site, and also names images that it never sent.
func TestCommitmentWaitsForTheImagesOfAnIsland(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 2, 1<<30)
		s.ring.Net.Isolate("c")
		time.Sleep(time.Minute)
		var never []dimse.Reference
		for i := range 250 {
			never = append(never, dimse.Reference{SOPClass: objectClass, SOPInstance: fmt.Sprint("2.25.8.", i)})
		}
		var last []dimse.Reference
		for i := range 1280 {
			o := s.noiseIn("2.25.81", fmt.Sprint("2.25.81.1.", i), 8000)
			s.put("c1", o)
			last = []dimse.Reference{{SOPClass: objectClass, SOPInstance: o.uid}}
		}
		ask := func(at, transaction string, list []dimse.Reference) <-chan *dimse.CommitmentResult {
			report := make(chan *dimse.CommitmentResult, 1)
			sure(s.node(at).Node().Archive().Commitment().Accept(t.Context(), commitment.Request{
				Principal: storePrincipal, CallingAE: "CT-" + at, CalledAE: "OSTEON",
				TransactionUID: transaction, Instances: list,
			}))(func(_ context.Context, r *dimse.CommitmentResult) error { report <- r; return nil })
			return report
		}
		want := func(name string, report <-chan *dimse.CommitmentResult, within time.Duration, committed []dimse.Reference) {
			select {
			case r := <-report:
				isOther := func(f dimse.FailedReference) bool { return f.Reason != dimse.ReasonNoSuchInstance }
				if !slices.Equal(r.Committed, committed) || len(r.Failed) != len(never) || slices.ContainsFunc(r.Failed, isOther) {
					t.Errorf("%s: %d images are committed and %d refused; want %d, and the %d unknown ones",
						name, len(r.Committed), len(r.Failed), len(committed), len(never))
				}
			case <-time.After(within):
				t.Errorf("%s: no report within %s", name, within)
			}
		}
		// The ring denies the image during the cut, but cannot reach this scanner.
		early := s.node("b1").Node().Archive().Commitment()
		sure(early.Accept(t.Context(), commitment.Request{
			Principal: storePrincipal, CallingAE: "AWAY", CalledAE: "OSTEON", TransactionUID: "2.25.5", Instances: last,
		}))(nil)
		wantState := func(state string) {
			list := sure(early.List(t.Context()))
			if !slices.ContainsFunc(list, func(r commitment.OpenRequest) bool { return r.AE == "AWAY" && r.State == state }) {
				t.Errorf("the requests are %+v; want AWAY's to be %s", list, state)
			}
		}
		time.Sleep(time.Minute)
		wantState("failing")
		here := ask("c1", "2.25.1", slices.Concat(never, last))
		s.ring.Net.Heal()
		s.ring.Net.Change("c", Everywhere, func(p *Path) { p.Delay, p.Bandwidth = 12*time.Millisecond, 20_000 })
		time.Sleep(15 * time.Second)
		there := ask("a1", "2.25.2", slices.Concat(never, last))
		time.Sleep(time.Minute)
		if _, err := s.node("a1").Node().Catalog().Locate(t.Context(), last[0].SOPInstance); !status.IsNotFound(err) {
			t.Fatalf("the hand-over is too quick for this test: %v", err)
		}
		wantState("sealing")
		s.ring.Net.Change("c", Everywhere, func(p *Path) { p.Bandwidth = 0 })
		want("at the island", here, 5*time.Minute, last)
		want("at another site", there, 5*time.Minute, last)

		// A site that is down does not hold up the answer, which makes the scanner send again.
		s.ring.Net.Isolate("c")
		want("never sent", ask("a1", "2.25.3", never), 2*time.Minute, nil)

		// The questions about so many images take longer than a report may.
		s.ring.Net.Change("a", "b", func(p *Path) { p.Delay = 900 * time.Millisecond })
		for i := range 7000 {
			never = append(never, dimse.Reference{SOPClass: objectClass, SOPInstance: fmt.Sprint("2.25.9.", i)})
		}
		want("many never sent", ask("a1", "2.25.4", never), 10*time.Minute, nil)
	})
}

// Each copy to another site waits for a round trip, so small images must travel side by side.
func TestAnIslandHandsOverSmallImagesFasterThanScannersSendThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 2, 1<<30)
		s.ring.Net.Isolate("c")
		time.Sleep(time.Minute)
		s.grow("c1", "2.25.81", 768)
		s.ring.Net.Heal()
		s.ring.Net.Change("c", Everywhere, func(p *Path) { p.Delay = 200 * time.Millisecond })
		listed := func(count int) time.Time {
			s.ring.Await("the ring lists the images", func() bool {
				study, err := s.node("a1").Node().Catalog().Study(s.Context(), "2.25.81")
				return err == nil && study.Instances >= count
			})
			return time.Now()
		}
		began := listed(256)
		if took := listed(768).Sub(began); took > 8*time.Second {
			t.Errorf("512 images took %s of virtual time", took)
		}
	})
}
