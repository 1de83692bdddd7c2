package node

import "context"

func backupConcerns(context.Context, *Node) []Finding { return nil }
