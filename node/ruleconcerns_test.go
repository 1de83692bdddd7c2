package node

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/curate"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// Rules that an older release stored as they were typed are reported until they are set again.
func TestRulesThatMatchNothingAreReported(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	ctx := t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ruleFindings := func() []health.Finding {
		return slices.DeleteFunc(n.health.Doctor(ctx).Findings, func(f health.Finding) bool {
			return f.Check != "retention rules" && f.Check != "survive rules" && f.Check != "site names"
		})
	}
	store := func(key string, rule any) {
		value, err := json.Marshal(rule)
		check(err)
		check(n.member.Do(ctx, n.member.System(), catalog.PutSetting{Key: key, Value: value}))
	}
	for _, r := range []curate.RetentionRule{
		{Name: "list", Modality: "MG,CT", Years: 30}, {Name: "space", Modality: " MG", Years: 30}, {Name: "word", Modality: "BRUST", Years: 30},
		{Name: "fine", Modality: "mg", Years: 30}, {Name: "de-images", Years: 10},
	} {
		store(catalog.SettingRetention+r.Name, r)
	}
	for _, r := range []setting.SurviveRule{{Modality: "MG,CT"}, {AE: "CT1 "}, {Modality: "Röntgen"}, {Modality: "mr"}} {
		r.Survive = place.SurviveNone
		store("ring/survive/"+r.Modality+`\`+r.AE+`\`, r)
	}
	found := ruleFindings()
	for _, want := range []string{
		"osteon retention set list --years 30 --modality MG,CT", "rule space", "bad rule word", "preset apply de",
		`survive set auto --modality "MG,CT"`, `survive set auto --ae "CT1"`, `survive set auto --modality "Röntgen"`,
	} {
		if len(found) != 7 || !strings.Contains(fmt.Sprint(found), want) {
			t.Errorf("want 7 findings, one with %q; got %v", want, found)
		}
	}

	for name, modality := range map[string]string{"list": "MG,CT", "space": " MG", "word": "mg", "de-NM": "NM"} {
		check(client.SetRetention(ctx, curate.RetentionRule{Name: name, Modality: modality, Years: 30}))
	}
	for _, r := range []setting.SurviveRule{{Modality: "MG,CT", Survive: place.SurviveNone}, {AE: "CT1"}, {Modality: "Röntgen"}} {
		_, err := client.SetSurvive(ctx, r)
		check(err)
	}
	if found := ruleFindings(); len(found) != 0 {
		t.Errorf("after the repair: %v", found)
	}
	if got := fmt.Sprint(n.policy.Rules()); got != "[{CT   none} {MG   none} {mr   none}]" {
		t.Errorf("the survive rules are %s", got)
	}
}
