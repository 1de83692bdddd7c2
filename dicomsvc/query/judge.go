package query

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/internal/missing"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// This file decides whether an answer about a study is whole (design P16).

// These errors end a listing that is a part, and has nothing in it.
var (
	errAllInDoubt  = fmt.Errorf("%w: nodes that may hold these images do not answer; try again later", status.ErrUnavailable)
	errAllUncopied = fmt.Errorf("%w: the old archive did not send the study; try again, or see osteon migrate status", status.ErrUnavailable)
)

// refusalOf returns the error for a listing without items, or nil if there really are none.
func refusalOf(v verdict.Verdict) error {
	switch {
	case v.Uncopied:
		return errAllUncopied
	case v.InDoubt:
		return errAllInDoubt
	}
	return nil
}

// Judge returns the verdict on a study, for a worker that lists its instances as the system. It
// first waits for the images that other nodes have acknowledged. It checks no permission.
func (s *Service) Judge(ctx context.Context, study string) (verdict.Verdict, error) {
	v := s.cfg.Ring.Standing()
	studies := []string{study}
	found, err := s.judge(ctx, nil, studies, s.hear(ctx, studies))
	v.Add(found)
	if err == nil {
		v.Uncopied, err = s.isUncopied(ctx, study)
	}
	return v, err
}

// isUncopied reports whether a migration still awaits a study.
func (s *Service) isUncopied(ctx context.Context, study string) (bool, error) {
	e := s.finder.elsewhere.Load()
	if e == nil {
		return false, nil
	}
	if isAny, err := (*e).Any(ctx); !isAny || err != nil {
		return false, err
	}
	absent, err := absentStudy(ctx, *e, s.cfg.Catalog.Reader, study)
	return absent != nil, err
}

// judge returns the verdict on some studies, about which the other nodes were asked. A study
// outside the view counts as unknown, so that the verdict tells nothing about it.
func (s *Service) judge(ctx context.Context, view *scope, studies []string, hearings []cluster.Hearing) (v verdict.Verdict, err error) {
	if ctx.Err() != nil {
		return v, context.Cause(ctx)
	}
	for i, study := range studies {
		isCovered, err := view.study(ctx, study)
		one := verdictOn(hearings[i])
		if isCovered && err == nil {
			one, err = s.judgeHeard(ctx, study, hearings[i])
		} else if _, unknown := s.cfg.Catalog.Study(ctx, study); unknown == nil || len(hearings[i].Unheard) > 0 {
			one.InDoubt = len(hearings[i].Unheard) > 0
		}
		if err != nil {
			return v, err
		}
		one.Missing += v.Missing
		v.Add(one)
	}
	return v, nil
}

func (s *Service) hear(ctx context.Context, studies []string) []cluster.Hearing {
	if len(studies) == 1 {
		return []cluster.Hearing{s.cfg.Ring.Hear(ctx, studies[0], s.isRecent(ctx, studies[0]))}
	}
	hearings := make([]cluster.Hearing, len(studies))
	var asking errgroup.Group
	asking.SetLimit(heardAtOnce)
	for i, study := range studies {
		asking.Go(func() error {
			hearings[i] = s.cfg.Ring.Hear(ctx, study, s.isRecent(ctx, study))
			return nil
		})
	}
	_ = asking.Wait() // no task fails
	return hearings
}

// isRecent reports whether a study is unknown here, or has got an image lately.
func (s *Service) isRecent(ctx context.Context, study string) bool {
	known, err := s.cfg.Catalog.Study(ctx, study)
	return err != nil || known.Unsealed > 0 || s.cfg.Now().Sub(known.Last) < openFor
}

// verdictOn returns what a hearing says for certain.
func verdictOn(h cluster.Hearing) verdict.Verdict {
	v := verdict.Verdict{InDoubt: h.Lacks}
	if h.Trails {
		v.Behind = time.Second
	}
	return v
}

func (s *Service) judgeHeard(ctx context.Context, study string, h cluster.Hearing) (v verdict.Verdict, err error) {
	v = verdictOn(h)
	if v.Resent, err = s.isResent(ctx, study); err != nil {
		return v, err
	}
	r, done, err := s.finder.backlog.ReaderOf(ctx, backlog.AboutStudy(study))
	if err != nil {
		return v, err
	}
	defer done()
	if len(h.Unheard) > 0 && !v.InDoubt {
		if v.InDoubt, err = wasOpen(ctx, r, study, h); err != nil {
			return v, err
		}
	}
	v.Missing, err = missing.Count(ctx, r, s.cfg.Missing, study)
	return v, err
}

// wasOpen reports whether a study may have grown at the sites that were not heard. That holds if it
// got an image there within openFor before contact ended, and no performed step has closed it.
// Sealing does not close a study, because scanners pause between series. A study that this node
// does not know may have begun there.
func wasOpen(ctx context.Context, r *catalog.Reader, study string, h cluster.Hearing) (bool, error) {
	sources, err := catalog.SourcesOf(ctx, r, study)
	if err != nil {
		return false, err
	}
	isKnown := false
	for _, source := range sources {
		for l, err := range r.Versions(ctx, source, "") {
			if err != nil {
				return false, err
			}
			isKnown = true
			ended, isThere := h.Unheard[l.Instance.ReceivedBy]
			if at := l.Instance.ReceivedAt; isThere && at.After(ended.Earliest.Add(-openFor)) && (ended.Latest.IsZero() || at.Before(ended.Latest)) {
				isClosed, err := missing.IsClosed(ctx, r, study)
				return !isClosed, err
			}
		}
	}
	if isKnown {
		return false, nil
	}
	isErased, err := r.Erased(ctx, study)
	return !isErased, err
}

// isResent reports whether a later version of an instance of a study waits for a curator. Only the
// catalog can tell, so a version that still waits in this node's backlog gets a moment to reach it.
func (s *Service) isResent(ctx context.Context, study string) (bool, error) {
	isComing, err := s.isVersionComing(ctx, study)
	if isComing && err == nil && s.cfg.Ring.Standing().IsPlain() {
		soon, cancel := context.WithTimeout(ctx, cluster.CatchUpTimeout)
		s.finder.backlog.Applied(soon, study)
		cancel()
		isComing, err = s.isVersionComing(ctx, study)
	}
	if isComing || err != nil {
		return isComing, err
	}
	return awaitsCurator(ctx, s.cfg.Catalog, study)
}

// awaitsCurator reports whether a device has sent a new version or a rejection of a study's images, which
// a curator has yet to judge.
func awaitsCurator(ctx context.Context, c *catalog.Catalog, study string) (bool, error) {
	if waits, _, err := catalog.Resent(ctx, c, study); waits || err != nil {
		return waits, err
	}
	return identity.IsDisputed(ctx, c, study)
}

// isVersionComing reports whether the backlog has a further version of an instance of a study.
func (s *Service) isVersionComing(ctx context.Context, study string) (bool, error) {
	r, done, err := s.finder.backlog.ReaderOf(ctx, backlog.AboutStudy(study))
	if err != nil {
		return false, err
	}
	defer done()
	if r == s.cfg.Catalog.Reader {
		return false, nil
	}
	with, err := r.Study(ctx, study)
	if err != nil || with.Versions == with.Instances {
		return false, unlessGone(err)
	}
	applied, err := s.cfg.Catalog.Study(ctx, study)
	if err != nil { // the catalog may not have applied any of the study yet
		applied = new(catalog.Study)
	}
	if err = unlessGone(err); with.Versions-with.Instances <= applied.Versions-applied.Instances || err != nil {
		return false, err
	}
	for l, err := range r.Versions(ctx, study, "") { // a rejection that waits changes the counts too
		if err != nil || l.Provisional && !l.Served && l.Rejected == 0 {
			return err == nil, err
		}
	}
	return false, nil
}

// isAnyResent is isResent for some instances.
func (s *Service) isAnyResent(ctx context.Context, instances []*retrieve.Instance) (bool, error) {
	for i, in := range instances {
		if i == 0 || in.ShownIn() != instances[i-1].ShownIn() {
			if is, err := identity.IsDisputed(ctx, s.cfg.Catalog, in.ShownIn()); is || err != nil {
				return is, err
			}
		}
		has, err := s.hasFurtherVersion(ctx, in)
		if has && err == nil {
			has, err = s.isResent(ctx, in.ShownIn())
		}
		if has || err != nil {
			return has, err
		}
	}
	return false, nil
}

// hasFurtherVersion reports whether an instance has a second version that may be waiting.
func (s *Service) hasFurtherVersion(ctx context.Context, in *retrieve.Instance) (bool, error) {
	uid := in.Located().Instance.SOPInstanceUID
	r, done, err := s.finder.backlog.ReaderOf(ctx, backlog.Subject{Instances: []string{uid}})
	if err != nil {
		return false, err
	}
	defer done()
	if r == s.cfg.Catalog.Reader { // the usual case needs no lookup
		if waits, _, err := catalog.Resent(ctx, s.cfg.Catalog, in.ShownIn()); !waits || err != nil {
			return false, err
		}
	}
	versions, err := r.Locate(ctx, uid)
	return len(versions) > 1, unlessGone(err)
}

// judgeSelection waits until this node can list all that sel names, or knows that it cannot. If sel
// names whole patients, it leaves out their studies that may be another person's.
func (s *Service) judgeSelection(ctx context.Context, p catalog.Principal, view *scope, sel *Selection) (verdict.Verdict, error) {
	if len(sel.StudyInstanceUIDs) > 0 {
		return s.judge(ctx, view, sel.StudyInstanceUIDs, s.hear(ctx, sel.StudyInstanceUIDs))
	}
	v, studies, err := s.hearOfStudies(ctx, p, *sel)
	if err == nil {
		studies, err = s.meantAmong(ctx, p, view, sel, studies)
	}
	if err != nil {
		return v, err
	}
	found, err := s.judge(ctx, view, studies, s.hear(ctx, studies))
	v.Add(found)
	v.LeftOut = len(sel.leftOut)
	return v, err
}

// hearOfStudies returns the studies that a selection without study UIDs means. Only the catalog can
// say which those are, so it first waits for the studies that other nodes have yet to hand in.
func (s *Service) hearOfStudies(ctx context.Context, p catalog.Principal, sel Selection) (v verdict.Verdict, studies []string, err error) {
	h := s.cfg.Ring.Hear(ctx, "", true)
	v = verdictOn(h)
	v.InDoubt = h.Lacks || h.Trails
	find := func() {
		if len(sel.PatientIDs)+len(sel.SeriesInstanceUIDs) > 0 {
			studies, err = s.finder.studiesOf(ctx, p, sel)
		}
	}
	find()
	isNowhere := len(studies) == 0 && len(sel.PatientIDs) == 0 // so any study may have the series or the instance
	var waiting []string
	for study, patient := range h.Waiting {
		if isNowhere || slices.Contains(sel.PatientIDs, patient) && !slices.Contains(studies, study) {
			waiting = append(waiting, study)
		}
	}
	if len(waiting) > 0 && err == nil {
		v.InDoubt = slices.ContainsFunc(s.hear(ctx, waiting), func(h cluster.Hearing) bool { return h.Lacks }) || v.InDoubt
		find()
	}
	v.InDoubt = v.InDoubt || len(studies) == 0 && len(h.Unheard) > 0
	return v, studies, err
}

// meantAmong returns the studies that the caller gets, and notes those in question in sel.
func (s *Service) meantAmong(ctx context.Context, p catalog.Principal, view *scope, sel *Selection, studies []string) (meant []string, _ error) {
	cautions := s.Cautions(catalog.Principal{Kind: catalog.PrincipalSystem}, access.Retrieve)
	isWholePatient := len(sel.SeriesInstanceUIDs)+len(sel.SOPInstanceUIDs) == 0
	sel.leftOut = map[string]bool{}
	for _, study := range studies {
		isCovered, err := view.study(ctx, study)
		if isCovered && sel.means != nil && err == nil { // another hospital's patient may have the same ID
			isCovered = false
			_, err = s.finder.EachOfStudy(ctx, p, Selection{}, study, func(in *retrieve.Instance) bool {
				isCovered = sel.means(study, in.Whose())
				return !isCovered
			})
		}
		isDoubted := false
		if isCovered && isWholePatient && err == nil {
			isDoubted, err = cautions.Doubted(ctx, study)
		}
		switch {
		case err != nil:
			return nil, err
		case isDoubted:
			sel.leftOut[study] = true
		case isCovered:
			meant = append(meant, study)
		}
	}
	return meant, nil
}
