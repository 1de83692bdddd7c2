package dicomsvc_test

import "osteon/dicomsvc"

// unlisted lets the tests of islands check the released count, which no current code reads.
func unlisted(a *dicomsvc.Archive) int { return a.Unlisted() }
