package results

import "strings"

// isPseudonym reports whether a Patient ID is "ANON" and 16 capital letters and digits. It
// spares the catalog a lookup for each stored object. A test holds it against what deid makes.
func isPseudonym(id string) bool {
	rest, ok := strings.CutPrefix(id, "ANON")
	return ok && len(rest) == 16 && strings.Trim(rest, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789") == ""
}
