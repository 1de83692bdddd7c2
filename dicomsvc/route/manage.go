package route

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A Request adds a rule or changes one. A field that is nil keeps its value.
type Request struct {
	// Name is read only when a rule is added.
	Name string  `json:"name,omitempty"`
	When *string `json:"when,omitempty"`
	// To replaces a webhook, and Webhook replaces an AE.
	To      *string `json:"to,omitempty"`
	Webhook *string `json:"webhook,omitempty"`
	Profile *string `json:"profile,omitempty"`
	// Only is emptied to send whole studies again.
	Only *string `json:"only,omitempty"`
	// On turns the rule on or off. A new rule is on by default.
	On *bool `json:"on,omitempty"`
	// Match gives the condition without CEL, in place of When.
	Match *Match `json:"match,omitempty"`

	isDryRun bool
}

// A Status is a rule and what it has done since it was turned on.
type Status struct {
	Rule
	On    bool      `json:"on"`
	Since time.Time `json:"since,omitzero"`
	// Matched counts how often a study was queued. LastMatch is the latest time.
	Matched   int64     `json:"matched"`
	LastMatch time.Time `json:"last_match,omitzero"`
	// Failed counts the studies for which the condition failed. Faults lists the latest of them.
	Failed int     `json:"failed"`
	Faults []Fault `json:"faults,omitempty"`
	// Mistake says why the condition misses studies, such as a modality that DICOM does not have.
	Mistake string `json:"mistake,omitempty"`
	// Match is the condition as criteria, if it has that form.
	Match *Match `json:"match,omitempty"`
	// Widening is set in the answer to a change that lets more out.
	Widening *Widening `json:"widening,omitempty"`
}

// A Fault is a study that was not routed, because the condition could not be evaluated.
type Fault struct {
	Study string    `json:"study"`
	At    time.Time `json:"at"`
	Why   string    `json:"why"`
}

// List returns the rules in the order of their names. Errors: status.ErrDenied.
func (s *Service) List(ctx context.Context, by catalog.Principal) (list []Status, err error) {
	call, err := s.cfg.Guard.BeginForAll(by, access.Admin)
	call.Operation = "list routes"
	defer func() { call.End(ctx, err) }()
	if err != nil {
		return nil, err
	}
	rules, err := s.rules(ctx)
	if err != nil {
		return nil, err
	}
	list = make([]Status, len(rules))
	for i, r := range rules {
		if list[i], err = s.status(ctx, r.Rule); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func (s *Service) status(ctx context.Context, r Rule) (Status, error) {
	cursor, err := s.get(ctx, shelfCursor, r.Name, "")
	if err != nil {
		return Status{}, err
	}
	st := Status{Rule: r, On: cursor.base != 0, Since: cursor.At, Matched: cursor.Matched, LastMatch: cursor.Last}
	if st.Failed, st.Faults, err = s.faults(ctx, r.Name); err != nil {
		return Status{}, err
	}
	st.Match = matchOf(r.When)
	st.Mistake, err = s.mistakeIn(ctx, r.When)
	return st, err
}

// faults counts the faults of a rule, and returns the latest.
func (s *Service) faults(ctx context.Context, name string) (n int, latest []Fault, _ error) {
	for f, err := range s.records(ctx, shelfFault+name+" ") {
		if err != nil {
			return 0, nil, err
		}
		n++
		latest = append(latest[max(0, len(latest)+1-faultsShown):], Fault{Study: f.Study, At: f.At, Why: f.Why})
	}
	slices.Reverse(latest)
	return n, latest, nil
}

// Failing returns the number of faults of each rule that has some. It serves health checks. The name
// of a device's rule follows DevicePrefix.
func (s *Service) Failing(ctx context.Context) (map[string]int, error) {
	failing := map[string]int{}
	for f, err := range s.records(ctx, shelfFault) {
		if err != nil {
			return nil, err
		}
		failing[f.Rule]++
	}
	return failing, nil
}

// Add saves a new rule. It applies to the studies that become stable from now on.
// Errors: status.ErrDenied, status.ErrMalformed, status.ErrConflict, and those of Config.Check.
func (s *Service) Add(ctx context.Context, by catalog.Principal, req Request) (st Status, err error) {
	err = s.change(ctx, by, "add route", req.Name, func(call *access.Call, name string) error {
		existing, err := setting.Route.All(ctx, s.cfg.Catalog)
		if err != nil {
			return err
		}
		for _, e := range existing {
			if e.ID == name {
				return kindError{fmt.Errorf("route %s already exists; change it with osteon route set", name), status.ErrConflict}
			}
		}
		if len(existing) >= RulesMax {
			return invalid("a ring has at most %d routes; join the conditions for one destination with ||", RulesMax)
		}
		if req.On == nil {
			req.On = new(true)
		}
		st, err = s.save(ctx, call, storedRule{Rule: Rule{Name: name}}, req)
		return err
	})
	return st, err
}

// Rehearse returns what Set would, and changes nothing.
func (s *Service) Rehearse(ctx context.Context, by catalog.Principal, name string, req Request) (Status, error) {
	req.isDryRun = true
	return s.Set(ctx, by, name, req)
}

// Set changes a rule. A study that it has already queued leaves only if it fits the changed rule.
// Errors: those of Add, and status.ErrNotFound.
func (s *Service) Set(ctx context.Context, by catalog.Principal, name string, req Request) (st Status, err error) {
	err = s.change(ctx, by, "change route", name, func(call *access.Call, name string) error {
		old, err := s.rule(name)
		if err == nil {
			st, err = s.save(ctx, call, old, req)
		}
		return err
	})
	return st, err
}

// Remove removes a rule and drops the studies that it has queued.
// Errors: status.ErrDenied, status.ErrNotFound.
func (s *Service) Remove(ctx context.Context, by catalog.Principal, name string) error {
	return s.change(ctx, by, "remove route", name, func(_ *access.Call, name string) error {
		if _, err := s.rule(name); errors.Is(err, status.ErrNotFound) {
			return err
		}
		// The rule goes last, so that a removal that failed halfway can be repeated.
		if err := s.turnOff(ctx, by, name); err != nil {
			return err
		}
		removals, err := s.faultRemovals(ctx, name)
		if err == nil {
			_, err = s.cfg.Ring.Records().Try(ctx, by, append(removals, rec.Command(setting.Route.Key(name).Remove()))...)
		}
		return err
	})
}

// change runs one guarded change of a rule on a current catalog.
func (s *Service) change(ctx context.Context, by catalog.Principal, operation, name string, do func(*access.Call, string) error) (err error) {
	name = strings.ToLower(strings.TrimSpace(name))
	call, err := s.cfg.Guard.BeginChange(by, access.Admin)
	call.Operation, call.Object = operation, fmt.Sprintf("%.*s", nameBytesMax, name)
	defer func() { call.End(ctx, err) }()
	if err != nil {
		return err
	}
	s.changing.Lock()
	defer s.changing.Unlock()
	if err := s.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout); err != nil {
		return err
	}
	return do(&call, name)
}

// applyTo returns the rule as the request leaves it.
func (req Request) applyTo(r Rule) Rule {
	if req.To != nil && *req.To != "" {
		r.Webhook = ""
	} else if req.Webhook != nil && *req.Webhook != "" {
		r.To = ""
	}
	for field, value := range map[*string]*string{&r.When: req.When, &r.To: req.To, &r.Webhook: req.Webhook, &r.Profile: req.Profile, &r.Only: req.Only} {
		if value != nil {
			*field = strings.TrimSpace(*value)
		}
	}
	r.Profile = strings.ToLower(r.Profile)
	return r
}

func (s *Service) save(ctx context.Context, call *access.Call, old storedRule, req Request) (Status, error) {
	if req.Match != nil {
		when, err := req.Match.reconcile(*cmp.Or(req.When, new("")), old.When)
		if err != nil {
			return Status{}, err
		}
		req.When = &when
	}
	r := storedRule{Rule: req.applyTo(old.Rule)}
	if req.When != nil {
		r.When = withDICOMDates(r.When) // for the nodes of earlier releases
	}
	if err := r.validate(); err != nil {
		return Status{}, err
	}
	if r.When != old.When {
		if err := s.refuseMistake(ctx, r.When); err != nil {
			return Status{}, err
		}
	}
	if r.Only != old.Only && r.Only != "" {
		if err := cmp.Or(s.requireEdition(), s.refuseMistake(ctx, r.Only)); err != nil {
			return Status{}, err
		}
	}
	turnsOn, turnsOff := req.On != nil && *req.On, req.On != nil && !*req.On
	// A rule whose destination has been removed can still be turned off.
	if r.Rule != old.Rule || !turnsOff {
		if err := s.cfg.Check(ctx, r.Rule); err != nil {
			return Status{}, err
		}
	}
	call.Object += r.auditText(req.On)
	cursor, err := s.get(ctx, shelfCursor, r.Name, "")
	next, was := Status{Rule: r.Rule, On: turnsOn || cursor.base != 0 && !turnsOff}, old.Rule
	if cursor.base == 0 {
		was.When = ""
	}
	if next.On && err == nil {
		next.Widening, err = s.wideningOf(ctx, was, r.Rule)
	}
	if err != nil {
		return Status{}, err
	} else if req.isDryRun {
		call.Operation = "test route"
		return next, nil
	}
	r.Changed, r.ChangedBy = s.cfg.Now().UTC(), call.Who.Name
	owner, err := s.cfg.Ring.Records().Source(ctx).Owner(call.Who)
	if r.Owner = owner; err != nil {
		return Status{}, err
	}
	commands := []rec.Change{rec.Command(r.put())}
	if r.When != old.When {
		if !turnsOff {
			if err := s.settle(ctx, old.Rule); err != nil {
				return Status{}, err
			}
		}
		removals, err := s.faultRemovals(ctx, r.Name)
		if err != nil {
			return Status{}, err
		}
		commands = append(commands, removals...)
	}
	if turnsOff {
		err = s.turnOff(ctx, call.Who, r.Name)
	} else if turnsOn {
		commands, err = s.withCursor(ctx, r.Name, commands)
	}
	if err == nil {
		_, err = s.cfg.Ring.Records().Try(ctx, call.Who, commands...)
	}
	if err != nil {
		return Status{}, err
	}
	st, err := s.status(ctx, r.Rule)
	st.Widening = next.Widening
	return st, err
}

// auditText describes where a rule sends. It omits a webhook's path, which can hold a token.
func (r Rule) auditText(on *bool) string {
	text := " to=" + r.To
	if u, err := url.Parse(r.Webhook); r.Webhook != "" && err == nil {
		text = " webhook=" + u.Host
	}
	if r.Profile != "" {
		text += " profile=" + r.Profile
	}
	if on != nil {
		text += fmt.Sprint(" on=", *on)
	}
	return text
}

// withCursor adds the command that starts a rule at the end of the feed, unless the rule is on.
func (s *Service) withCursor(ctx context.Context, name string, commands []rec.Change) ([]rec.Change, error) {
	cursor, err := s.get(ctx, shelfCursor, name, "")
	if err != nil || cursor.base != 0 {
		return commands, err
	}
	cursor.At = s.cfg.Now().UTC()
	cursor.Change, err = s.cfg.Catalog.LastChange(ctx)
	return append(commands, table.Put(cursor)), err
}

// turnOff removes a rule's cursor, and drops its queued studies. It tries again if the cursor has just advanced.
func (s *Service) turnOff(ctx context.Context, by catalog.Principal, name string) error {
	soon, cancel := context.WithTimeout(ctx, cluster.DecideTimeout)
	defer cancel()
	for {
		cursor, err := s.get(soon, shelfCursor, name, "")
		if err == nil && cursor.base != 0 {
			err = s.cfg.Ring.Records().Commit(soon, by, cursor.remove())
		}
		if err == nil {
			return s.cfg.Cancel(ctx, name)
		} else if !errors.Is(err, catalog.ErrRaced) {
			return err
		}
	}
}

func (s *Service) faultRemovals(ctx context.Context, name string) (removals []rec.Change, err error) {
	for f, err := range s.records(ctx, shelfFault+name+" ") {
		if err != nil {
			return nil, err
		}
		removals = append(removals, f.remove())
	}
	return removals, nil
}
