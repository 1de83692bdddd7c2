package dicomsvc

import (
	"context"
	"slices"
	"strings"

	"osteon/erasure"
	"osteon/raft/catalog"
)

// What the ring has recorded of AEs, in the catalog's words.
type (
	AE      = catalog.AE
	Notices = catalog.Notices
)

const (
	NoticeIAN  = catalog.NoticeIAN
	NoticeMPPS = catalog.NoticeMPPS
	// NoticeRejection: rejection notes.
	NoticeRejection = catalog.NoticeRejection
	// NoticeStudies: studies, and NoticeCommitment: requests to take charge of them.
	NoticeStudies    = catalog.NoticeStudies
	NoticeCommitment = catalog.NoticeCommitment
)

// Directory tells what is recorded of AEs. Its functions are quick and safe for concurrent use; nil ones know nobody.
type Directory struct {
	// AE returns the record of a title.
	AE func(title string) (AE, bool)
	// All returns every record that counts, in the order of their titles.
	All func() []AE
	// View returns the keys of the studies that a token finds and retrieves, none: all; and whether the token is known, as one that was revoked is not.
	View func(token string) (keys []Key, known bool)
}

// AE returns what is recorded of an AE title, and whether anything is.
func (a *Archive) AE(title string) (AE, bool) {
	if a.cfg.Directory.AE == nil {
		return AE{}, false
	}
	return a.cfg.Directory.AE(title)
}

// Notified returns the AEs that are sent notices of a kind without asking, in the order of their titles.
func (a *Archive) Notified(kind Notices) (list []AE) {
	if a.cfg.Directory.All == nil {
		return nil
	}
	for _, ae := range a.cfg.Directory.All() {
		if ae.Notices&kind != 0 {
			list = append(list, ae)
		}
	}
	return list
}

// sender returns the record of the AE that stores; the zero value for whoever has none.
func (a *Archive) sender(p Principal) (ae AE) {
	if p.Kind == PrincipalAE {
		ae, _ = a.AE(p.Name)
	}
	return ae
}

// degraded is what the policies of a record are to the blob store; the default is the store's own.
var degraded = [...]erasure.Degraded{
	catalog.DegradedDefault: "", catalog.DegradedLocal: erasure.AckLocal, catalog.DegradedRefuse: erasure.AckRefuse,
}

// scope is what a principal sees of the archive: the studies that its view covers. A nil scope covers everything. It belongs
// to one call.
type scope struct {
	archive *Archive
	keys    []Key
	nothing bool            // the principal is not known any more, and no study is covered
	known   map[string]bool // by Study Instance UID
	hidden  int             // matches that were not given: held back, or before the page asked for
}

// scopeOf returns the view of a principal: that of an AE under the title that it called, and that of the token by which it, or its user, is known.
func (a *Archive) scopeOf(p Principal) *scope {
	var keys []Key
	token := ""
	switch p.Kind {
	case PrincipalAE:
		ae, _ := a.AE(p.Name)
		keys, token = keysUnder(ae.Views, p.Called), p.User
	case PrincipalToken:
		token = p.Name
	}
	if token != "" && a.cfg.Directory.View != nil {
		own, known := a.cfg.Directory.View(token)
		if !known {
			return &scope{nothing: true}
		}
		keys = slices.Concat(keys, own)
	}
	if len(keys) == 0 {
		return nil
	}
	return &scope{archive: a, keys: keys, known: map[string]bool{}}
}

// keysUnder returns the keys of the view that counts under a called title.
func keysUnder(views []catalog.View, called string) (keys []Key) {
	for _, v := range views {
		switch {
		case v.Alias == "":
			keys = v.Keys
		case strings.EqualFold(v.Alias, called):
			return v.Keys
		}
	}
	return keys
}

// study reports whether a study is covered.
func (s *scope) study(ctx context.Context, uid string) (bool, error) {
	if s == nil {
		return true, nil
	}
	if s.nothing {
		return false, nil
	}
	covered, known := s.known[uid]
	if known {
		return covered, nil
	}
	r, done, err := s.archive.backlog.ReaderOf(ctx, outlineOf(uid))
	if err != nil {
		return false, err
	}
	defer done()
	if covered, err = r.Covers(ctx, uid, s.keys); err == nil && len(s.known) < scopeKnownMax {
		s.known[uid] = covered
	}
	return covered, err
}

// match reports whether a match may be shown: one of a covered study, or a patient who has one.
func (s *scope) match(ctx context.Context, m *Match) (bool, error) {
	if uid := m.StudyInstanceUID + m.OnlyStudy; uid != "" || s.nothing { // at most one is set
		return s.study(ctx, uid)
	}
	r, done, err := s.archive.backlog.Reader()
	if err != nil {
		return false, err
	}
	defer done()
	q := &Query{Level: LevelStudy, Keys: []Key{{Tag: keyPatient.tag, VR: keyPatient.vr, Values: []string{m.PatientKey.ID}}}}
	for study, err := range r.Search(ctx, Principal{}, q) {
		if err != nil {
			return false, err
		}
		if study.PatientKey != m.PatientKey {
			continue
		}
		if covered, err := s.study(ctx, study.StudyInstanceUID); covered || err != nil {
			return covered, err
		}
	}
	return false, nil
}

// heldBack is how many matches were not shown.
func (s *scope) heldBack() int {
	if s == nil {
		return 0
	}
	return s.hidden
}

// matches lets through what the scope covers of what a search for q yields. It returns the query to search for: the page that q asks for is one of what
// is covered.
func (s *scope) matches(ctx context.Context, q *Query, yield func(*Match, error) bool) (*Query, func(*Match, error) bool) {
	if s == nil {
		return q, yield
	}
	all, covered := *q, 0
	all.Offset, all.Limit, all.Stats = 0, 0, nil
	return &all, func(m *Match, err error) bool {
		var shown bool
		if err == nil {
			shown, err = s.match(ctx, m)
		}
		if err != nil {
			yield(nil, err)
			return false
		}
		if shown {
			covered++
			if q.Stats != nil {
				q.Stats.Matched++
			}
		}
		if !shown || covered <= q.Offset {
			s.hidden++
			return true
		}
		return yield(m, nil) && (q.Limit == 0 || covered-q.Offset < q.Limit)
	}
}

// changes returns the changes of covered studies. One that is deleted is not covered any more.
func (s *scope) changes(ctx context.Context, all []ChangeEntry) (seen []ChangeEntry, err error) {
	for _, c := range all {
		covered, err := s.study(ctx, c.StudyInstanceUID)
		if err != nil {
			return nil, err
		}
		if covered {
			seen = append(seen, c)
		}
	}
	return seen, nil
}
