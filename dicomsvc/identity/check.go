package identity

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// This file turns contradictions into questions. It follows the change feed, and looks at all studies
// once after an upgrade.

// A checker is this node's progress in the check.
type checker struct {
	turn     chan struct{} // holds a token while a call checks
	position atomic.Uint64 // in the change feed
	screened atomic.Uint64 // the position of the checks that left out the duplicates
	swept    string        // the doubted study that was last judged again
	// sweepBegan is when the latest round over the doubted studies began. It is zero after an error.
	sweepBegan catalog.Moment
	// noticed holds the UIDs of studies that a reader found in question, although no change led to them.
	noticed sync.Map
	// unreviewed holds the patients whose marks as likely duplicates may be out of date.
	unreviewed  sync.Map
	awaitsIndex atomic.Int64 // how many of them wait for the index of birth dates
	// stale holds the pairs of patients whose mark no longer holds.
	stale sync.Map
}

// A depth says how much a check does. Each includes the ones before it.
type depth int

const (
	screening depth = iota // it raises and ends the questions about studies
	reviewing              // it marks the likely duplicates
	owning                 // it walks over the older studies, and saves the ring's progress
)

// RunCheck raises the questions about studies that contradict their patient or their order, and ends
// those that have become moot. One node of the ring follows the feed. It returns when ctx ends.
func (s *Service) RunCheck(ctx context.Context) {
	s.cfg.Ring.Run(ctx, job.Job{Name: "check the identities of studies", Owner: job.EachNode, Every: checkEvery, Step: func(ctx context.Context) error {
		for uid := range s.checker.noticed.Range {
			if _, err := s.Screen(ctx, uid.(string)); err != nil {
				return err
			}
			s.checker.noticed.Delete(uid)
		}
		if err := errors.Join(s.dropStale(ctx), s.reviewAgain(ctx)); err != nil {
			return err
		}
		if !job.OneNode("identities")(s.cfg.Ring) {
			return nil
		}
		return s.check(ctx, owning)
	}})
}

func (s *Service) reviewAgain(ctx context.Context) error {
	if s.checker.awaitsIndex.Load() > 0 {
		if _, err := catalog.BornOn(ctx, s.cfg.Catalog.Reader, []string{"00000000"}); err != nil {
			return nil // the job that builds the index reports its errors
		}
		s.checker.awaitsIndex.Store(0)
	}
	var patients []catalog.PatientKey
	for key := range s.checker.unreviewed.Range {
		s.checker.unreviewed.Delete(key)
		patients = append(patients, key.(catalog.PatientKey))
	}
	err := s.review(ctx, patients...)
	if err != nil {
		s.reviewLater(patients)
	}
	return err
}

// Check does the work of RunCheck for the latest changes now, so that a list of questions is current.
func (s *Service) Check(ctx context.Context) error { return s.check(ctx, reviewing) }

func (s *Service) check(ctx context.Context, depth depth) error {
	if !s.cfg.Catalog.Reached(catalog.EditionIdentity) {
		return nil
	}
	c := &s.checker
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	saved, err := s.cfg.Catalog.Checked(ctx)
	if err != nil {
		return err
	}
	if depth == owning {
		if saved, err = s.walkForNewRule(ctx, saved); err != nil {
			return err
		}
	}
	now, own := saved, &c.position
	if depth == screening {
		own = &c.screened
	}
	position, _, err := job.Follow(ctx, s.cfg.Catalog.Reader, max(own.Load(), c.position.Load(), saved.Change), job.Follower{
		Page: func(changes []catalog.ChangeEntry) error { return s.checkChanges(ctx, changes, depth) },
		Gap: func(last uint64) error {
			now = catalog.Checked{Change: last, Walk: max(now.Walk, catalog.WalkAfterGap)}
			return s.propose(ctx, now)
		},
	})
	own.Store(position)
	if err = errors.Join(err, s.sweep(ctx)); depth != owning || err != nil {
		return err
	}
	if now.Change = position; now.Walk != 0 {
		err = s.walk(ctx, &now)
	} else if now.Change-saved.Change < unsavedMax {
		return nil
	}
	return errors.Join(err, s.propose(ctx, now))
}

// walkForNewRule begins a walk if an earlier rule has judged the stored studies.
func (s *Service) walkForNewRule(ctx context.Context, saved catalog.Checked) (catalog.Checked, error) {
	was, err := setting.IdentityRule.Get(s.cfg.Catalog)
	if err != nil && !status.IsNotFound(err) {
		return saved, err
	}
	if max(was, -was) >= setting.IdentityRuleVersion || !s.cfg.Catalog.Reached(setting.IdentityRuleEdition) || s.cfg.Catalog.Restoring() {
		return saved, nil
	}
	saved.Walk, saved.Study = catalog.WalkAfterUpgrade, ""
	return saved, s.propose(ctx, setting.IdentityRule.Put(setting.IdentityRuleVersion), saved)
}

func (s *Service) propose(ctx context.Context, commands ...catalog.Command) error {
	changes := make([]record.Change, len(commands))
	for i, c := range commands {
		changes[i] = record.Command(c)
	}
	return s.cfg.Ring.Records().Apply(ctx, changes...)
}

func (s *Service) checkChanges(ctx context.Context, changes []catalog.ChangeEntry, depth depth) error {
	corrected := map[string]bool{}
	for _, c := range changes {
		if c.Kind != catalog.ChangeStable && c.Kind != catalog.ChangeSealed {
			corrected[c.StudyInstanceUID] = corrected[c.StudyInstanceUID] || c.Kind == catalog.ChangeCorrected
		}
	}
	var all []catalog.PatientKey
	for _, uid := range slices.Sorted(maps.Keys(corrected)) {
		patients, err := s.checkStudy(ctx, uid, corrected[uid])
		if all = append(all, patients...); err != nil {
			return err
		}
	}
	if depth == screening {
		return nil
	}
	return s.review(ctx, all...)
}

// checkStudy returns the patients whom the caller must review.
func (s *Service) checkStudy(ctx context.Context, uid string, instances bool) ([]catalog.PatientKey, error) {
	list, err := s.Screen(ctx, uid)
	if len(list) == 0 || err != nil {
		return nil, err
	}
	claim := list[0].Claim
	if d := claim.Doubt; d.Kind == 0 && !d.At.IsZero() && d.At.Before(claim.First) { // a backup has accepted it
		if rule, _ := setting.IdentityRule.Get(s.cfg.Catalog); rule < 0 {
			err = s.doubtRenamed(ctx, uid)
		}
	}
	if instances {
		err = errors.Join(err, s.askAboutStrays(ctx, uid))
	}
	return []catalog.PatientKey{claim.Patient, claim.Named}, errors.Join(err, s.checkLinks(ctx, claim.Patient))
}

// Screen records the verdicts on a study and on the other studies of its patient, and returns them. Call
// it before a correction that would hide a contradiction. Before edition 6 it records nothing.
func (s *Service) Screen(ctx context.Context, study string) ([]Verdict, error) {
	for caughtUp := false; ; caughtUp = true {
		list, err := s.verdicts(ctx, s.cfg.Catalog.Reader, study)
		if status.IsNotFound(err) {
			return nil, nil
		}
		var commands []catalog.Command
		for _, v := range list {
			if d := v.Claim.Doubt; d.Kind != v.Kind || v.isVouched && d.At.IsZero() {
				commands = append(commands, catalog.Doubt{Study: d.Study, Move: d.Move, Kind: v.Kind, Of: v.Claim.Patient})
			}
		}
		switch {
		case err != nil || len(commands) == 0 || !s.cfg.Catalog.Reached(catalog.EditionIdentity):
			return list, err
		case caughtUp:
			return list, s.propose(ctx, commands...)
		case !s.cfg.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout):
			return nil, job.ErrNoQuorum
		}
	}
}

// Identified accepts the studies of a patient that still wait for a name, because a sender is about to
// give one. If some are in question or of another visit, the ID may have been used twice. It then
// accepts none, and returns false.
func (s *Service) Identified(ctx context.Context, key catalog.PatientKey) (bool, error) {
	claims, err := s.cfg.Catalog.Claims(ctx, key)
	rule := s.Rule()
	isWaiting := func(c catalog.Claim) bool { return c.Doubt.Kind == 0 && rule.IsProvisional(c.Filed) }
	i := slices.IndexFunc(claims, isWaiting)
	if i < 0 || err != nil || !s.cfg.Catalog.Reached(catalog.EditionIdentity) {
		return true, err
	}
	list, err := s.Screen(ctx, claims[i].Doubt.Study)
	var commands []catalog.Command
	for _, v := range list {
		first := claims[i].Exam()
		isOtherVisit := v.Claim.Doubt.At.IsZero() && isWaiting(v.Claim) &&
			!rule.CompareExams(first, catalog.Exam{Traits: first.Traits, Date: v.Claim.Date}).IsSame()
		if d := v.Claim.Doubt; isOtherVisit || v.Kind != 0 && rule.IsProvisional(v.Claim.Own) {
			return false, err
		} else if v.Kind == 0 && d.At.IsZero() && isWaiting(v.Claim) {
			commands = append(commands, catalog.Doubt{Study: d.Study, Move: d.Move})
		}
	}
	return true, errors.Join(err, s.propose(ctx, commands...))
}

// askAboutStrays asks about the instances that belonged to a study only under a correction since undone.
func (s *Service) askAboutStrays(ctx context.Context, study string) error {
	var commands []catalog.Command
	for in, err := range s.cfg.Catalog.Served(ctx, study, "") {
		if err != nil {
			return err
		}
		if in.Whose.Stray {
			commands = append(commands, catalog.AskPatient{Version: in.Instance.Version})
		}
	}
	return s.propose(ctx, commands...)
}

// sweep judges some doubted studies again. A correction of their patient leaves them out of the feed.
func (s *Service) sweep(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			s.checker.sweepBegan = catalog.Moment{}
		}
	}()
	var studies []string
	from := s.checker.swept
	if from == "" {
		if s.cfg.Catalog.Still(s.checker.sweepBegan) {
			return nil
		}
		s.checker.sweepBegan = s.cfg.Catalog.Now()
	}
	s.checker.swept = ""
	for d, err := range s.cfg.Catalog.Doubts(ctx, from) {
		if err != nil {
			return err
		}
		if studies = append(studies, d.Study); len(studies) == sweptAtOnce {
			s.checker.swept = d.Study
			break
		}
	}
	for _, uid := range studies {
		if _, err := s.Screen(ctx, uid); err != nil {
			return err
		}
	}
	return nil
}

// walk checks the next studies of the archive.
func (s *Service) walk(ctx context.Context, at *catalog.Checked) error {
	studies, err := s.cfg.Catalog.StudiesAfter(ctx, at.Study, walkedAtOnce)
	for i := 0; i < len(studies) && err == nil; i++ {
		if at.Walk == catalog.WalkAfterUpgrade {
			err = s.doubtRenamed(ctx, studies[i])
		}
		patients, failed := s.checkStudy(ctx, studies[i], true)
		if err = errors.Join(err, failed, s.review(ctx, patients...)); err == nil {
			at.Study = studies[i]
		}
	}
	if len(studies) < walkedAtOnce && err == nil {
		at.Walk, at.Study = 0, ""
	}
	return err
}

// doubtRenamed doubts the studies that messages or ID tables renamed under an earlier rule, although
// they are not the same person's. It takes a whole patient, so that no such study vouches for another.
func (s *Service) doubtRenamed(ctx context.Context, study string) error {
	own, err := s.cfg.Catalog.Claim(ctx, study)
	if status.IsNotFound(err) || err == nil && own.Own == own.Filed {
		return nil
	} else if err != nil {
		return err
	}
	claims, err := s.cfg.Catalog.Claims(ctx, own.Patient)
	slices.SortFunc(claims, func(a, b catalog.Claim) int { return a.First.Compare(b.First) })
	rule := s.Rule()
	var commands []catalog.Command
	var accepted []catalog.Claim
	for _, c := range claims {
		if c.Doubt.Kind != 0 {
			continue
		}
		// Only the first patient under an ID can have waited for a name.
		earlier := slices.DeleteFunc(slices.Clone(accepted), func(other catalog.Claim) bool { return other.Named != c.Named })
		isAlike := func(other catalog.Claim) bool { return rule.CompareExams(c.Exam(), other.Exam()).IsSame() }
		if c.ByPerson || c.Moved() || rule.Same(c.Own, c.Filed) ||
			rule.Identifies(c.Own, c.Filed) && (len(earlier) == 0 || slices.ContainsFunc(earlier, isAlike)) {
			accepted = append(accepted, c)
		} else {
			commands = append(commands, catalog.Doubt{Study: c.Doubt.Study, Kind: catalog.QCIdentity, Of: c.Patient})
		}
	}
	return errors.Join(err, s.propose(ctx, commands...))
}

// checkLinks cuts the links by which messages or other rings have joined a patient to another
// person, and asks. It leaves alone what a curator has joined by a link or a merge, because that
// can be undone.
func (s *Service) checkLinks(ctx context.Context, key catalog.PatientKey) error {
	g, err := s.groupOf(ctx, key)
	if err != nil || len(g.members) < 2 {
		return err
	}
	var told []edge
	for _, e := range g.edges {
		first, err1 := s.cfg.Catalog.PatientCorrections(ctx, e.Patients[0])
		second, err2 := s.cfg.Catalog.PatientCorrections(ctx, e.Patients[1])
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		if !e.Removed && !slices.ContainsFunc(append(first, second...), func(c *catalog.CorrectionRecord) bool { return c.Kind == catalog.MergePatient && !c.Ahead }) {
			told = append(told, e)
		}
	}
	vouched := reached(key, told, func(e edge) bool { return !e.byMessage() && !e.isTaken() })
	outside := func(e edge) bool { return !slices.Contains(vouched, e.to) }
	for _, e := range told {
		if !slices.Contains(vouched, e.from) || !outside(e) {
			continue
		}
		beyond := reached(e.to, told, outside)
		d, found, err := s.strangers(ctx, g.members[:1], beyond, e.isTaken())
		// If the message fits the patients whom it named, the stranger came by a curator's link.
		near := reached(e.to, told, func(e edge) bool { return outside(e) && (e.byMessage() || e.isTaken()) })
		if found && err == nil && (e.from != key || len(near) < len(beyond)) {
			found, err = s.isUnproven(ctx, e.from, near)
		}
		if found && err == nil {
			if err = s.Raise(ctx, d); err == nil {
				err = s.write(ctx, s.cfg.Ring.AsSystem(), Change{Why: "The link led to another person."}, e.Patients, true)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isUnproven reports whether the known descriptions fail to show that a patient and some others are one person.
func (s *Service) isUnproven(ctx context.Context, key catalog.PatientKey, others []catalog.PatientKey) (bool, error) {
	own, err := s.Traits(ctx, key)
	rule, isProven := s.Rule(), false
	for i := 0; i < len(others) && err == nil; i++ {
		var other catalog.Traits
		if other, err = s.Traits(ctx, others[i]); rule.Conflict(own, other) {
			return true, err
		}
		isProven = isProven || rule.Knows(own) && rule.Knows(other) && rule.Same(own, other)
	}
	return !isProven, err
}

// reached returns a patient, and those to whom some of the edges lead from there.
func reached(from catalog.PatientKey, edges []edge, follow func(edge) bool) []catalog.PatientKey {
	keys := []catalog.PatientKey{from}
	for i := 0; i < len(keys); i++ {
		for _, e := range edges {
			if e.from == keys[i] && follow(e) && !slices.Contains(keys, e.to) {
				keys = append(keys, e.to)
			}
		}
	}
	return keys
}

// strangers returns the doubt about a patient of each list, if the two contradict each other. A shared
// number or another ring merely implies a link, so it also needs two patients who are alike.
func (s *Service) strangers(ctx context.Context, one, other []catalog.PatientKey, implied bool) (d Doubt, found bool, err error) {
	known := map[catalog.PatientKey]catalog.Traits{}
	for _, key := range slices.Concat(one, other) {
		if known[key], err = s.Traits(ctx, key); err != nil {
			return d, false, err
		}
	}
	rule := s.Rule()
	unproven := implied && !slices.ContainsFunc(one, func(a catalog.PatientKey) bool {
		return slices.ContainsFunc(other, func(b catalog.PatientKey) bool { return rule.Knows(known[a]) && rule.Same(known[a], known[b]) })
	})
	for _, a := range one {
		if i := slices.IndexFunc(other, func(b catalog.PatientKey) bool {
			return rule.Conflict(known[a], known[b]) || unproven && rule.Knows(known[a]) && rule.Knows(known[b])
		}); i >= 0 {
			why := fmt.Sprintf("A message or another ring links %s and %s, who are not known as one person. They are not linked.", text(a), text(other[i]))
			return Doubt{Kind: TwoPatients, Patients: []catalog.PatientKey{a, other[i]}, Why: why}, true, nil
		}
	}
	return d, false, nil
}
