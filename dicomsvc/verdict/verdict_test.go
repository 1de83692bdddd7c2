package verdict

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"
	"time"

	"osteon/dicomsvc/status"
)

func TestAVerdictSurvivesAHeaderAndFitsAnErrorComment(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	flip := func() bool { return random.IntN(2) == 0 }
	for range 500 {
		v := Verdict{
			InDoubt: flip(), Missing: random.IntN(2) * random.IntN(1<<30), Uncopied: flip(), Resent: flip(),
			LeftOut: random.IntN(2), Failed: flip(), Unread: flip(), Behind: time.Duration(random.IntN(2)*random.IntN(86400)) * time.Second,
		}
		h := http.Header{}
		if added := v.Mark(h); len(added) != len(v.Reasons()) || len(v.Mark(h)) > 0 || OfHeader(h) != v {
			t.Fatalf("%+v became %v, and then %+v", v, h, OfHeader(h))
		}
		for _, reason := range v.Reasons() {
			if len(reason.Brief) > 64 {
				t.Fatalf("too long: %q", reason.Brief)
			}
		}
	}
}

func TestADoorGetsNoItemBeforeTheVerdict(t *testing.T) {
	ending := fmt.Errorf("listing: %w", Verdict{Uncopied: true})
	listing := func(yield func(int, error) bool) {
		_ = Hand(Verdict{Missing: 3}, yield) && yield(1, nil) && Hand(Verdict{}, yield) && Hand(Verdict{InDoubt: true}, yield) && yield(0, ending)
	}
	for _, err := range listing {
		if !errors.Is(err, status.ErrUnavailable) {
			t.Errorf("a door that forgets the verdict first gets %v", err)
		}
		break
	}
	var v Verdict
	var got []string
	for item, err := range Into(&v, listing) {
		got = append(got, fmt.Sprint(item, err == ending, v.Missing, v.InDoubt, v.Uncopied))
	}
	if want := "[1 false 3 false false 0 true 3 true false]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
