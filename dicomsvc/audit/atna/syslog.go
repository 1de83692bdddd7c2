package atna

import (
	"cmp"
	"fmt"
	"strings"

	"osteon/dicomsvc/audit"
)

const (
	timeLayout = "2006-01-02T15:04:05.000Z"
	// Facility 10 (security) with severity 5 (notice) or 4 (warning), as in PS3.15 A.6.
	priorityNotice, priorityWarning = 85, 84
	hostBytesMax                    = 255
)

// appendFrame appends one syslog message (RFC 5424) with its length in front (RFC 5425).
func appendFrame(b []byte, r *audit.Record, message []byte) []byte {
	priority := priorityNotice
	if r.Failed || r.Denied || r.Emergency != "" {
		priority = priorityWarning
	}
	head := fmt.Sprintf("<%d>1 %s %s osteon - IHE+RFC-3881 - \uFEFF", priority, r.Time.UTC().Format(timeLayout), host(r.Node))
	return fmt.Appendf(b, "%d %s%s", len(head)+len(message), head, message)
}

// host returns a node's name as a syslog HOSTNAME, which is printable ASCII without spaces.
func host(node string) string {
	node = strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return '_'
		}
		return r
	}, node)
	return cmp.Or(node[:min(len(node), hostBytesMax)], "-")
}
