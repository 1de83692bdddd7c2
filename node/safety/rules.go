package safety

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/typed"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// surviveRuleMax bounds a field of a rule: AE titles and modalities have up to 16 characters, sites are named by people.
const surviveRuleMax = 64

// SurvivePolicy is what new packs shall survive.
type SurvivePolicy struct {
	// Survive is the ring's setting; empty: the strongest of site+node, site and node that it can meet, which Best is.
	Survive place.Survive `json:"survive"`
	Best    place.Survive `json:"best"`
	// Configured is what this node's configuration says instead; empty: nothing.
	Configured place.Survive         `json:"configured,omitempty"`
	Rules      []setting.SurviveRule `json:"rules"`
	// Uncommitted says for which studies Storage Commitment cannot succeed, because they are to survive less than it wants.
	Uncommitted []string `json:"uncommitted,omitempty"`
}

// Show returns the ring's setting, its rules, and the rules that are too weak for Storage
// Commitment.
func (pol *Policy) Show(ctx context.Context) (SurvivePolicy, error) {
	p := SurvivePolicy{Best: place.Best(pol.topo.Placed()), Configured: pol.configured, Rules: []setting.SurviveRule{}}
	if value, err := setting.Survive.Get(pol.cat); err == nil {
		p.Survive = value
	}
	rules, err := pol.ReadRules(ctx)
	p.Rules = append(p.Rules, rules...)
	nodes := pol.topo.Placed()
	p.Uncommitted = uncommitted(nodes, pol.Floor(nodes), append(rules, setting.SurviveRule{Survive: pol.Survive()}))
	return p, err
}

// uncommitted names the rules whose packs do not survive the floor of commitment with all nodes up. They may survive more than the rule asks for.
func uncommitted(nodes []place.Node, floor place.Survive, rules []setting.SurviveRule) (list []string) {
	nodes = slices.Clone(nodes)
	for i := range nodes {
		nodes[i].Live, nodes[i].Paused = true, false
	}
	for _, r := range rules {
		if r.Survive == place.SurviveAuto {
			continue
		}
		if plan, err := place.Choose(nodes, r.Survive, []byte("rule")); err == nil && !plan.Survives.Meets(floor) {
			list = append(list, fmt.Sprintf("modality %s, AE %s, site %s: these studies %s, "+
				"but commit.floor requires that they survive %s",
				cmp.Or(r.Modality, "any"), cmp.Or(r.AE, "any"), cmp.Or(r.Site, "any"), protection(plan.Survives), floor.Phrase()))
		}
	}
	return list
}

// ReadRules returns the rules for classes of studies, sorted by name.
func (pol *Policy) ReadRules(ctx context.Context) ([]setting.SurviveRule, error) {
	settings, err := setting.SurviveRules.All(ctx, pol.cat)
	if err != nil {
		return nil, err
	}
	var rules []setting.SurviveRule
	for _, s := range settings {
		rule, err := s.Value()
		if err != nil {
			return nil, err
		}
		rules = append(rules, rule)
	}
	slices.SortFunc(rules, func(a, b setting.SurviveRule) int { return cmp.Compare(surviveRuleName(a), surviveRuleName(b)) })
	return rules, nil
}

// Rules is ReadRules for the sealer. It logs an error and returns no rules, so that the ring's
// setting applies.
func (pol *Policy) Rules() []setting.SurviveRule {
	rules, err := pol.ReadRules(context.Background())
	if err != nil {
		pol.env.Log.Error("survive rules are unreadable, so the ring's default level applies", "err", err)
	}
	return rules
}

func surviveRuleName(r setting.SurviveRule) string {
	return strings.Join([]string{r.Modality, r.AE, string(r.Site)}, `\`)
}

// Set records what the ring, or a class of studies, must survive. The level "auto" removes a rule.
// Set refuses a level that the ring cannot meet with every node up, and the error says what to add.
func (pol *Policy) Set(ctx context.Context, by catalog.Principal, rule setting.SurviveRule) error {
	commands, err := pol.surviveSettings(ctx, by, rule)
	if err != nil {
		return err
	}
	if err := pol.member.Do(ctx, by, commands...); err != nil {
		return fmt.Errorf("save the survive rule: %w", err)
	}
	pol.env.Log.Info("survive rule set", "survive", string(rule.Survive), "modality", rule.Modality, "ae", rule.AE, "site", string(rule.Site))
	return nil
}

// cleanSurviveRule returns a typed rule with its fields in their clean form.
func cleanSurviveRule(nodes []place.Node, rule setting.SurviveRule) (_ setting.SurviveRule, err error) {
	rule.Modality = typed.Modalities(rule.Modality)
	rule.AE = cmp.Or(parse.Trim(rule.AE), rule.AE) // a blank title must not stand for every AE
	rule.Site, err = typed.Site(nodes, rule.Site)
	return rule, err
}

// CheckAE returns an error for a title that no device can have, or that looks like a list.
func (pol *Policy) CheckAE(title string) error {
	if title != parse.Trim(title) || len(title) > catalog.MaxTitleBytes {
		return fmt.Errorf("%+.40q is not an AE title: use at most 16 characters, without spaces around them", title)
	}
	if strings.ContainsAny(title, ",;") {
		if !pol.registered(title) {
			return fmt.Errorf("no registered AE has the title %q: set one rule for each AE", title)
		}
	}
	return nil
}

// surviveSettings checks a rule against the ring and returns the commands that record it. Each
// modality of a list becomes a rule of its own, which older releases read too.
func (pol *Policy) surviveSettings(ctx context.Context, by catalog.Principal, rule setting.SurviveRule) (commands []catalog.Command, err error) {
	if !rule.Survive.Valid() {
		return nil, fmt.Errorf("%w: %.20q is not a level; use node, site, site+node, two-sites, none or auto", config.ErrUsage, rule.Survive)
	}
	if err := pol.member.CatchUp(ctx); err != nil {
		return nil, err
	}
	nodes := pol.topo.Placed()
	if rule, err = cleanSurviveRule(nodes, rule); err != nil {
		return nil, err
	}
	stored, err := pol.ReadRules(ctx)
	if err != nil {
		return nil, err
	}
	for _, old := range stored {
		if replacesSurviveRule(rule, old) {
			commands = append(commands, setting.SurviveRules.Key(surviveRuleName(old)).Remove())
		}
	}
	if rule == (setting.SurviveRule{Survive: rule.Survive}) {
		return append(commands, setting.Survive.Put(rule.Survive)), place.Check(nodes, rule.Survive)
	}
	if rule.Survive == place.SurviveAuto && len(commands) > 0 { // a faulty rule can be removed too
		return commands, nil
	}
	codes, err := pol.checkSurviveRule(ctx, by, rule)
	if err != nil {
		return nil, err
	}
	for _, rule.Modality = range codes {
		key := setting.SurviveRules.Key(surviveRuleName(rule))
		set := key.Remove()
		if rule.Survive != place.SurviveAuto {
			set = key.Put(rule)
		}
		commands = append(commands, set)
	}
	return commands, nil
}

// replacesSurviveRule reports whether a clean rule names the same studies as a stored rule, which an
// older release may have stored as it was typed.
func replacesSurviveRule(rule, old setting.SurviveRule) bool {
	modality := parse.Trim(typed.Modalities(old.Modality))
	return old.Site == rule.Site && parse.Trim(old.AE) == rule.AE &&
		(strings.EqualFold(modality, rule.Modality) || slices.Contains(strings.Split(rule.Modality, ","), modality))
}

// checkSurviveRule returns the modalities of a clean rule, or the reason why the ring refuses it.
func (pol *Policy) checkSurviveRule(ctx context.Context, by catalog.Principal, rule setting.SurviveRule) ([]string, error) {
	for _, field := range []string{rule.AE, string(rule.Site)} {
		if len(field) > surviveRuleMax || strings.ContainsAny(field, "\\\x00") {
			return nil, fmt.Errorf("%w: a rule's site or AE can have at most %d characters, and no backslash", config.ErrUsage, surviveRuleMax)
		}
	}
	if err := pol.CheckAE(rule.AE); err != nil {
		return nil, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	nodes := pol.topo.Placed()
	if rule.Site != "" && !slices.ContainsFunc(nodes, func(p place.Node) bool { return p.Site == rule.Site }) {
		return nil, fmt.Errorf("%w: the ring has no site %q; osteon node list shows the sites", config.ErrUsage, rule.Site)
	}
	codes, err := typed.RuleModalities(ctx, pol.cat, by, rule.Modality)
	if err != nil {
		return nil, err
	}
	return codes, place.Check(nodes, rule.Survive)
}

// Check returns the error that Set would return, and changes nothing.
func (pol *Policy) Check(ctx context.Context, by catalog.Principal, rule setting.SurviveRule) error {
	_, err := pol.surviveSettings(ctx, by, rule)
	return err
}

// SurviveEffect counts the studies of a survive rule.
type SurviveEffect struct {
	curate.SurviveCount
	// Survive is the rule's level, with "auto" resolved.
	Survive place.Survive `json:"survive"`
	// Uncommitted is set when Storage Commitment cannot succeed at that level.
	Uncommitted []string `json:"uncommitted,omitempty"`
	// Partial is set when the count ran out of time: the numbers are lower bounds.
	Partial bool `json:"partial,omitempty"`
}

// Count counts the studies that a rule would apply to. It reads every study.
func (pol *Policy) Count(ctx context.Context, by catalog.Principal, rule setting.SurviveRule) (e SurviveEffect, err error) {
	others, err := pol.ReadRules(ctx)
	if err != nil {
		return e, err
	}
	nodes := pol.topo.Placed()
	if rule, err = cleanSurviveRule(nodes, rule); err != nil {
		return e, err
	}
	e.Uncommitted = uncommitted(nodes, pol.Floor(nodes), []setting.SurviveRule{rule})
	switch {
	case rule == setting.SurviveRule{Survive: place.SurviveAuto}:
		rule.Survive = place.Best(nodes)
	case rule.Survive == place.SurviveAuto:
		rule.Survive = pol.Wanted(nodes)
	}
	e.Survive = rule.Survive
	e.SurviveCount, err = pol.count(ctx, by, rule, others)
	return e, err
}
