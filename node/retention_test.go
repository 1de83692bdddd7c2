package node

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/node/config"
)

func TestRetentionRulesOfTheRing(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	ctx, cancel := context.WithTimeout(t.Context(), testPatience)
	defer cancel()
	rule := curate.RetentionRule{Name: "ct", Modality: "CT", Years: 10, LastVisit: true, UntilAge: 28}
	typed := rule
	typed.Modality = "ct"
	if err := client.SetRetention(ctx, typed); err != nil {
		t.Fatal(err)
	}
	if list, err := client.Retention(ctx); err != nil || len(list) != 1 || list[0] != rule || n.policy.Retention()[0] != rule {
		t.Errorf("listed are %+v, %v", list, err)
	}
	if due, err := client.Expired(ctx, time.Now()); err != nil || len(due) != 0 {
		t.Errorf("due in an empty ring: %+v, %v", due, err)
	}
	if err := client.SetRetention(ctx, curate.RetentionRule{Name: "never"}); !errors.Is(err, config.ErrUsage) {
		t.Errorf("a rule of no years: %v, want ErrUsage", err)
	}
	if err := client.RemoveRetention(ctx, "ct"); err != nil || len(n.policy.Retention()) != 0 {
		t.Errorf("removed: %v, left are %+v", err, n.policy.Retention())
	}
	if err := client.RemoveRetention(ctx, "ct"); !errors.Is(err, config.ErrNotFound) {
		t.Errorf("removed again: %v, want ErrNotFound", err)
	}
}

// What presets set the ring takes, and a dry run asks with them.
func TestRetentionPresetsAreTaken(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	ctx, cancel := context.WithTimeout(t.Context(), testPatience)
	defer cancel()
	if listed, err := client.RetentionPresets(ctx); err != nil || !reflect.DeepEqual(listed, curate.RetentionPresets()) {
		t.Errorf("the node lists the presets %+v, %v", listed, err)
	}
	names := map[string]bool{}
	for _, p := range curate.RetentionPresets() {
		if len(p.Rules) == 0 || len(p.Sources) == 0 || p.Look == "" {
			t.Errorf("preset %s has no rules, no sources or says nothing of what it cannot see", p.Name)
		}
		if due, err := client.ExpiredBy(ctx, p.Rules, time.Now()); err != nil || len(due) != 0 {
			t.Errorf("preset %s, dry run in an empty ring: %v, %v", p.Name, due, err)
		}
		for _, r := range p.Rules {
			if err := client.SetRetention(ctx, r); err != nil || names[r.Name] {
				t.Errorf("preset %s, rule %s: %v; its name is taken: %t", p.Name, r.Name, err, names[r.Name])
			}
			names[r.Name] = true
		}
	}
	if got := n.policy.Retention(); len(got) != len(names) {
		t.Errorf("%d rules are in force, want %d", len(got), len(names))
	}
}
