package dicomsvc_test

import (
	"osteon/dicomsvc"
	"osteon/dicomsvc/offsite"
)

// copyBack lets the test of a restore check the released call, whose work the scrubber now does.
var copyBack = (*offsite.Copier).CopyBack

// unlisted lets the tests of islands check the released count, which no current code reads.
func unlisted(a *dicomsvc.Archive) int { return a.Unlisted() }
