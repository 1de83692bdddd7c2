package backup

import (
	"fmt"
	"testing"
	"time"

	"osteon/raft/catalog"
)

const year = 365 * 24 * time.Hour

func dayOfRestore() time.Time { return time.Date(2035, 1, 1, 0, 0, 0, 0, time.UTC) }

// stepWith writes one step while the clock is wrong by jump.
func (s *site) stepWith(jump time.Duration) {
	s.do(catalog.PutSetting{Key: "step", Value: fmt.Append(nil, s.now)})
	s.jump = jump
	s.tick(every + jump)
	s.now, s.jump = s.now.Add(-jump), 0
}

// beginGeneration makes the next step the first of a generation.
func (s *site) beginGeneration() {
	for _, c := range []*chain{s.local, s.copy} {
		c.damaged, c.listed = c.now.name, time.Time{}
	}
}

func TestMisdatedStepsHideNoOthers(t *testing.T) {
	for _, jump := range []time.Duration{11 * year, 2 * time.Hour, -3 * time.Hour, -10 * year} {
		t.Run(jump.String(), func(t *testing.T) {
			s, past := newSite(t), map[time.Time]string{}
			for i := range 9 {
				if i == 3 || i == 4 {
					s.stepWith(jump)
				} else {
					s.stepWith(0)
					past[s.now.Add(time.Second)] = s.live()
				}
			}
			past[s.now.Add(3*time.Hour)] = s.live()
			s.now = s.now.Add(4 * time.Hour)
			s.stepWith(0)
			for at, want := range past {
				s.want(at, want)
			}
		})
	}
}

func TestAGenerationThatEndsInTheFutureIsNotTheNewest(t *testing.T) {
	s := newSite(t)
	s.stepWith(0)
	s.stepWith(11 * year)
	s.beginGeneration()
	s.stepWith(0)
	s.want(time.Time{}, s.live())
}

func TestAGenerationThatBeganInTheFutureHasItsLaterSteps(t *testing.T) {
	s := newSite(t)
	s.stepWith(0)
	s.beginGeneration()
	s.stepWith(11 * year)
	s.stepWith(0)
	then, want := s.now, s.live()
	s.stepWith(0)
	s.want(then, want)
}

func TestAJumpPrunesNoGeneration(t *testing.T) {
	s := newSite(t)
	s.stepWith(0)
	then, want := s.now, s.live()
	s.beginGeneration()
	s.stepWith(0)
	s.stepWith(11 * year)
	s.want(then, want)
}
