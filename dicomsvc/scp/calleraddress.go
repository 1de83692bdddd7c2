package scp

import (
	"context"
	"net/netip"
)

type callerAddressKey struct{}

// CallerAddress returns the IP address of the AE whose user identity Config.User is checking.
// Behind a trusted proxy, it is the address that the proxy named. It is the zero value if unknown.
func CallerAddress(ctx context.Context) netip.Addr {
	address, _ := ctx.Value(callerAddressKey{}).(netip.Addr)
	return address
}
