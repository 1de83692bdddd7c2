package adt

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
)

var updateGolden = flag.Bool("update", false, "rewrite the golden files")

func TestUpdateCorrectsWhatDiffers(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	study, other := s.image("1", "Doe^Jane^^^=山田^花子", "19700101"), s.image("1@CLINIC", "Roe^Ann", "19800101")
	s.send("A08", "PID|||1||Doe^Jane||19700101|F")
	s.wantCorrections(0)
	effect := s.send("A08", "PID|||1||Müller^Jane")
	s.want(study, "1|Müller^Jane|19700101|F")
	s.want(other, "1@CLINIC|Roe^Ann|19800101|F")
	if !slices.Equal(effect.Corrections, []uint64{1}) || !slices.Equal(effect.Studies, []string{study}) {
		t.Errorf("effect: %+v", effect)
	}
	if why := s.corrections()[0].Why; !strings.HasPrefix(why, "HL7 ADT^A08 M") || !strings.HasSuffix(why, " from HIS") {
		t.Errorf("reason: %q", why)
	}
	s.send("A08", "PID|||1||Müller^Jane||1971")
	s.want(s.image("1", "Doe^Jane", "19700101"), "1|Müller^Jane|19700101|F")
	s.wantCorrections(1)
	for n := range 100 {
		s.send("A08", fmt.Sprint("PID|||1||Name", n, "^Jane"))
	}
	s.send("A08", `PID|||1||||""|""`)
	s.want(study, "1|Name99^Jane||")
}

func TestRunCorrectsLaterImages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		ctx, stop := context.WithCancel(s.ctx)
		done := make(chan struct{})
		go func() { s.Run(ctx); close(done) }()
		s.send("A01", "PID|||1||Dow^Jane||19700101|F")
		s.add("1", "Dow^Jane", "19700101")
		time.Sleep(2 * watchPause)
		s.wantCorrections(0)
		study := s.add("1", "DOW^J", "")
		time.Sleep(2 * watchPause)
		s.want(study, "1|Dow^Jane|19700101|F")
		stop()
		<-done

		s.send("A01", "PID|||2||Roe^Ann")
		missed := s.add("2", "ROE^ANN", "")
		s.must(s.watch(s.ctx, &watcher{})) // another node takes over
		s.want(missed, "2|Roe^Ann||F")

		s.send("A01", "PID|||3||Poe^Eve")
		lost := s.add("3", "POE^EVE", "")
		s.must(s.enforceAll(s.ctx))
		s.want(lost, "3|Poe^Eve||F")
		s.wantCorrections(3)
	})
}

func TestPeopleOverruleUpdates(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	study := s.image("1", "Doe^Jane", "19700101")
	wrong := s.message("A08", "PID|||1||Wrong^Name||19700101")
	s.apply(wrong)
	s.undo(1)
	s.apply(wrong)
	s.send("A08", "PID|||1||Wrong^Name||19700101")
	s.want(s.image("1", "Doe^Jane", "19700101"), "1|Doe^Jane|19700101|F")

	s.do(catalog.Correct{Correction: catalog.Correction{
		ID: [16]byte{1}, Kind: catalog.CorrectPatient, Patient: key("1"),
		PatientAttributes: s.encode(map[dicom.Tag]string{dicom.PatientBirthDate: "19700202"}),
	}})
	s.send("A08", "PID|||1||Wrong^Name||19700101")
	s.want(study, "1|Doe^Jane|19700202|F")
	now, err := Current(s.ctx, s.catalog.Reader, key("1"))
	if err != nil || len(now.Values) != 1 || now.Values[dicom.PatientBirthDate] != "19700202" {
		t.Errorf("current values: %v, %v", now.Values, err)
	}
	s.send("A08", "PID|||1||Doe^Janet||19700203")
	s.want(study, "1|Doe^Janet|19700203|F")
}

// A node may compare a study that it read before another node's correction was applied.
func TestStaleStudyIsNotCorrectedTwice(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.image("1", "Doe^Jane", "")
	stale, err := s.catalog.PatientStudies(s.ctx, key("1"))
	s.must(err)
	s.send("A08", "PID|||1||Roe^Jane")
	r, err := table.Load(s.ctx, s.catalog.Reader, keyOf(key("1")))
	s.must(err)
	s.must(s.enforceLate(s.ctx, r, stale))
	s.wantCorrections(1)
}

// Whatever the order of messages, repeats and images, the newest value of each attribute wins.
func TestNewestUpdateWinsInAnyOrder(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for seed := range uint64(30) {
		rng, id := rand.New(rand.NewPCG(seed, 25)), fmt.Sprint("P", seed)
		newest, own := map[string]string{}, map[string][2]string{}
		var steps []func()
		for _, image := range [][2]string{{"Meier^Eva", "19500304"}, {"Meyer^Eva", "19500403"}} {
			steps = append(steps, func() { own[s.image(id, image[0], image[1])] = image })
		}
		for range 5 {
			n, b := []string{"", "Meier^Eva", "Meyer^Eva", "Mejer^Eva"}[rng.IntN(4)], []string{"", `""`, "19500304", "19500403"}[rng.IntN(4)]
			if n != "" {
				newest["name"] = n
			}
			if b != "" {
				newest["born"] = b
			}
			r := s.message("A08", "PID|||"+id+"||"+n+"||"+b)
			steps = append(steps, func() { s.apply(r) }, func() { s.apply(r) })
		}
		rng.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
		for _, step := range steps {
			step()
		}
		for study, image := range own {
			s.want(study, id+"|"+cmp.Or(newest["name"], image[0])+"|"+strings.Trim(cmp.Or(newest["born"], image[1]), `"`)+"|F")
		}
	}
}

func TestHL7Behaviour16PatientIsChosenByAuthority(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	ours, clinic, stranger := s.image("1", "Dow^Ann", "19700101"), s.image("7@CLINIC", "Dow^Ann", "19700101"), s.image("9@ELSE", "Poe^Ann", "19900203")
	s.send("A08", "PID|||9^^^ELSE~7^^^CLINIC~1^^^HOSP||Roe^Ann||19700101")
	s.want(ours, "1|Roe^Ann|19700101|F")
	s.want(clinic, "7@CLINIC|Dow^Ann|19700101|F")
	s.want(stranger, "9@ELSE|Poe^Ann|19900203|F")
	s.wantLinked("1", "7@CLINIC")

	s.send("A08", "PID|||unknown~1||Known^Ann") // IDs without an authority have the sender's
	s.want(ours, "1|Known^Ann|19700101|F")
	s.wantDoubts()

	second := s.image("2", "Other", "19800101")
	if effect := s.send("A08", "PID|||1^^^HOSP~2^^^HOSP||Guess"); !effect.Doubt {
		t.Errorf("two of our patients: %+v", effect)
	}
	s.want(ours, "1|Known^Ann|19700101|F")
	s.want(second, "2|Other|19800101|F")
	s.image("8@CLINIC", "Somebody", "19990909")
	s.send("A08", "PID|||2~8^^^CLINIC||Other||19800101")
	s.wantLinked("2")
	s.wantDoubts(identity.TwoPatients, identity.TwoPatients)

	r := s.message("A08", "PID|||1^^^HOSP&1.2.3&ISO^MR")
	p, err := ReadPatient(r, r.Message.All("PID")[0])
	s.must(err)
	set := &dicom.Dataset{}
	p.Describe(set, p.IDs[0])
	q := set.Get(dicom.IssuerOfPatientIDQualifiersSequence)
	if q == nil || set.String(dicom.IssuerOfPatientID) != "HOSP" ||
		q.Items[0].String(dicom.UniversalEntityID) != "1.2.3" || q.Items[0].String(dicom.UniversalEntityIDType) != "ISO" {
		t.Errorf("issuer and qualifiers: %+v", set)
	}

	s.sender = inbox.Sender{Name: "any", Issuers: []string{inbox.AnyIssuer}}
	s.send("A08", "PID|||5^^^NEW~9^^^ELSE||Found^Ann")
	s.want(stranger, "9@ELSE|Found^Ann|19900203|F")
}

func TestHL7Behaviour20NotAllAreMerges(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	study := s.image("1", "Dow^Ann", "19700101")
	for _, event := range []string{"A01", "A04", "A05", "A08", "A28", "A31"} {
		s.send(event, "PID|||1||"+event+"^Ann")
		s.want(study, "1|"+event+"^Ann|19700101|F")
	}
	s.send("A02", "PID|||1||Transfer^Ann")
	s.send("A43", "PID|||5", "MRG|1")
	s.want(study, "1|A31^Ann|19700101|F")
	for i, event := range []string{"A47", "A18", "A34"} {
		s.send(event, fmt.Sprint("PID|||", i+2), fmt.Sprint("MRG|", i+1))
		s.want(study, fmt.Sprint(i+2, "|A31^Ann|19700101|F"))
	}

	clinic := s.image("7@CLINIC", "Dow^Ann", "19700101")
	s.send("A24", "PID|1||4||Linked^Ann", "PID|2||7^^^CLINIC||Linked^Ann")
	s.wantLinked("4", "7@CLINIC")
	s.want(clinic, "7@CLINIC|Dow^Ann|19700101|F")
	s.send("A37", "PID|1||4", "PID|2||7^^^CLINIC")
	s.wantLinked("4")

	late := s.message("A08", "PID|||4||Late^Ann")
	s.send("A08", "PID|||4||Kept^Ann")
	s.send("A29", "PID|||1") // the old record, which is not the survivor
	if now, err := Current(s.ctx, s.catalog.Reader, key("4")); err != nil || len(now.Values) != 1 {
		t.Errorf("after an A29 for a merged ID: %v, %v", now.Values, err)
	}
	s.send("A29", "PID|||4")
	s.apply(late)
	s.want(study, "4|Kept^Ann|19700101|F")
	if now, err := Current(s.ctx, s.catalog.Reader, key("4")); err != nil || len(now.Values) != 0 {
		t.Errorf("after an A29: %v, %v", now.Values, err)
	}
	s.wantDoubts(identity.OtherPatient) // about the A43
}

func TestBadMessagesChangeNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for _, c := range []struct{ event, segments, where string }{
		{"A08", "EVN|A08", "PID"},
		{"A08", "PID|||||Doe", "PID-3"},
		{"A08", "PID|||1^^^ELSE", "PID-3"},
		{"A08", "PID|||" + strings.Repeat("1", 65), "PID-3"},
		{"A08", "PID|||1||" + strings.Repeat("x", 200), "PID-5"},
		{"A08", "PID|||1||Doe||19700231", "PID-7"},
		{"A08", "PID|||1||Doe||29700101", "PID-7"},
		{"A40", "PID|||1", "MRG"},
		{"A40", "PID|||1\rMRG|", "MRG-1"},
		{"A40", "PID|||1\rMRG|2\rPID|||3\rMRG|4^^^ELSE", "MRG-1"},
		{"A24", "PID|||1", "PID"},
	} {
		r := s.message(c.event, c.segments)
		_, applied := s.Apply(s.ctx, r)
		for _, err := range []error{s.Check(r), applied} {
			var fault *hl7.Fault
			if !errors.As(err, &fault) || fault.Reject || fault.Where != c.where {
				t.Errorf("%s %q: %v, want AE at %s", c.event, c.segments, err, c.where)
			}
		}
	}
	if n := s.catalog.Applied(); n != 0 {
		t.Errorf("%d entries were applied", n)
	}
}

func TestGoldenRecord(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	const path = "testdata/identity-1.golden"
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	name := value{Text: "Müller^Anna", Stated: at.Add(time.Hour), Since: at, Message: "0a", Source: "HL7 ADT^A08 1 from HIS", Correction: []byte{1}}
	_, err := s.change(s.ctx, keyOf(key("1")), func(r *record) bool {
		r.Issuer, r.ID, r.Deleted, r.Values["PatientName"] = "HOSP", "1", at.Add(-time.Hour), name
		return true
	})
	s.must(err)
	s.must(s.savePosition(s.ctx, 7))
	var got string
	for stored, err := range s.catalog.WorkBetween(s.ctx, catalog.WorkIdentity, "", "") {
		s.must(err)
		got += fmt.Sprintf("%s %s\n", stored.Key, stored.Body)
	}
	if *updateGolden {
		s.must(os.WriteFile(path, []byte(got), 0o644))
	}
	if want, err := os.ReadFile(path); err != nil || got != string(want) {
		t.Errorf("got\n%swant\n%s%v", got, want, err)
	}
	if _, err := decode(catalog.WorkRecord{Body: []byte(`{"version":2}`)}); err == nil {
		t.Error("a record of a newer version was read")
	}
}

func TestUnknownSexCodeDeletesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	study := s.image("1", "Doe^Jane", "19700101")
	effect := s.send("A08", "PID|||1||Roe^Jane||19700101|W")
	s.want(study, "1|Roe^Jane|19700101|F")
	if !strings.Contains(effect.Summary, "PID-8") {
		t.Errorf("the effect does not mention the code: %s", effect.Summary)
	}
	s.send("A08", "PID|||1|||||u")
	s.want(study, "1|Roe^Jane|19700101|")
}
