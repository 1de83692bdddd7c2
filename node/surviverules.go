package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"osteon/dicomsvc"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// settingSurviveRules begins the names of the settings that hold a rule each, so that admins at two nodes do not overwrite each other's.
const settingSurviveRules = "ring/survive/"

// surviveRuleMax bounds a field of a rule: AE titles and modalities have up to 16 characters, sites are named by people.
const surviveRuleMax = 64

// SurvivePolicy is what new packs shall survive.
type SurvivePolicy struct {
	// Survive is the ring's setting; empty: the strongest of site+node, site and node that it can meet, which Best is.
	Survive place.Survive `json:"survive"`
	Best    place.Survive `json:"best"`
	// Configured is what this node's configuration says instead; empty: nothing.
	Configured place.Survive          `json:"configured,omitempty"`
	Rules      []dicomsvc.SurviveRule `json:"rules"`
	// Uncommitted says for which studies Storage Commitment cannot succeed, because they are to survive less than it wants.
	Uncommitted []string `json:"uncommitted,omitempty"`
}

func (n *Node) surviveRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/survive/rules", answer(func(r *http.Request) (any, error) { return n.survivePolicy(r.Context()) }))
	mux.HandleFunc("POST /v1/survive/rules", answerTo(1<<16, func(r *http.Request, rule dicomsvc.SurviveRule) (any, error) {
		if err := n.setSurvive(r.Context(), rule); err != nil {
			return nil, err
		}
		return n.survivePolicy(r.Context())
	}))
}

func (n *Node) survivePolicy(ctx context.Context) (SurvivePolicy, error) {
	p := SurvivePolicy{Best: place.Best(n.topo.placed()), Configured: n.cfg.Survive, Rules: []dicomsvc.SurviveRule{}}
	if value, err := n.cat.Setting(settingSurvive); err == nil {
		p.Survive = place.Survive(value)
	}
	rules, err := n.readSurviveRules(ctx)
	p.Rules = append(p.Rules, rules...)
	nodes := n.topo.placed()
	p.Uncommitted = uncommitted(nodes, n.floor(nodes), append(rules, dicomsvc.SurviveRule{Survive: n.survive()}))
	return p, err
}

// uncommitted names the rules whose packs do not survive the floor of commitment with all nodes up. They may survive more than the rule asks for.
func uncommitted(nodes []place.Node, floor place.Survive, rules []dicomsvc.SurviveRule) (list []string) {
	nodes = slices.Clone(nodes)
	for i := range nodes {
		nodes[i].Live, nodes[i].Paused = true, false
	}
	for _, r := range rules {
		if r.Survive == place.SurviveAuto {
			continue
		}
		if plan, err := place.Choose(nodes, r.Survive, []byte("rule")); err == nil && !plan.Survives.Meets(floor) {
			list = append(list, fmt.Sprintf("modality %s, AE %s, site %s: survives %s, and Storage Commitment wants %s (commit.floor)",
				cmp.Or(r.Modality, "any"), cmp.Or(r.AE, "any"), cmp.Or(r.Site, "any"), plan.Survives.Phrase(), floor.Phrase()))
		}
	}
	return list
}

func (n *Node) readSurviveRules(ctx context.Context) ([]dicomsvc.SurviveRule, error) {
	settings, err := n.cat.Settings(ctx, settingSurviveRules)
	if err != nil {
		return nil, err
	}
	var rules []dicomsvc.SurviveRule
	for name, value := range settings {
		var rule dicomsvc.SurviveRule
		if err := json.Unmarshal(value, &rule); err != nil {
			return nil, fmt.Errorf("setting %s: %w", name, err)
		}
		rules = append(rules, rule)
	}
	slices.SortFunc(rules, func(a, b dicomsvc.SurviveRule) int { return cmp.Compare(surviveRuleName(a), surviveRuleName(b)) })
	return rules, nil
}

// surviveRules are the rules as the archive asks for them, each time it seals.
func (n *Node) surviveRules() []dicomsvc.SurviveRule {
	rules, err := n.readSurviveRules(context.Background())
	if err != nil {
		n.env.Log.Error("read what classes of studies shall survive; the ring's setting counts", "err", err)
	}
	return rules
}

func surviveRuleName(r dicomsvc.SurviveRule) string {
	return settingSurviveRules + strings.Join([]string{r.Modality, r.AE, string(r.Site)}, `\`)
}

// setSurvive records what the ring, or a class of studies, shall survive; an empty class ends a rule. What the ring cannot meet with every
// node up is refused, and the error says what to add.
func (n *Node) setSurvive(ctx context.Context, rule dicomsvc.SurviveRule) error {
	set, err := surviveSetting(ctx, n, rule)
	if err != nil {
		return err
	}
	if err := n.do(ctx, set); err != nil {
		return fmt.Errorf("record what is to be survived: %w", err)
	}
	n.env.Log.Info("survive set", "survive", string(rule.Survive), "modality", rule.Modality, "ae", rule.AE, "site", string(rule.Site))
	return nil
}

// surviveSetting checks a rule against the ring and returns the command that records it.
func surviveSetting(ctx context.Context, n *Node, rule dicomsvc.SurviveRule) (set catalog.PutSetting, err error) {
	for _, field := range []string{rule.Modality, rule.AE, string(rule.Site)} {
		if len(field) > surviveRuleMax || strings.ContainsAny(field, "\\\x00") {
			return set, fmt.Errorf("%w: want up to %d characters and no backslash", ErrUsage, surviveRuleMax)
		}
	}
	if !rule.Survive.Valid() {
		return set, fmt.Errorf("%w: survive %.20q: want node, site, site+node, two-sites, none or auto", ErrUsage, rule.Survive)
	}
	if err := n.fresh(ctx); err != nil {
		return set, err
	}
	nodes := n.topo.placed()
	if rule.Site != "" && !slices.ContainsFunc(nodes, func(p place.Node) bool { return p.Site == rule.Site }) {
		return set, fmt.Errorf("%w: no data node is at site %s; osteon node list shows the sites", ErrUsage, rule.Site)
	}
	if err := place.Check(nodes, rule.Survive); err != nil {
		return set, err
	}
	rules, err := n.readSurviveRules(ctx)
	if err != nil {
		return set, err
	}
	for _, old := range rules { // CT and ct are one class
		if old.AE == rule.AE && old.Site == rule.Site && strings.EqualFold(old.Modality, rule.Modality) {
			rule.Modality = old.Modality
		}
	}
	set = catalog.PutSetting{Key: settingSurvive, Value: []byte(rule.Survive)}
	if name := surviveRuleName(rule); name != surviveRuleName(dicomsvc.SurviveRule{}) {
		set = catalog.PutSetting{Key: name}
		if rule.Survive != place.SurviveAuto {
			value, err := json.Marshal(rule)
			if err != nil {
				return set, err
			}
			set.Value = value
		}
	}
	return set, nil
}

// SurvivePolicy returns what new packs shall survive.
func (a *Admin) SurvivePolicy(ctx context.Context) (p SurvivePolicy, err error) {
	return p, a.call(ctx, "GET", "/v1/survive/rules", nil, &p)
}

// SetSurvive sets what the ring shall survive, or those studies that the rule fits; SurviveAuto leaves it to the ring, and ends a rule. It
// returns the policy as it is then. Errors: ErrUsage, ErrRing, and others where the ring cannot meet it, which say what to add.
func (a *Admin) SetSurvive(ctx context.Context, rule dicomsvc.SurviveRule) (p SurvivePolicy, err error) {
	return p, a.call(ctx, "POST", "/v1/survive/rules", rule, &p)
}
