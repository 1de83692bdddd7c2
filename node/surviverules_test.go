package node

import (
	"context"
	"errors"
	"strings"
	"testing"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/setting"
)

// What is to be survived is set for the ring and for classes of studies, and refused where the ring cannot meet it.
func TestSurviveIsSetAndRefused(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(c *config.Config) { c.Commit.Floor = place.SurviveSite })
	ctx, cancel := context.WithTimeout(t.Context(), testPatience)
	defer cancel()
	ct := setting.SurviveRule{Modality: "CT", AE: "CT1", Survive: place.SurviveNone}
	p, err := client.SetSurvive(ctx, ct)
	if err != nil || len(p.Rules) != 1 || p.Rules[0] != ct || p.Survive != place.SurviveAuto || p.Best != place.SurviveNone {
		t.Errorf("a rule: %+v, %v", p, err)
	}
	if rules := n.policy.Rules(); len(rules) != 1 || rules[0] != ct {
		t.Errorf("the archive is told %+v", rules)
	}
	if p, err = client.SetSurvive(ctx, setting.SurviveRule{Survive: place.SurviveNone}); err != nil || p.Survive != place.SurviveNone || len(p.Rules) != 1 {
		t.Errorf("the ring's: %+v, %v", p, err)
	}
	if len(p.Uncommitted) != 2 || !strings.Contains(p.Uncommitted[0], "modality CT, AE CT1") { // the rule and the ring's
		t.Errorf("too weak to be committed: %q", p.Uncommitted)
	}
	for want, say := range map[place.Survive]string{place.SurviveNode: "add a second data node", place.SurviveSite: "add a data node at a second site"} {
		for _, rule := range []setting.SurviveRule{{Survive: want}, {Modality: "MR", Survive: want}} {
			if _, err := client.SetSurvive(ctx, rule); err == nil || !strings.Contains(err.Error(), say) {
				t.Errorf("%+v: got %v, want it refused with what to add", rule, err)
			}
		}
	}
	for _, rule := range []setting.SurviveRule{{Survive: "galaxy"}, {Site: "nowhere", Survive: place.SurviveNone}, {AE: `A\B`, Survive: place.SurviveNone}} {
		if _, err := client.SetSurvive(ctx, rule); !errors.Is(err, config.ErrUsage) {
			t.Errorf("%+v: got %v, want ErrUsage", rule, err)
		}
	}
	ct.Modality, ct.Survive = "ct", place.SurviveAuto
	if p, err = client.SetSurvive(ctx, ct); err != nil || len(p.Rules) != 0 {
		t.Errorf("the rule ended: %+v, %v", p, err)
	}
}
