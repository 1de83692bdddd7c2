package results

import "strings"

// mark follows the sender's AE title in the provenance of a refiled object. No AE title contains a
// backslash (PS3.5 §6.2), so a sender cannot set the mark.
const mark = `\result`

// Is reports whether an instance with this calling AE in its provenance is a result that came back
// under a pseudonym. Routes do not send results.
func Is(callingAE string) bool { return strings.HasSuffix(callingAE, mark) }
