package catalog

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

var rewindStories = flag.Uint64("rewind.stories", 150, "the number of random stories before a rewind")

// A moveStory moves and deletes the series of three patients at random.
type moveStory struct {
	*ward
	rng   *rand.Rand
	shots []shot
	told  []string
	acts  byte
}

// owners returns the patient under whom each shot is shown, or "" if it is not shown.
func (s *moveStory) owners() (owners []string) {
	for _, shot := range s.shots {
		h, _ := s.c.Holder(ctxb, studyShowing(s.c, shot.item(s)))
		owners = append(owners, h.Patient.ID)
	}
	return owners
}

func (s *moveStory) act() {
	s.acts++
	it, other := s.shots[s.rng.IntN(len(s.shots))], s.shots[s.rng.IntN(len(s.shots))]
	move := Correction{Kind: MoveSeries, Study: studyShowing(s.c, it.item(s)), Series: it.seriesUID(), ToUID: studyShowing(s.c, other.item(s))}
	if move.Study == "gone" || move.ToUID == "gone" {
		return
	}
	if s.rng.IntN(3) == 0 {
		move.Series = ""
	}
	command, kind := Command(nil), s.rng.IntN(7)
	if kind < 3 {
		move.ToUID, move.To.ID, move.PatientAttributes = fmt.Sprint("1.2.3.", s.acts), other.patient, patientSet(s.T, other.patient, other.name)
	}
	switch kind {
	case 0:
		move.Kind, move.Series, move.ToUID = MoveStudy, "", ""
		fallthrough
	case 1, 2, 3:
		command = decision(s.acts, move)
	case 4:
		command = Delete{Removal: Removal{Study: move.Study, Series: move.Series}, Shown: true}
	default:
		command = UndoCorrection{ID: decision(1+byte(s.rng.IntN(int(s.acts))), Correction{}).ID}
	}
	if s.second++; apply(s, s.c, at(s.second), command)[0].Code == CodeOK {
		what := fmt.Sprintf("%T %v from %s %s to %s %s", command, move.Kind, move.Study, move.Series, move.ToUID, move.To.ID)
		if undo, ok := command.(UndoCorrection); ok {
			what = fmt.Sprint("undo ", undo.ID[0])
		}
		s.told = append(s.told, fmt.Sprint(s.acts, ": ", what))
	}
}

// erase deletes what a patient has, and erases the patient with a last study.
func (s *moveStory) erase(last shot) {
	for i, owner := range s.owners() {
		if study := studyShowing(s.c, s.shots[i].item(s)); owner == last.patient && study != "gone" {
			s.do(Delete{Removal: Removal{Study: study}, Shown: true})
		}
	}
	r := toErase(200, last)
	r.Patient.ID = last.patient
	s.do(PutRequest{r})
	s.carryOut(r)
	s.do(ForgetPerson{Request: r.ID, IDs: []PatientKey{r.Patient}})
}

// A rewind may refuse. Otherwise it loses no image, keeps the patient erased, and asks about each
// image whose patient is that of neither catalog.
func TestARewindAfterRandomMovesAndAnErasure(t *testing.T) {
	refused := uint64(0)
	for seed := range *rewindStories {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			s := &moveStory{ward: newWard(t, "6"), rng: rand.New(rand.NewPCG(seed, 42))}
			s.shots = []shot{ct(1, 1, 1), ct(1, 2, 1), ct(2, 1, 1), ct(2, 2, 1), ct(3, 1, 1)}
			hers := ct(9, 1, 1) // of the patient of study 2
			s.do(items(t, append(slices.Clone(s.shots), hers)...))
			for range s.rng.IntN(4) {
				s.act()
			}
			earlier, then := loaded(t, s.c), s.owners()
			s.told = append(s.told, "the backup")
			final, homes := slices.Clone(then), make([]string, len(then)) // the last patient and study of each shot
			for acts := 1 + s.rng.IntN(5); ; acts-- {
				for i, shot := range s.shots {
					if study := studyShowing(s.c, shot.item(t)); study != "gone" {
						homes[i] = study
					}
					if h, err := s.c.Holder(ctxb, homes[i]); err == nil {
						final[i] = h.Patient.ID
					}
				}
				if acts == 0 {
					break
				}
				s.act()
			}
			s.erase(hers)
			newest := s.owners()
			if _, err := s.tryRewind(earlier, hers.patient); err != nil {
				if refused++; !strings.Contains(err.Error(), "choose a time after") {
					t.Error(err)
				}
				return
			}
			for i, owner := range s.owners() {
				claim, _ := s.c.Claim(ctxb, studyShowing(s.c, s.shots[i].item(s)))
				isAsked, fault := claim.Doubt.Rewound(), ""
				switch {
				case owner == "" && (newest[i] != "" || then[i] != "" && !slices.Contains([]string{then[i], final[i], s.shots[i].patient}, hers.patient)):
					fault = "is lost"
				case owner == hers.patient:
					fault = "is shown under the erased patient"
				case owner != "" && !isAsked && (final[i] == hers.patient || owner != then[i] && owner != final[i]):
					fault = "has no question"
				default:
					continue
				}
				t.Errorf("series %s %s: it was of %q, %q and %q, and is of %q after\n%s",
					s.shots[i].seriesUID(), fault, then[i], final[i], newest[i], owner, strings.Join(s.told, "\n"))
			}
		})
	}
	if t.Logf("%d stories were refused", refused); refused > *rewindStories/2 {
		t.Error("too many stories were refused")
	}
}

func TestARewindRefusesOnlyWhereAMoveMeetsTheErasure(t *testing.T) {
	part, sibling, hers, her, last := ct(1, 1, 1), ct(1, 2, 1), ct(2, 1, 1), ct(2, 2, 1), ct(9, 1, 1)
	move := func(n byte, s, to shot) Command {
		return decision(n, Correction{Kind: MoveSeries, Study: s.studyUID(), Series: s.seriesUID(), ToUID: to.studyUID()})
	}
	undo := func(n byte) Command { return UndoCorrection{ID: [16]byte{n}} }
	remove := Delete{Removal: Removal{Study: hers.studyUID()}, Shown: true}
	merge := decision(3, Correction{Kind: MergePatient, Patient: PatientKey{ID: hers.patient}, To: PatientKey{ID: ct(3, 1, 1).patient}})
	for name, test := range map[string]struct {
		before, after []Command
		marked        []string // the patients whom the erasure has left without a study
		isRefused     bool
	}{
		"an unmerge":       {[]Command{merge, move(1, part, hers)}, []Command{undo(3), undo(1), remove}, []string{hers.patient}, true},
		"her study stays":  {nil, []Command{move(1, her, part), remove}, nil, true},
		"time stands":      {[]Command{move(1, her, part)}, []Command{remove}, nil, true},
		"time stands, too": {[]Command{move(1, her, part)}, []Command{remove}, []string{hers.patient}, true},
		"an earlier move":  {[]Command{move(1, her, part)}, []Command{remove}, nil, true},
		"a sibling's move": {[]Command{move(1, part, hers)}, []Command{remove, move(2, sibling, ct(3, 1, 1))}, []string{hers.patient}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWard(t, "6")
			w.do(append([]Command{items(t, part, sibling, hers, her, last, ct(3, 1, 1))}, test.before...)...)
			if strings.HasPrefix(name, "time stands") { // a clock has run ahead
				apply(t, w.c, at(1e6), PutSetting{Key: "x", Value: []byte{1}})
			}
			earlier := loaded(t, w.c)
			w.do(test.after...)
			r := toErase(1, last)
			r.Patient.ID = hers.patient
			w.do(PutRequest{r})
			w.carryOut(r)
			err := RewindTo(earlier, w.c, at(w.second+1), func(back *Rewind) error {
				if test.marked == nil {
					back.RequestsAbout = func(p PatientKey) [][16]byte { return map[PatientKey][][16]byte{r.Patient: {r.ID}}[p] }
				}
				_, err := back.Keep(ctxb, func(p PatientKey) (time.Time, bool) {
					if slices.Contains(test.marked, p.ID) {
						return slices.MaxFunc([]time.Time{back.Then, at(w.second)}, time.Time.Compare), true
					}
					return time.Time{}, false
				})
				return err
			})
			if (err != nil) != test.isRefused || err != nil && !strings.Contains(err.Error(), "choose a time after") {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestARewindGivesNoDeletedImageBackAfterAnIncompleteErasure(t *testing.T) {
	part, sibling, hers, third, stranger := ct(1, 1, 1), ct(1, 2, 1), ct(2, 1, 1), ct(3, 1, 1), ct(4, 1, 1)
	merge := func(n byte, from, to shot) Command {
		return decision(n, Correction{Kind: MergePatient, Patient: PatientKey{ID: from.patient}, To: PatientKey{ID: to.patient}})
	}
	move := func(n byte, to shot) Command {
		return decision(n, Correction{Kind: MoveStudy, Study: part.studyUID(), To: PatientKey{ID: to.patient}, PatientAttributes: patientSet(t, to.patient, to.name)})
	}
	undo := func(n byte) Command { return UndoCorrection{ID: [16]byte{n}} }
	away := decision(1, Correction{Kind: MoveSeries, Study: sibling.studyUID(), Series: sibling.seriesUID(), ToUID: stranger.studyUID()})
	reject := Reject{Removal: Removal{Study: part.studyUID()}, Reason: RejectedForSafety}
	hersToo := ct(9, 1, 1) // the erasure leaves this study
	toHer := decision(1, Correction{Kind: MoveSeries, Study: part.studyUID(), Series: part.seriesUID(), ToUID: hersToo.studyUID()})
	type acts = []Command
	for name, test := range map[string]struct {
		before, after, later acts // later ones follow the erasure
		isRefused            bool
	}{
		"a chain of merges":                       {acts{away}, acts{merge(2, part, hers)}, acts{merge(3, hers, third)}, true},
		"an undone merge":                         {acts{away}, acts{merge(2, part, hers)}, acts{undo(2)}, true},
		"an undone chain":                         {acts{away}, acts{merge(2, part, third), merge(3, third, hers)}, acts{undo(3), undo(2)}, true},
		"a shortened chain":                       {acts{away, merge(2, part, hers), merge(3, hers, third)}, acts{undo(3)}, nil, true},
		"a moved study":                           {acts{away}, acts{move(2, hers)}, nil, true},
		"an undone move":                          {acts{away}, acts{move(2, hers)}, acts{undo(2)}, true},
		"stacked moves":                           {acts{away, move(2, hers), move(3, third)}, acts{undo(3)}, nil, true},
		"rejected images":                         {acts{away, merge(2, part, hers), reject}, nil, nil, true},
		"a whole study":                           {acts{merge(2, part, hers)}, nil, nil, true},
		"one series":                              {acts{merge(2, part, hers)}, nil, nil, true},
		"one series, new images":                  {acts{merge(2, part, hers)}, acts{items(t, ct(1, 3, 1), ct(1, 3, 2))}, nil, true},
		"one series, moved in":                    {acts{toHer}, nil, nil, true},
		"one series, moved in and rejected":       {acts{toHer, Reject{Removal: Removal{Study: hersToo.studyUID()}, Reason: RejectedForSafety}}, nil, nil, true},
		"misfiled under her long ago":             {acts{move(2, hers), move(3, third)}, nil, nil, false},
		"one series, her study moved, all erased": {acts{merge(2, part, hers)}, acts{move(3, third)}, nil, true},
		"a move since":                            {acts{merge(2, part, hers)}, acts{away}, nil, true},
		"another person's study":                  {nil, nil, nil, false},
		"another person's merge":                  {acts{away}, acts{merge(2, third, hers)}, nil, false},
		"a merge undone before":                   {acts{away, merge(2, part, hers), undo(2)}, nil, nil, false},
		"she was wrongly merged":                  {acts{away, merge(2, hers, part)}, acts{undo(2)}, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWard(t, "6")
			w.do(append(acts{items(t, part, sibling, hers, hersToo, third, stranger)}, test.before...)...)
			earlier := loaded(t, w.c)
			gone := Removal{Study: part.studyUID()}
			if strings.HasPrefix(name, "one series") {
				gone.Series = part.seriesUID()
			}
			if strings.Contains(name, "moved in") {
				gone.Study = hersToo.studyUID()
			}
			w.do(append(test.after, Delete{Removal: gone, Shown: true})...)
			w.second += 3600
			r, soonest := toErase(1, hers), at(w.second)
			r.Patient.ID = hers.patient
			w.do(PutRequest{r})
			w.carryOut(r)
			for _, command := range test.later {
				w.do(command)
			}
			err := RewindTo(earlier, w.c, at(w.second+1), func(back *Rewind) error {
				back.RequestsAbout = func(p PatientKey) [][16]byte { return map[PatientKey][][16]byte{r.Patient: {r.ID}}[p] }
				_, err := back.Keep(ctxb, func(p PatientKey) (time.Time, bool) {
					if strings.HasSuffix(name, "all erased") && (p.ID == hers.patient || p.ID == part.patient) {
						return at(w.second), true
					}
					return time.Time{}, false
				})
				return err
			})
			_, advice, _ := strings.Cut(fmt.Sprint(err), "choose a time after ")
			named, _ := time.Parse(time.RFC3339, strings.Split(advice, ",")[0])
			if (err != nil) != test.isRefused || err != nil && named.Before(soonest) {
				t.Errorf("got %v; the erasure came after %s", err, soonest)
			}
		})
	}
}
