package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/parse"
	"osteon/node/typed"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// modalityMark joins a rule's name and one of its modalities. A stored rule has at most one
// modality, because older releases and the catalog's check for approval compare the whole text. So
// the rule m for MG and CT is stored as the rules m:MG and m:CT.
const modalityMark = ":"

// isPartOf reports whether a stored rule is the rule of that name, or one modality of it.
func isPartOf(stored curate.RetentionRule, name string) bool {
	return stored.Name == name || strings.HasPrefix(stored.Name, name+modalityMark)
}

// A retentionPlan is the change to the stored rules that one typed rule stands for.
type retentionPlan struct {
	set, remove []curate.RetentionRule
	// after holds all rules as they are after the change.
	after []curate.RetentionRule
}

// planRetention plans to replace the rule of the same name. A rule without years only removes it.
func (h *removalAPI) planRetention(c call, rule curate.RetentionRule) (p retentionPlan, err error) {
	rule.Name = parse.Trim(rule.Name)
	if rule.Years != 0 {
		if p.set, err = h.splitRetention(c, rule); err != nil {
			return p, err
		}
	}
	stored, err := h.policy.ReadRetention(c.ctx)
	if err != nil {
		return p, err
	}
	for _, old := range stored {
		switch {
		case !isPartOf(old, rule.Name):
			p.after = append(p.after, old)
		case !slices.ContainsFunc(p.set, func(r curate.RetentionRule) bool { return r.Name == old.Name }):
			p.remove = append(p.remove, old)
		}
	}
	p.after = append(p.after, p.set...)
	return p, nil
}

// splitRetention checks a typed rule and returns one rule for each of its modalities.
func (h *removalAPI) splitRetention(c call, rule curate.RetentionRule) (rules []curate.RetentionRule, err error) {
	codes, err := typed.RuleModalities(c.ctx, h.cat, c.by, rule.Modality)
	if err != nil {
		return nil, err
	}
	for _, code := range codes {
		part := rule
		if part.Modality = code; len(codes) > 1 {
			part.Name += modalityMark + code
		}
		if _, err := retentionSetting(part); err != nil {
			return nil, err
		}
		rules = append(rules, part)
	}
	return rules, nil
}

// requested returns the plan as the rules of a request to the approvers.
func (p retentionPlan) requested() []curate.RetentionRule {
	rules := slices.Clone(p.set)
	for _, old := range p.remove {
		rules = append(rules, curate.RetentionRule{Name: old.Name})
	}
	return rules
}

// planRequest turns the typed rules of a request into the rules to store.
func (h *removalAPI) planRequest(c call, given []curate.RetentionRule) (rules []curate.RetentionRule, err error) {
	for _, rule := range given {
		p, err := h.planRetention(c, rule)
		if err != nil {
			return nil, err
		}
		if len(p.set)+len(p.remove) == 0 { // the rule may exist by the time of approval
			rules = append(rules, rule)
		}
		rules = append(rules, p.requested()...)
	}
	return rules, nil
}

// commands returns the plan's commands. The new rules come first, so that no study is ever left
// with a shorter period in between. The risky commands are those that the catalog may refuse.
func (p retentionPlan) commands() (all, risky []catalog.Command, err error) {
	for _, rule := range p.set {
		set, err := retentionSetting(rule)
		if err != nil {
			return nil, nil, err
		}
		all, risky = append(all, set), append(risky, set)
	}
	for _, old := range p.remove {
		remove := setting.Retention.Key(old.Name).Remove()
		all = append(all, remove)
		if !slices.ContainsFunc(p.set, func(r curate.RetentionRule) bool { return supersedes(r, old) }) {
			risky = append(risky, remove)
		}
	}
	return all, risky, nil
}

// supersedes reports whether r keeps every study of old at least as long.
func supersedes(r, old curate.RetentionRule) bool {
	return (r.Modality == "" || r.Modality == old.Modality) && r.Years >= old.Years && r.UntilAge >= old.UntilAge && (r.LastVisit || !old.LastVisit)
}

// rehearseAll returns the first refusal that one of the commands would get on its own.
func (h *removalAPI) rehearseAll(c call, commands ...catalog.Command) error {
	for _, command := range commands {
		result, err := h.cat.Rehearse(c.by, command)
		if err = cmp.Or(err, result.Err()); err != nil {
			return fmt.Errorf("check the retention rule: %w", unsigned(err))
		}
	}
	return nil
}

// applyPlan stores the plan. The catalog judges each command alone, so a plan of several commands is
// rehearsed first: a refusal then changes nothing.
func (h *removalAPI) applyPlan(c call, p retentionPlan) error {
	all, risky, err := p.commands()
	if err == nil && len(all) > 1 {
		err = h.rehearseAll(c, risky...)
	}
	if err != nil {
		return err
	}
	if err := h.member.Do(c.ctx, c.by, all...); err != nil {
		return fmt.Errorf("record the retention rule: %w", unsigned(err))
	}
	return nil
}
