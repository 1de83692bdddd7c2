package access

import (
	"fmt"
	"slices"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Limit describes a set of studies. A study belongs to it if it meets every field that is set.
type Limit struct {
	// Sites are the sites at which the study's first instance may have arrived.
	Sites []string
	// Issuers are the Issuers of Patient ID that the study's patient may have.
	Issuers []string
	// Keys must all match the study.
	Keys []catalog.Key
	// Patients are the patients to whom the study may belong.
	Patients []catalog.PatientKey
	// Certain leaves out the studies and instances whose patient is in question. Patients implies it.
	Certain bool
	// Holders leaves out, with Certain, a study that is no longer its holder's. Its keys are UIDs.
	Holders map[string]catalog.Holder
	// Content leaves out, with Certain, the series that it does not include.
	Content Content
}

// ErrBeyondLimit denies an action that the caller's role allows for some studies only. It does not
// tell whether the study exists.
var ErrBeyondLimit = fmt.Errorf("%w: your role is limited to some studies, and this request reaches beyond them", status.ErrDenied)

// Limits returns the studies to which p may apply an action. If limited is false, those are all
// studies. Otherwise they are the studies within any of the limits, and there may be no limit.
// Each limit includes the view of p, except for Store, which no view restricts.
func (g *Guard) Limits(p catalog.Principal, act Action) (limits []Limit, limited bool) {
	if g.cfg.Policy.Limits != nil {
		limits, limited = g.cfg.Policy.Limits(p, g.cfg.Policy.known(act))
	}
	if act == Store {
		return limits, limited
	}
	view, known := g.View(p)
	switch {
	case !known:
		return nil, true
	case len(view) == 0:
		return limits, limited
	case !limited:
		return []Limit{{Keys: view}}, true
	}
	limits = slices.Clone(limits)
	for i := range limits {
		limits[i].Keys = slices.Concat(view, limits[i].Keys)
	}
	return limits, true
}

// PermitsAll reports whether p may apply an action to every study. It records nothing.
func (g *Guard) PermitsAll(p catalog.Principal, act Action) bool {
	_, limited := g.Limits(p, act)
	return !limited && g.Permits(p, act)
}

// BeginForAll is Begin for an operation that cannot keep to limits. It denies a limited principal.
func (g *Guard) BeginForAll(p catalog.Principal, act Action) (Call, error) {
	c, err := g.Begin(p, act)
	if err == nil && !g.PermitsAll(c.Who, act) {
		err = ErrBeyondLimit
	}
	return c, err
}

// BeginForAllSites is BeginForAll for an operation that views do not restrict. It denies only a
// principal who is limited to sites or issuers.
func (g *Guard) BeginForAllSites(p catalog.Principal, act Action) (Call, error) {
	c, err := g.Begin(p, act)
	limits, limited := g.Limits(c.Who, act)
	onlyView := func(l Limit) bool { return len(l.Sites)+len(l.Issuers)+len(l.Patients) == 0 }
	if err == nil && limited && !slices.ContainsFunc(limits, onlyView) {
		err = ErrBeyondLimit
	}
	return c, err
}

// BeginChange is Begin for a change under an action that also covers reads.
func (g *Guard) BeginChange(p catalog.Principal, act Action) (Call, error) {
	c, err := g.Begin(p, act)
	if readOnly := g.cfg.Policy.ReadOnly; err == nil && readOnly != nil && readOnly(c.Who, act) {
		err = fmt.Errorf("%s: %w: your role may only read", act, status.ErrDenied)
	}
	return c, err
}
