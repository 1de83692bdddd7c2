package health

import (
	"net/netip"
	"regexp"
	"strings"
)

var (
	dottedNumbers = regexp.MustCompile(`\b2\.25\.\d+(\.\d+)*|\d+(\.\d+){3,}`)
	urlParts      = regexp.MustCompile(`([a-zA-Z][a-zA-Z0-9+.-]*://)(?:[^\s"/]*@)?([^\s"/?#]*)[^\s"]*`)
)

// Mask removes the UIDs from a text, and shortens each URL to its scheme and host.
func Mask(text string) string {
	return dottedNumbers.ReplaceAllStringFunc(urlParts.ReplaceAllString(text, "$1$2"), func(s string) string {
		if _, err := netip.ParseAddr(s); err == nil {
			return s
		}
		return "[UID]"
	})
}

// shareable prepares findings for readers who may see neither patient data nor secrets.
func shareable(all []Finding) []Finding {
	for i := range all {
		f := &all[i]
		if rest, ok := strings.CutSuffix(f.Found, f.quote); ok && f.quote != "" {
			f.Found = strings.TrimRight(rest, ":; ")
		}
		f.Found, f.quote = Mask(f.Found), ""
	}
	return all
}
