package node

import "context"

func copyConcerns(context.Context, *Node) []Finding { return nil }
