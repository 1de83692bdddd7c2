package node

import "context"

func accessConcerns(context.Context, *Node) []Finding { return nil }
