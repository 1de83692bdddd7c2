package route

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/job"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/notify"
	"osteon/raft/catalog"
)

// Run applies the rules to the studies that become stable, until ctx ends. One node of the ring
// does the work at a time.
func (s *Service) Run(ctx context.Context) {
	const name, reading, correcting, following = "apply routes", "read the rules", "the rules for devices", "follow corrections"
	jobs, followers := s.cfg.Ring.Jobs(), map[string]*follower{}
	var failingSince time.Time // of the rules for devices
	receivers := &receivers{Service: s}
	correct := func(ctx context.Context) error {
		err := s.devices.follow(ctx)
		if err == nil {
			failingSince = time.Time{}
		} else if failingSince.IsZero() {
			failingSince = s.cfg.Now()
		}
		return err
	}
	step := func(ctx context.Context) error {
		if s.devices != nil { // first, so that routes see and send the corrected values
			jobs.Try(ctx, job.Part(name, correcting), func() error { return correct(ctx) })
		}
		if !failingSince.IsZero() && s.cfg.Now().Sub(failingSince).Abs() < routesWaitFor {
			return nil
		}
		rules, err := s.rules(ctx)
		jobs.Report(ctx, job.Part(name, reading), err) // a backoff would delay the readable rules
		jobs.Try(ctx, job.Part(name, following), func() error { return receivers.follow(ctx, rules) })
		before, studies := followers, map[uint64]*study{}
		followers = map[string]*follower{}
		for _, r := range rules {
			f := before[r.Name]
			if f == nil || f.when != r.When {
				f = &follower{Service: s, name: r.Name, when: r.When}
				f.condition, f.broken = compile(r.When)
				jobs.Forget(job.Part(name, r.Name))
			}
			followers[r.Name] = f
			jobs.Try(ctx, job.Part(name, r.Name), func() error { return f.tick(ctx, studies) })
		}
		jobs.KeepParts(name, slices.AppendSeq([]string{reading, correcting, following}, maps.Keys(followers)))
		return nil
	}
	s.cfg.Ring.Run(ctx, append(s.cfg.Ring.Records().Upkeep(), job.Job{Name: name, Owner: job.OneNode("routes"), Every: tick, Step: step})...)
}

// A follower applies one rule. It is not safe for concurrent use.
type follower struct {
	*Service
	name, when string
	condition  condition
	broken     error // if this release cannot compile the stored condition
	// looked is ahead of the stored cursor while the feed has nothing for the rule. It is valid only
	// while the cursor's record has the number lookedFrom.
	looked, lookedFrom uint64
}

// tick advances the rule. studies caches the studies that were read, by the number of their change.
func (f *follower) tick(ctx context.Context, studies map[uint64]*study) error {
	more, err := true, f.broken
	for n := 0; n < pagesPerTick && more && err == nil; n++ {
		more, err = f.advance(ctx, studies)
	}
	return err
}

// advance handles one page of the feed, and reports whether another follows.
func (f *follower) advance(ctx context.Context, studies map[uint64]*study) (more bool, err error) {
	cursor, err := f.get(ctx, shelfCursor, f.name, "")
	if err != nil || cursor.base == 0 {
		return false, err
	}
	if f.lookedFrom != cursor.base {
		f.looked, f.lookedFrom = cursor.Change, cursor.base
	}
	f.looked, more, err = job.Follow(ctx, f.cfg.Catalog.Reader, f.looked, job.Follower{
		Page:  func(changes []catalog.ChangeEntry) error { return f.apply(ctx, cursor, changes, studies) },
		Gap:   func(last uint64) error { return f.skipTo(ctx, cursor, last) },
		Pages: 1,
	})
	return more, err
}

func (f *follower) apply(ctx context.Context, cursor record, changes []catalog.ChangeEntry, studies map[uint64]*study) error {
	upTo := changes[len(changes)-1].Number
	var p plan
	isDecided := map[string]bool{} // a plan can change a study's records only once
	for _, c := range changes {
		isDecided[c.StudyInstanceUID] = isDecided[c.StudyInstanceUID] || c.Kind == catalog.ChangeStable
	}
	for _, c := range changes {
		if c.Kind != catalog.ChangeStable && (c.Kind != catalog.ChangeRejected || isDecided[c.StudyInstanceUID]) {
			continue
		}
		isDecided[c.StudyInstanceUID] = true
		if err := f.decide(ctx, &p, cursor, c, studies); err != nil {
			return err
		}
	}
	if len(p.records) > 0 || upTo-cursor.Change >= cursorLag {
		return f.carryOut(ctx, p, cursor, upTo)
	}
	return nil
}

// A plan is what one page of the feed asks for.
type plan struct {
	selected []catalog.ChangeEntry
	records  []rec.Change
	faults   int
}

// decide evaluates the rule for a study that became stable, or whose images may have been restored.
func (f *follower) decide(ctx context.Context, p *plan, cursor record, c catalog.ChangeEntry, studies map[uint64]*study) (err error) {
	uid := c.StudyInstanceUID
	st, cached := studies[c.Number]
	if !cached {
		if st, err = f.readStudy(ctx, uid); err != nil {
			return err
		}
		studies[c.Number] = st
	}
	if st == nil {
		return nil
	}
	if isOld, err := st.isFromOldArchive(f.cfg.Catalog); isOld || err != nil {
		return err
	}
	if c.Kind == catalog.ChangeRejected {
		if is, err := f.isRestored(ctx, st, c); !is || err != nil {
			return err
		}
	}
	fault, err := f.get(ctx, shelfFault, f.name, uid)
	if err != nil {
		return err
	}
	holds, err := f.condition.holds(st.fields)
	if err != nil {
		fault.At, fault.Why = c.At, notify.Reason(err)
		p.records, p.faults = append(p.records, table.Put(fault)), p.faults+1
		return nil
	}
	if fault.base != 0 {
		p.records = append(p.records, fault.remove())
	}
	if !holds {
		return nil
	}
	rule, err := f.rule(f.name)
	if err != nil {
		return err
	}
	mark, err := f.get(ctx, shelfMark, f.name, uid)
	if err != nil {
		return err
	}
	if now, isNew := st.news(rule.Rule, mark, cursor.At, c.At); isNew {
		mark.At, mark.Content = c.At, now.String()
		if f.cfg.Catalog.Reached(catalog.EditionRedescribe) {
			if mark.Instances = st.all().count; rule.Profile == "" && rule.To != "" && !slices.Contains(mark.To, rule.To) {
				mark.To = append(mark.To, rule.To)
			}
		}
		p.selected, p.records = append(p.selected, c), append(p.records, table.Put(mark))
	}
	return nil
}

// isRestored reports whether a stable study shows images that were rejected when the rule last saw it.
func (f *follower) isRestored(ctx context.Context, st *study, c catalog.ChangeEntry) (bool, error) {
	isArriving, err1 := catalog.IsRestless(ctx, f.cfg.Catalog.Reader, c.StudyInstanceUID)
	mark, err2 := f.get(ctx, shelfMark, f.name, c.StudyInstanceUID)
	rule, err3 := f.rule(f.name)
	if err := cmp.Or(err1, err2, err3); err != nil || isArriving {
		return false, err
	}
	shown := st.all()
	if mark.base != 0 {
		return mark.Instances > 0 && shown.count > mark.Instances, nil
	}
	// The rule, as it is now, would have left a mark if it had seen these images.
	return !shown.newest.Before(rule.Changed) && c.At.Sub(shown.newest) < marksKept, nil
}

// news returns the instances that count for a rule, and whether the rule has yet to act on them.
// The rule was turned on at the time on, and the study became stable at the time stable.
func (st *study) news(r Rule, mark record, on, stable time.Time) (now content, isNew bool) {
	// Results of a study that was not de-identified carry no mark. They are recognised by their
	// sender. The SOP class decides for a webhook, and for STOW-RS, which records no sender. Acting
	// on results would loop.
	hasImages := st.content(func(from source) bool { return !from.isDerived }).count > 0
	now = st.content(func(from source) bool {
		if r.Webhook != "" || from.sender == "" && hasImages {
			return !from.isDerived
		}
		return !strings.EqualFold(from.sender, r.To)
	})
	if now.count == 0 && r.Webhook == "" {
		return now, false
	}
	if now.count == 0 { // a study of documents alone is announced once
		return now, mark.base == 0
	}
	ignoresSome := st.hasResults || now.count < st.all().count
	if mark.base != 0 {
		return now, mark.Content != now.String()
	}
	// Without a mark, only their age tells whether the instances that count are what just arrived.
	isOld := now.newest.Before(on) || stable.Sub(now.newest) > marksKept
	return now, !ignoresSome || !isOld
}

// carryOut queues the selected studies, and only then stores the records and the cursor.
func (f *follower) carryOut(ctx context.Context, p plan, cursor record, upTo uint64) error {
	// A node that lags must not send by a rule that was changed or turned off.
	if !f.cfg.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) {
		return job.ErrNoQuorum
	}
	current, err := f.get(ctx, shelfCursor, f.name, "")
	if err != nil || current.base != cursor.base {
		return err // the next page starts from the new cursor
	}
	if len(p.selected) > 0 {
		rule, err := f.rule(f.name)
		if err != nil {
			return err
		}
		if rule.When != f.when {
			return errors.New("its condition has just changed")
		}
		if err := f.cfg.Queue(ctx, rule.Rule, p.selected); err != nil {
			return err
		}
		cursor.Matched, cursor.Last = cursor.Matched+int64(len(p.selected)), p.selected[len(p.selected)-1].At
	}
	if p.faults > 0 {
		f.cfg.Log.Error("a route's condition failed and studies were not routed; see osteon route list", "route", f.name, "studies", p.faults)
	}
	cursor.Change = upTo
	return f.cfg.Ring.Records().Apply(ctx, append(p.records, table.Put(cursor))...)
}

const fellBehind = "the route fell behind the change feed and skipped studies or their corrections; find the studies with osteon route test, and send them again"

// skipTo moves a cursor that has fallen out of the feed, and leaves a fault that names no study.
func (f *follower) skipTo(ctx context.Context, cursor record, last uint64) error {
	fault, err := f.get(ctx, shelfFault, f.name, "")
	if err != nil {
		return err
	}
	fault.At, fault.Why = f.cfg.Now(), fellBehind
	f.cfg.Log.Error(fault.Why, "route", f.name)
	cursor.Change = last
	return f.cfg.Ring.Records().Apply(ctx, table.Put(fault), table.Put(cursor))
}

// settle applies a rule up to the end of the feed and stores its cursor there. The stored cursor
// usually lags, so a new condition would otherwise select studies from before the change.
func (s *Service) settle(ctx context.Context, r Rule) error {
	f := &follower{Service: s, name: r.Name, when: r.When}
	if f.condition, f.broken = compile(r.When); f.broken != nil {
		return nil // the studies have waited for a condition that works
	}
	for {
		more, err := f.advance(ctx, map[uint64]*study{})
		if err != nil {
			return err
		}
		cursor, err := s.get(ctx, shelfCursor, r.Name, "")
		switch {
		case err != nil || cursor.base == 0:
			return err
		case more || cursor.base != f.lookedFrom:
			continue
		case cursor.Change == f.looked:
			return nil
		}
		cursor.Change = f.looked
		if err := s.cfg.Ring.Records().Commit(ctx, s.cfg.Ring.AsNode(), table.Put(cursor)); !errors.Is(err, catalog.ErrRaced) {
			return err
		}
	}
}
