package typed

import (
	"net"
	"strings"
)

// NodeName returns the default name of the node at a host: the first label of a DNS name, or an IP
// address with hyphens.
func NodeName(host string) string {
	if net.ParseIP(host) != nil {
		return "ip-" + strings.NewReplacer(".", "-", ":", "-").Replace(host)
	}
	label, _, _ := strings.Cut(host, ".")
	return label
}
