package query

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A Reach tells which studies a principal may apply one action to. It belongs to one call.
type Reach struct{ scope *scope }

// Reach returns the studies to which p may apply an action. It does not ask whether p may act.
func (f *Finder) Reach(p catalog.Principal, act access.Action) Reach {
	return Reach{f.scopeOf(p, act)}
}

// Reach is Finder.Reach.
func (s *Service) Reach(p catalog.Principal, act access.Action) Reach { return s.finder.Reach(p, act) }

// All reports whether there is no limit.
func (r Reach) All() bool { return r.scope == nil }

// Covers reports whether all of the studies are within the limits. It ignores empty UIDs. Under a
// limit, a study that does not exist is not covered. One that a migration awaits can be found and read.
func (r Reach) Covers(ctx context.Context, studies ...string) (bool, error) {
	for _, uid := range studies {
		if uid == "" {
			continue
		}
		if covered, err := r.scope.study(ctx, uid); !covered || err != nil {
			return false, err
		}
	}
	return true, nil
}

// Admit returns an error that wraps status.ErrDenied unless the limits of p let it store an
// instance. The study must be within the limits before and after the store.
func (f *Finder) Admit(ctx context.Context, cat *catalog.Catalog, p catalog.Principal, item catalog.AddItem) error {
	limits, limited := f.guard.Limits(p, access.Store)
	if !limited {
		return nil
	}
	if backlog.NoteReason(&item.Instance) != 0 { // a note can name any study
		return fmt.Errorf("%w: a limited role cannot store rejection notes; use osteon study reject", status.ErrDenied)
	}
	uid := item.Instance.StudyInstanceUID
	r, done, err := f.backlog.ReaderOf(ctx, backlog.AboutStudy(uid))
	if err != nil {
		return err
	}
	defer done()
	if _, err = r.Study(ctx, uid); status.IsNotFound(err) {
		if r, err = cat.With([]catalog.AddItem{item}); err != nil {
			return err
		}
		defer r.Close()
	}
	if err != nil {
		return err
	}
	covered, err := within(ctx, r, uid, limits, func(*catalog.Study) (string, error) { return firstSite(ctx, r, uid) })
	if err == nil && !covered {
		return access.ErrBeyondLimit
	}
	return err
}

// within reports whether a study meets one of the limits. site is asked last, because it is slow.
func within(ctx context.Context, r *catalog.Reader, uid string, limits []access.Limit, site func(*catalog.Study) (string, error)) (bool, error) {
	for _, l := range limits {
		if met, err := meets(ctx, r, uid, l, site); met || err != nil {
			return met && err == nil, err
		}
	}
	return false, nil
}

func meets(ctx context.Context, r *catalog.Reader, uid string, l access.Limit, site func(*catalog.Study) (string, error)) (bool, error) {
	if covered, err := r.Covers(ctx, uid, l.Keys); !covered || err != nil || len(l.Issuers)+len(l.Sites)+len(l.Patients) == 0 {
		return covered, err
	}
	study, err := r.Study(ctx, uid)
	if status.IsNotFound(err) {
		return false, nil
	}
	if err != nil || len(l.Issuers) > 0 && !slices.Contains(l.Issuers, study.PatientKey.Issuer) {
		return false, err
	}
	if len(l.Patients) > 0 && !slices.Contains(l.Patients, study.PatientKey) {
		return false, nil
	}
	if len(l.Sites) == 0 {
		return true, nil
	}
	at, err := site(study)
	return slices.Contains(l.Sites, at), err
}

// firstSite returns the site at which the oldest version of a study arrived, or "" if the ring does
// not know that node. Later instances do not count: otherwise whoever can store at a site could
// bring any study within its limit. Annotations never count.
func firstSite(ctx context.Context, r *catalog.Reader, uid string) (string, error) {
	var first *catalog.Instance
	for l, err := range r.Versions(ctx, uid, "") {
		if err != nil {
			return "", err
		}
		if !l.Instance.IsAnnotation() && (first == nil || l.Instance.ReceivedAt.Before(first.ReceivedAt)) {
			first = &l.Instance
		}
	}
	if first == nil {
		return "", nil
	}
	nodes, err := r.Nodes(ctx)
	for _, n := range nodes {
		if n.ID == first.ReceivedBy {
			return string(n.Site), nil
		}
	}
	former, unread := setting.FormerSites(ctx, r)
	return string(former[first.ReceivedBy]), errors.Join(err, unread)
}

// siteCache remembers the sites of studies, so that a viewer's requests for the frames of one study
// do not each read all its versions.
type siteCache struct {
	mu    sync.Mutex
	sites map[string]cachedSite // by Study Instance UID
}

// A cachedSite holds while the study has the same number of versions and the same latest one.
type cachedSite struct {
	site     string
	versions int
	last     time.Time
}

// siteOf returns the result of firstSite. The study may come from a reader that has only an outline
// of the backlog, so the versions are read from another.
func (f *Finder) siteOf(ctx context.Context, study *catalog.Study) (string, error) {
	uid, c := study.StudyInstanceUID, &f.sites
	c.mu.Lock()
	known, ok := c.sites[uid]
	c.mu.Unlock()
	if ok && known.versions == study.Versions && known.last.Equal(study.Last) {
		return known.site, nil
	}
	r, done, err := f.backlog.ReaderOf(ctx, backlog.AboutStudy(uid))
	if err != nil {
		return "", err
	}
	defer done()
	site, err := firstSite(ctx, r, uid)
	if site == "" || err != nil {
		return "", err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sites == nil || len(c.sites) >= sitesCachedMax {
		c.sites = map[string]cachedSite{}
	}
	c.sites[uid] = cachedSite{site, study.Versions, study.Last}
	return site, nil
}
