package dicomsvc_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// dated builds an instance of a study of its own.
func dated(t testing.TB, study int, patient, born, date, modality string) []byte {
	t.Helper()
	d := new(dicom.Dataset)
	uid := fmt.Sprint("1.2.", study)
	for tag, value := range map[dicom.Tag]string{
		dicom.SOPClassUID: ctClass, dicom.SOPInstanceUID: uid + ".1.1", dicom.SeriesInstanceUID: uid + ".1", dicom.StudyInstanceUID: uid,
		dicom.PatientID: patient, dicom.PatientBirthDate: born, dicom.StudyDate: date, dicom.Modality: modality,
	} {
		d.SetStrings(tag, value)
	}
	b, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// jumpRing sets the clock and ring time ahead.
func (m *member) jumpRing(clock *jumping, d time.Duration) {
	m.t.Helper()
	clock.jump(d)
	entry, err := catalog.Encode(catalog.Batch{Time: clock.now(), Commands: []catalog.Command{catalog.PutSetting{Key: "test", Value: []byte("later")}}})
	if err != nil {
		m.t.Fatal(err)
	}
	if _, _, err := (proposer{m}).Propose(context.Background(), entry); err != nil {
		m.t.Fatal(err)
	}
}

const elevenYears = 11 * 366 * 24 * time.Hour

// What expired is hidden first and deleted a month later; holds, patients who still come or are young, and what no rule fits stay.
func TestRetention(t *testing.T) {
	t.Parallel()
	clock := &jumping{}
	rules := []curate.RetentionRule{
		{Name: "all", Modality: "CT", Years: 10, LastVisit: true, UntilAge: 28}, {Name: "breasts", Modality: "MG", Years: 10},
		{Name: "mammograms", Modality: "mg", Years: 30}, // as somebody typed it
	}
	c := newCluster(t, []string{"a", "b"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		cfg.Now, cfg.Retention = clock.now, func() []curate.RetentionRule { return rules }
	})
	a, ctx := c.nodes[0], context.Background()
	year := func(ago int) string { return time.Now().AddDate(-ago, 0, -1).Format("20060102") }
	for i, s := range [][4]string{
		{"P1", year(60), year(12), "CT"}, // expired
		{"P2", year(60), year(12), "CT"}, // expired and held
		{"P3", year(60), year(12), "CT"}, // the patient came again
		{"P3", year(60), year(-5), "CT"},
		{"P4", year(10), year(12), "CT"}, // was a child
		{"P5", "", year(12), "CT"},       // nobody knows how old
		{"P6", year(60), year(12), "MG"},
		{"P7", year(60), year(12), "MR"}, // no rule
		{"P8", year(60), "", "CT"},       // no date
	} {
		a.mustPut(dated(t, i+1, s[0], s[1], s[2], s[3]))
	}
	c.settled()
	hold, err := a.archive.Hold(ctx, administrator, "1.2.2", "lawsuit")
	if err != nil {
		t.Fatal(err)
	}
	due := func() (list []string) {
		for e, err := range a.archive.Expired(ctx, clock.now()) {
			if err != nil {
				t.Fatal(err)
			}
			list = append(list, fmt.Sprint(e.Study, " ", e.Rule, " ", e.Held))
		}
		slices.Sort(list)
		return list
	}
	if got := due(); len(got) != 0 {
		t.Errorf("due on the day of their arrival, whatever the scanner's clock said: %q", got)
	}
	a.jumpRing(clock, elevenYears)
	if got, want := due(), []string{"1.2.1 all false", "1.2.2 all true"}; !slices.Equal(got, want) {
		t.Errorf("due are %q, want %q", got, want)
	}
	expire := func(when string, hidden, deleted int) {
		t.Helper()
		if h, d, err := a.archive.Expire(ctx); h != hidden || d != deleted || err != nil {
			t.Errorf("%s: %d hidden, %d deleted, %v; want %d and %d", when, h, d, err, hidden, deleted)
		}
	}
	expire("at first", 1, 0)
	if n := c.nodes[1].shown(anyone, "1.2.1") + 10*c.nodes[1].shown(anyone, "1.2.2"); n != 10 {
		t.Errorf("the other node shows %d, want the held study alone", n)
	}
	expire("at once again", 0, 0)
	if err := a.archive.Release(ctx, administrator, "1.2.2", hold); err != nil {
		t.Fatal(err)
	}
	expire("released", 1, 0)
	if hold, err = a.archive.Hold(ctx, administrator, "1.2.2", "another lawsuit"); err != nil {
		t.Fatal(err)
	}
	a.jumpRing(clock, 31*24*time.Hour)
	expire("a month later", 0, 1)
	if err := a.archive.Restore(ctx, administrator, curate.Removal{Study: "1.2.2"}); err != nil || a.shown(anyone, "1.2.2") != 1 {
		t.Errorf("what was held in time is gone: %v", err)
	}
	if err := a.archive.Release(ctx, administrator, "1.2.2", hold); err != nil {
		t.Fatal(err)
	}
	expire("after it was restored", 0, 0)
	if a.shown(anyone, "1.2.2") != 1 {
		t.Error("a restored study is hidden again")
	}
	if _, err := a.archive.Backlog().Study(ctx, backlog.AboutStudy("1.2.1")); !errors.Is(err, status.ErrNotFound) {
		t.Errorf("what was deleted: %v, want ErrNotFound", err)
	}
}

// Before hidden studies are deleted they are judged again; what was sent again stays, and nothing happens while the time is in doubt.
func TestRetentionJudgesAgain(t *testing.T) {
	t.Parallel()
	clock, doubt := &jumping{}, errors.New("the clocks differ")
	var asked error
	c := newCluster(t, []string{"a"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		cfg.Now, cfg.RingTime = clock.now, func(context.Context) (time.Time, error) { return clock.now(), asked }
		cfg.Retention = func() []curate.RetentionRule {
			return []curate.RetentionRule{{Name: "all", Modality: "CT", Years: 10, LastVisit: true}}
		}
	})
	a, ctx := c.nodes[0], context.Background()
	old := time.Now().AddDate(-12, 0, 0).Format("20060102")
	const over, again, back, byHand = "1.2.1", "1.2.2", "1.2.3", "1.2.4"
	a.mustPut(dated(t, 1, "P1", "", old, "CT"))
	a.mustPut(dated(t, 2, "P2", "", old, "CT"))
	a.mustPut(dated(t, 3, "P3", "", old, "CT"))
	a.mustPut(dated(t, 4, "P4", "", old, "MR"))
	c.settled()
	a.jumpRing(clock, elevenYears)
	expire := func(when string, hidden, deleted int, want error) {
		t.Helper()
		if h, d, err := a.archive.Expire(ctx); h != hidden || d != deleted || !errors.Is(err, want) {
			t.Errorf("%s: %d hidden, %d deleted, %v; want %d, %d, %v", when, h, d, err, hidden, deleted, want)
		}
	}
	asked = doubt
	expire("in doubt", 0, 0, doubt)
	asked = nil
	if err := a.archive.Reject(ctx, administrator, curate.Removal{Study: byHand}, "113039"); err != nil {
		t.Fatal(err)
	}
	expire("at first", 3, 0, nil)
	a.jumpRing(clock, time.Hour)
	a.mustPut(dated(t, 2, "P2", "", old, "CT"))
	a.mustPut(dated(t, 5, "P3", "", old, "CT")) // the patient came back, to a scanner whose clock is wrong
	c.settled()
	eventually(t, "what was sent again is shown", func() bool { return a.shown(anyone, again) == 1 })
	expire("sent again", 0, 0, nil)
	a.jumpRing(clock, 31*24*time.Hour)
	expire("a month later", 0, 1, nil)
	for study, want := range map[string]int{over: 0, again: 1, back: 1, byHand: 0} {
		if n := a.shown(anyone, study); n != want {
			t.Errorf("%s: %d instances are shown, want %d", study, n, want)
		}
	}
	if _, err := a.archive.Backlog().Study(ctx, backlog.AboutStudy(byHand)); err != nil {
		t.Errorf("what a person hid and no rule covers: %v", err)
	}
	expire("once more", 0, 0, nil)
}

// A study that has nothing but series of another one is hidden, restored and deleted by the rules like any other.
func TestRetentionOfMovedSeries(t *testing.T) {
	t.Parallel()
	clock, rule := &jumping{}, curate.RetentionRule{Name: "all", Modality: "CT", Years: 10}
	c := newCluster(t, []string{"a"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		cfg.Now, cfg.Retention = clock.now, func() []curate.RetentionRule { return []curate.RetentionRule{rule} }
	})
	a, ctx := c.nodes[0], context.Background()
	if _, _, err := a.cat.Do(ctx, administrator, catalog.PutSetting{Key: catalog.SettingEdition, Value: []byte("3")}); err != nil {
		t.Fatal(err)
	}
	a.mustPut(dated(t, 1, "P1", "", time.Now().AddDate(-12, 0, 0).Format("20060102"), "CT"))
	c.settled()
	const study = "1.2.9"
	move := catalog.Correction{Kind: catalog.MoveSeries, Study: "1.2.1", Series: "1.2.1.1", ToUID: study, Why: "test"}
	if _, err := a.archive.Correct(ctx, administrator, curate.Decision{New: true, Correction: move}); err != nil {
		t.Fatal(err)
	}
	a.jumpRing(clock, elevenYears)
	for _, step := range []struct {
		when                          string
		years, hidden, deleted, shown int
	}{{"at first", 10, 1, 0, 0}, {"by a longer rule", 30, 0, 0, 1}, {"by the old one", 10, 1, 0, 0}, {"a month later", 10, 0, 1, 0}} {
		rule.Years = step.years
		if h, d, err := a.archive.Expire(ctx); h != step.hidden || d != step.deleted || err != nil || a.shown(anyone, study) != step.shown {
			t.Errorf("%s: %d hidden, %d deleted, %v, %d shown; want %+v", step.when, h, d, err, a.shown(anyone, study), step)
		}
		a.jumpRing(clock, 31*24*time.Hour)
	}
}

func TestRetentionReportsAStudyThatAMovedImageKeeps(t *testing.T) {
	t.Parallel()
	clock := &jumping{}
	c := newCluster(t, []string{"a"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		cfg.Now = clock.now
		cfg.Retention = func() []curate.RetentionRule { return []curate.RetentionRule{{Name: "all", Modality: "CT", Years: 10}} }
	})
	a, ctx := c.nodes[0], context.Background()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, _, err := a.cat.Do(ctx, administrator, catalog.PutSetting{Key: catalog.SettingEdition, Value: []byte("6")})
	must(nil, err)
	const source, target, later, image = "1.2.1", "1.2.2", "1.2.3", "1.2.1.2.1"
	a.mustPut(instanceAt(t, source, "P1", "Here", "MR")) // no rule covers it
	a.mustPut(instanceAt(t, target, "P2", "Here", "CT"))
	a.mustPut(instanceAt(t, later, "P3", "Here", "CT"))
	for range 2 { // the pixels differ
		a.mustPut(object(t, source, source+".2", image, 100, "P1"))
		c.settled()
	}
	question := func() catalog.QCItem {
		list, err := a.archive.Questions(ctx, administrator)
		i := slices.IndexFunc(list, func(item catalog.QCItem) bool { return item.Kind == catalog.QCDigest })
		if err != nil || i < 0 {
			t.Fatalf("the questions are %+v, %v", list, err)
		}
		return list[i]
	}
	answer, err := a.archive.Settle(ctx, administrator, question(), curate.AnswerKeep, "test")
	must(nil, err)
	move := catalog.Correction{Kind: catalog.MoveSeries, Study: source, ToUID: target, Why: "test"}
	must(a.archive.Correct(ctx, administrator, curate.Decision{Correction: move, Instance: image}))
	a.jumpRing(clock, elevenYears)
	if hidden, _, err := a.archive.Expire(ctx); hidden != 2 || err != nil {
		t.Fatalf("%d hidden, %v", hidden, err)
	}
	a.jumpRing(clock, 31*24*time.Hour)
	_, deleted, err := a.archive.Expire(ctx)
	if text := fmt.Sprint(err); deleted != 1 || !strings.Contains(text, "osteon qc undo") || strings.Contains(text, "1.2.") {
		t.Errorf("%d deleted, %v; want the later study deleted, and advice without a UID", deleted, err)
	}

	must(a.archive.UndoCorrection(ctx, administrator, answer.Number, "test"))
	must(nil, a.archive.Discard(ctx, administrator, question()))
	if _, deleted, err := a.archive.Expire(ctx); deleted != 1 || err != nil {
		t.Errorf("after the advice was followed: %d deleted, %v", deleted, err)
	}
}
