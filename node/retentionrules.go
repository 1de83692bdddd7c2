package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"osteon/dicomsvc"
	"osteon/raft/catalog"
)

func (n *Node) readRetention(ctx context.Context) ([]dicomsvc.RetentionRule, error) {
	settings, err := n.cat.Settings(ctx, catalog.SettingRetention)
	if err != nil {
		return nil, err
	}
	rules := []dicomsvc.RetentionRule{}
	for name, value := range settings {
		var rule dicomsvc.RetentionRule
		if err := json.Unmarshal(value, &rule); err != nil {
			return nil, fmt.Errorf("setting %s: %w", name, err)
		}
		rules = append(rules, rule)
	}
	slices.SortFunc(rules, func(a, b dicomsvc.RetentionRule) int { return cmp.Compare(a.Name, b.Name) })
	return rules, nil
}

// retention are the rules as the archive asks for them; none, so that nothing expires, where one cannot be read.
func (n *Node) retention() []dicomsvc.RetentionRule {
	rules, err := n.readRetention(context.Background())
	if err != nil {
		n.env.Log.Error("read retention rules; nothing expires", "err", err)
		return nil
	}
	return rules
}
