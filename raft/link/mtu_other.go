//go:build !linux

package link

import (
	"context"

	"osteon/erasure/place"
)

// PathMTU returns 0: the system does not say how large a packet to a node may be.
func (l *Link) PathMTU(context.Context, place.NodeID) int { return 0 }
