package node

import "context"

func ruleConcerns(context.Context, *Node) []Finding { return nil }
