package route

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/deid"
	"osteon/raft/catalog"
)

// A Widening says how much more leaves after a change. Past studies stand in for those to come, and are
// not sent.
type Widening struct {
	// Studies is how many of the Tested newest studies would leave in a way in which they did not.
	Tested  int `json:"tested"`
	Studies int `json:"studies"`
	// Warning is empty if the change lets nothing more out.
	Warning string `json:"warning,omitempty"`
}

// count tries the newest studies. A study counts if it meets one of some conditions, and not the one in except.
func (s *Service) count(ctx context.Context, some []string, except string) (w Widening, _ error) {
	uids, _, err := s.pastStudies(ctx, Trial{})
	if err != nil {
		return w, err
	}
	var conditions []condition
	for _, when := range slices.Concat([]string{cmp.Or(except, "false")}, some) {
		c, err := compile(when)
		if err != nil {
			return w, err
		}
		conditions = append(conditions, c)
	}
	for _, uid := range uids {
		st, err := s.newWork(ctx, uid)
		if err != nil {
			return w, err
		} else if st == nil {
			continue
		}
		w.Tested++
		if slices.IndexFunc(conditions, func(c condition) bool {
			holds, _ := c.holds(st.fields) // a condition that fails sends nothing
			return holds
		}) > 0 {
			w.Studies++
		}
	}
	return w, nil
}

// wideningOf compares a rule that is on with what it was. old.When is empty if it was off.
func (s *Service) wideningOf(ctx context.Context, old, now Rule) (*Widening, error) {
	isOtherWay := old.To != now.To || old.Webhook != now.Webhook || old.Profile != "" && old.Profile != now.Profile || old.Only != "" && old.Only != now.Only
	if isOtherWay {
		old.When = ""
	} else if old.When == now.When {
		return nil, nil
	}
	w, err := s.count(ctx, []string{now.When}, old.When)
	if err != nil || w.Studies == 0 && (old.Profile == "" || now.Profile != "") {
		return nil, err
	}
	how := "with the patient's identity"
	if now.Profile != "" {
		how = "with the profile " + now.Profile
	}
	w.Warning = fmt.Sprintf("Of the %d newest studies, %d more would go to %s %s. To drop what the route has queued, run: osteon queue cancel --route %s",
		w.Tested, w.Studies, cmp.Or(now.To, "the webhook"), how, now.Name)
	return &w, nil
}

// WideningOfProfile says what a change of a profile lets out, and how many studies its routes send.
// Errors: status.ErrDenied.
func (s *Service) WideningOfProfile(ctx context.Context, by catalog.Principal, old, now deid.Profile) (w Widening, err error) {
	call, err := s.cfg.Guard.BeginForAll(by, access.Admin)
	call.Operation, call.Object = "test de-identification profile", old.Name
	defer func() { call.End(ctx, err) }()
	more := now.Beyond(old)
	if err != nil || len(more) == 0 {
		return w, err
	}
	rules, err := s.rules(ctx)
	var conditions []string
	for _, r := range rules {
		if r.Profile == old.Name {
			conditions = append(conditions, r.When)
		}
	}
	if len(conditions) > 0 && err == nil {
		w, err = s.count(ctx, conditions, "")
	}
	w.Warning = "The profile lets more out: " + strings.Join(more, ", ") + ". That holds at once for its links and its queued studies too."
	if len(conditions) > 0 {
		w.Warning += fmt.Sprintf(" Its routes send %d of the %d newest studies.", w.Studies, w.Tested)
	}
	if now.KeepsIdentity() {
		w.Warning += " The files name their patient, and say Patient Identity Removed NO."
	}
	return w, err
}

// newWork is readStudy for a study that routes act on.
func (s *Service) newWork(ctx context.Context, uid string) (*study, error) {
	st, err := s.readStudy(ctx, uid)
	if st == nil || err != nil {
		return nil, err
	}
	if isOld, err := st.isFromOldArchive(s.cfg.Catalog); isOld || err != nil {
		return nil, err
	}
	return st, nil
}
