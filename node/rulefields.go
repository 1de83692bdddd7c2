package node

import (
	"context"

	"osteon/erasure/place"
	"osteon/node/typed"
)

func typedSite[S ~string](nodes []place.Node, name S) (S, error) { return typed.Site(nodes, name) }

func cleanModalities(text string) string { return typed.Modalities(text) }

func ruleModalities(ctx context.Context, n *Node, text string) ([]string, error) {
	return typed.RuleModalities(ctx, n.cat, n.system(), text)
}

func checkRuleModality(ctx context.Context, n *Node, code string) error {
	return typed.CheckModality(ctx, n.cat, n.system(), code)
}
